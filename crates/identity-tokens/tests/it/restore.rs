//! A restore loses no verification key, and publishes none that was withdrawn.

use hyperion_vault_identity_tokens::IdentityTokens;
use serde_json::json;

use crate::mount::{HOUR, Mount, key_id};

#[tokio::test]
async fn an_older_backup_keeps_newer_versions_and_withdrawals() {
    let mount = Mount::new().await;
    let backup = mount.0.backup();
    let leaked = mount.token().await;
    mount.write("key/k/rotate", json!({"verification_ttl": 0})).await;
    mount.write("key/k/rotate", json!({})).await;
    let newer = mount.token().await;
    mount.0.restore(&IdentityTokens::default(), &backup).await.unwrap();
    assert_eq!(mount.objection(&newer).await, "");
    assert_eq!(key_id(&mount.token().await), key_id(&newer));
    for _ in 0..4 {
        assert!(!mount.published().await.contains(&key_id(&leaked)));
        mount.advance(HOUR).await;
        mount.0.restore(&IdentityTokens::default(), &backup).await.unwrap();
    }
}

#[tokio::test]
async fn a_standby_learns_the_versions_of_a_newer_backup() {
    let mount = Mount::new().await;
    let standby = Mount::empty();
    standby.0.restore(&IdentityTokens::default(), &mount.0.backup()).await.unwrap();
    for _ in 0..3 {
        mount.write("key/k/rotate", json!({})).await;
    }
    let backup = mount.0.backup();
    mount.write("key/k/rotate", json!({})).await;
    let token = mount.token().await;
    assert!(standby.objection(&token).await.contains("signature"));
    standby.0.restore(&IdentityTokens::default(), &backup).await.unwrap();
    assert_eq!(standby.objection(&token).await, "");
    assert_eq!(standby.objection(&standby.token().await).await, "");
}

#[tokio::test]
async fn a_deleted_key_returns_unless_another_has_its_name() {
    for is_replaced in [false, true] {
        let mount = Mount::new().await;
        let backup = mount.0.backup();
        let token = mount.token().await;
        mount.delete("role/r").await;
        mount.delete("key/k").await;
        if is_replaced {
            mount.write("key/k", json!({"algorithm": "EdDSA"})).await;
        }
        mount.0.restore(&IdentityTokens::default(), &backup).await.unwrap();
        mount.write("key/k/rotate", json!({})).await;
        assert_eq!(mount.objection(&token).await.is_empty(), !is_replaced);
    }
}

#[tokio::test]
async fn a_restored_role_does_not_outlast_its_key() {
    let mount = Mount::new().await;
    let long = mount.0.backup();
    mount.write("role/r", json!({"ttl": 60})).await;
    mount.write("key/k", json!({"verification_ttl": 60})).await;
    mount.0.restore(&IdentityTokens::default(), &long).await.unwrap();
    assert_eq!(mount.get("token/r").await["ttl"], 60);
}
