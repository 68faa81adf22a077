//! The access record has the reads of every node, and keeps those of a node that is lost.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Cluster, until};
use crate::vault::expect;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn has_the_reads_of_every_node_even_after_one_is_lost() {
    let mut cluster = Cluster::prepare(3);
    let backups = tempfile::tempdir().unwrap();
    for id in 1..=3 {
        cluster.set(id, "VAULT_BACKUP_DIR", backups.path().to_str().unwrap());
        cluster.set(id, "VAULT_AUDIT_ARCHIVE", "true");
        cluster.set(id, "VAULT_AUDIT_ANCHOR_SECS", "1");
    }
    cluster.start_all().await;
    let leader = cluster.leader().await;
    let post = async |cluster: &Cluster, path: &str, body: Value, status| {
        expect(cluster.admin(leader, Method::POST, &format!("/v1/{path}")).json(&body), status).await
    };
    let ada = json!({"password": "a long password", "token_roles": "admin"});
    post(&cluster, "sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    post(&cluster, "auth/userpass/users/ada", ada, 204).await;
    let login = post(&cluster, "auth/userpass/login/ada", json!({"password": "a long password"}), 200).await;
    for id in 1..=3 {
        post(&cluster, &format!("secret/data/{id}"), json!({"data": {"a": "b"}}), 200).await;
        let read = cluster.request(id, Method::GET, &format!("/v1/secret/data/{id}"));
        expect(read.bearer_auth(login["auth"]["client_token"].as_str().unwrap()), 200).await;
    }
    let gaps = async |cluster: &Cluster| {
        let report = post(cluster, "admin/people/offboard", json!({"name": "ada"}), 200).await;
        let items = report["exposure"]["items"].as_array().unwrap();
        assert_eq!(
            Vec::from_iter(items.iter().map(|item| &item["id"])),
            ["/secret/1", "/secret/2", "/secret/3"]
        );
        report["exposure"]["gaps"].to_string()
    };
    assert_eq!(gaps(&cluster).await, "[]");

    let kept = async |cluster: &Cluster| {
        post(cluster, "admin/access/kept", json!({"kind": "person", "name": "ada", "roles": ["admin"]}), 200)
            .await
    };
    assert_eq!(kept(&cluster).await["partial"], false);

    let lost = cluster.others(&[leader])[0];
    cluster.kill(lost);
    assert_eq!(kept(&cluster).await["partial"], true);
    let mut listing = std::process::Command::new(hyperion_vault_fixtures::executable::path());
    listing.env_clear().env("VAULT_ADDR", cluster.url(leader)).env("VAULT_TOKEN", crate::vault::ADMIN);
    let listed = listing.args(["access", "kept", "ada", "--role", "admin", "--json"]).output().unwrap();
    crate::terminal::expect_code(&listed, 1, "the list is incomplete");
    let check = cluster.admin(leader, Method::GET, "/v1/admin/access?action=update&name=1&who=ada");
    assert!(expect(check, 200).await.to_string().contains("the access record is incomplete"));
    assert!(gaps(&cluster).await.contains(&format!("node {lost} did not respond")));

    // A healthy node leaves no gap, and discloses nothing after its last facts.
    cluster.start_node(lost).await;
    until("the node is back", async || (gaps(&cluster).await == "[]").then_some(())).await;
    assert_eq!(cluster.remove(lost, "").await, 204);
    assert_eq!(gaps(&cluster).await, "[]");
    expect(cluster.admin(lost, Method::GET, "/v1/secrets/1"), 503).await;
    let archive = backups.path().join(format!("audit/node-{lost}"));
    until("its last segment is archived", async || {
        let mut files = std::fs::read_dir(&archive).ok()?.flatten();
        files.any(|file| file.file_name().to_string_lossy().ends_with(".jsonl.gz")).then_some(())
    })
    .await;
}
