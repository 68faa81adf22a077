//! The access record outlasts audit logs, restores and keys, and does not grow with logins.

use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::json;

use super::offboarding::{items, offboard, with_ada};
use super::{get, get_as, log_in, post, start};
use crate::backup::{backup, restore};
use crate::vault::{Vault, expect};

const KNOWN: [&str; 1] = ["/secret/db current manual a"];

async fn with_secret() -> (Vault, String) {
    let (vault, ada) = with_ada().await;
    post(&vault, "secret/data/db", json!({"data": {"a": "1"}})).await;
    (vault, ada)
}

async fn stored_rows(vault: &Vault) -> Vec<String> {
    backup(vault)
        .await
        .lines()
        .filter(|line| line.contains(r#""access record""#))
        .map(str::to_owned)
        .collect()
}

/// Regression test: once the record of a read had rotated away, offboarding found nothing to change.
#[tokio::test]
async fn outlasts_a_crash_and_the_audit_log() {
    let (mut vault, ada) = with_secret().await;
    get_as(&vault, &ada, "secret/data/db").await;
    vault.kill();
    vault.set("VAULT_AUDIT_SEGMENT_BYTES", "65536");
    vault.set("VAULT_AUDIT_SEGMENTS_MAX", "1");
    vault.set("VAULT_AUDIT_ANCHOR_SECS", "1");
    vault.resume();
    until("the record of the read is deleted", async || {
        for _ in 0..50 {
            get(&vault, "secret/data/db").await;
        }
        get(&vault, "admin/audit?actor=userpass/ada").await["records"].as_array()?.is_empty().then_some(())
    })
    .await;
    let report = offboard(&vault).await;
    assert_eq!(items(&report), KNOWN);
    assert_eq!(report["exposure"]["gaps"], json!([]));
}

#[tokio::test]
async fn outlasts_an_old_backup_and_reaches_a_new_cluster() {
    let (vault, ada) = with_secret().await;
    let old = backup(&vault).await;
    get_as(&vault, &ada, "secret/data/db").await;
    let new = backup(&vault).await;
    for (target, file, is_complete) in [(vault, old, true), (start(), new, false)] {
        assert_eq!(restore(&target, "", file).await.status(), 204);
        let report = offboard(&target).await;
        assert_eq!(items(&report), KNOWN);
        assert_eq!(report["exposure"]["gaps"] == json!([]), is_complete, "{report}");
    }
}

#[tokio::test]
async fn moves_to_a_new_integrity_key() {
    let (vault, ada) = with_secret().await;
    get_as(&vault, &ada, "secret/data/db").await;
    let before = stored_rows(&vault).await;
    post(&vault, "admin/kms/keys/replace", json!({"integrity_key": true})).await;
    vault.wait_for_log("all rows are under the current integrity key").await;
    assert!(stored_rows(&vault).await.iter().all(|row| !before.contains(row)));
    assert_eq!(items(&offboard(&vault).await), KNOWN);
}

/// Regression test: the secrets of a mount that was recovered at another path were reported as deleted.
#[tokio::test]
async fn follows_a_mount_that_is_recovered_at_another_path() {
    let (vault, ada) = with_ada().await;
    for name in ["old", "new"] {
        expect(vault.admin(Method::DELETE, "/v1/sys/mounts/kv"), 204).await;
        post(&vault, "sys/mounts/kv", json!({"type": "kv-v2"})).await;
        post(&vault, &format!("kv/data/{name}"), json!({"data": {"a": name}})).await;
        get_as(&vault, &ada, &format!("kv/data/{name}")).await;
    }
    let id = get(&vault, "sys/deleted-mounts?list=true").await["data"]["keys"][0].take();
    post(&vault, &format!("sys/deleted-mounts/{}", id.as_str().unwrap()), json!({"path": "back"})).await;
    assert_eq!(items(&offboard(&vault).await), ["/back/old current manual a", "/kv/new current manual a"]);
}

#[tokio::test]
async fn does_not_grow_with_logins() {
    let (vault, _) = with_secret().await;
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&vault, "auth/approle/role/ci", json!({"role_id": "ci", "token_roles": "admin"})).await;
    let secret_id =
        post(&vault, "auth/approle/role/ci/secret-id", json!({})).await["data"]["secret_id"].take();
    // Taking a backup is a fact too.
    let mut sizes = vec![stored_rows(&vault).await.len()];
    for logins in [1, 20] {
        for _ in 0..logins {
            let token =
                log_in(&vault, "approle/login", json!({"role_id": "ci", "secret_id": secret_id})).await;
            get_as(&vault, &token, "secret/data/db").await;
        }
        sizes.push(stored_rows(&vault).await.len());
    }
    assert!(sizes[0] < sizes[1] && sizes[1] == sizes[2], "{sizes:?}");
}
