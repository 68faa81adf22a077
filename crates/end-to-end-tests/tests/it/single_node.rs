//! The cluster endpoints on a single node.

use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};

use crate::vault::Vault;

const NODES: &str = "/v1/admin/cluster/nodes";

async fn error_message(vault: &Vault, method: Method, path: &str, body: Value, status: u16) -> String {
    vault.expect(method, path, body, status).await["error"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn single_node_is_leader() {
    let vault = Vault::start(&[]);
    let cluster = vault.expect(Method::GET, "/v1/admin/cluster", Value::Null, 200).await;
    let id = cluster["cluster_id"].as_str().unwrap();
    assert!(id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit()), "{cluster}");
    assert_eq!((&cluster["leader"], &cluster["quorum"]), (&json!(1), &json!(true)));
    let [node] = cluster["nodes"].as_array().unwrap().as_slice() else { panic!("{cluster}") };
    let known = ["id", "role", "voter", "lag", "clock_skew_ms", "version"].map(|member| node[member].clone());
    assert_eq!(json!(known), json!([1, "leader", true, 0, 0, env!("CARGO_PKG_VERSION")]));
    assert_eq!(node.as_object().unwrap().len(), 14, "{node}");
    assert_eq!((&cluster["committing"], &node["round_trip_ms"]), (&json!(true), &json!(0)));
    assert_eq!(node["term"], cluster["term"]);
    // The server's startup writes may still be in flight.
    until("all entries are applied", async || {
        let cluster = vault.expect(Method::GET, "/v1/admin/cluster", Value::Null, 200).await;
        let node = &cluster["nodes"][0];
        (node["log_index"] == node["applied_index"]).then_some(())
    })
    .await;
}

/// Otherwise the first writes would not record version history.
#[tokio::test]
async fn starts_at_latest_feature_level() {
    let vault = Vault::start(&[]);
    let cluster = vault.expect(Method::GET, "/v1/admin/cluster", Value::Null, 200).await;
    assert_eq!(cluster["feature_level"], FEATURE_LEVEL);
}

#[tokio::test]
async fn rejects_invalid_membership_changes() {
    let vault = Vault::start(&[]);
    let known = json!({"id": 1, "address": "127.0.0.1:8300"});
    assert_eq!(
        error_message(&vault, Method::POST, NODES, known, 409).await,
        "a node with this ID is already a member"
    );
    for (address, message) in [
        ("vault-2", "address has no port; expected host:port"),
        (":8300", "address has no valid host; expected host:port"),
        ("vault-2:0", "address must not use port 0"),
    ] {
        assert_eq!(
            error_message(&vault, Method::POST, NODES, json!({"id": 2, "address": address}), 400).await,
            message
        );
    }
    let zero_id = json!({"id": 0, "address": "vault-2:8300"});
    assert_eq!(error_message(&vault, Method::POST, NODES, zero_id, 400).await, "node ID must be at least 1");

    for (method, path) in
        [(Method::POST, "/9/promote"), (Method::DELETE, "/9"), (Method::DELETE, "/9?force=true")]
    {
        assert_eq!(
            error_message(&vault, method, &format!("{NODES}{path}"), Value::Null, 404).await,
            "no such node"
        );
    }
    for (path, message) in [
        ("/first", "the node ID in the path must be a number"),
        ("/0", "node ID must be at least 1"),
        ("/1?force=yes", "force must be true or false"),
    ] {
        assert_eq!(
            error_message(&vault, Method::DELETE, &format!("{NODES}{path}"), Value::Null, 400).await,
            message
        );
    }
    for path in ["/1", "/1?force=true"] {
        let message =
            error_message(&vault, Method::DELETE, &format!("{NODES}{path}"), Value::Null, 409).await;
        assert_eq!(message, "the cluster would lose its quorum: too few voters would be left");
    }
    let message = error_message(&vault, Method::POST, "/v1/admin/cluster/step-down", Value::Null, 409).await;
    assert_eq!(message, "cannot transfer leadership: there is no other voter");
}

#[tokio::test]
async fn promoting_voter_is_idempotent() {
    let vault = Vault::start(&[]);
    let promoted = vault.expect(Method::POST, &format!("{NODES}/1/promote"), Value::Null, 200).await;
    assert_eq!(promoted, json!({"id": 1, "voter": true}));
}
