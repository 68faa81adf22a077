//! Deletions honour `If-Match` and `?recoverable=`.

use reqwest::Method;
use serde_json::{Value, json};

use super::Cluster;
use crate::vault::{Vault, expect};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditional_delete_and_update_never_both_succeed() {
    let cluster = Cluster::start(3).await;
    for round in 0..30 {
        let (node, path) = (round % 3 + 1, format!("/v1/secrets/s{round}"));
        let secret = json!({"name": format!("s{round}"), "kind": "manual", "value": "1"});
        expect(cluster.admin(node, Method::POST, "/v1/secrets").json(&secret), 201).await;
        let update = cluster.admin(node, Method::PUT, &path).json(&json!({"value": "2"}));
        let delete = cluster.admin(node % 3 + 1, Method::DELETE, &path).header("if-match", "\"1\"");
        let (update, delete) = tokio::join!(update.send(), delete.send());
        let statuses = [update, delete].map(|response| response.unwrap().status().as_u16());
        assert!(matches!(statuses, [200, 412] | [404, 204]), "round {round}: {statuses:?}");
    }
}

#[tokio::test]
async fn version_delete_honours_recoverable_and_if_match() {
    const VERSION: &str = "/v1/secrets/a?version=1";
    let vault = Vault::start(&[]);
    let secret = json!({"name": "a", "kind": "manual", "value": "1", "versions_max": 5});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    vault.expect(Method::PUT, "/v1/secrets/a", json!({"value": "2"}), 200).await;
    let delete = |flag: &str| vault.admin(Method::DELETE, &format!("{VERSION}&recoverable={flag}"));
    expect(delete("yes"), 400).await;
    for (flag, undelete_status) in [("true", 200), ("false", 404)] {
        expect(delete(flag).header("if-match", "\"1\""), 412).await;
        assert_eq!(vault.expect(Method::GET, VERSION, Value::Null, 200).await["value"], "1");
        expect(delete(flag).header("if-match", "\"2\""), 204).await;
        vault.expect(Method::GET, VERSION, Value::Null, 404).await;
        vault.expect(Method::POST, "/v1/secrets/a/undelete?version=1", json!({}), undelete_status).await;
    }
}
