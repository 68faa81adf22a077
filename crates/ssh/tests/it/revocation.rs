//! The revocation list and the trusted keys, through rotations and restores.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::{Authority, EngineError, PAGE_ROWS_MAX, REVOCATION_BATCH_MAX, Verb};
use hyperion_vault_ssh::Ssh;
use serde_json::{Value, json};

use crate::mount::{Mount, assert_invalid};

async fn revoked(mount: &Mount) -> Value {
    let signed = mount.issue(json!({})).await.unwrap();
    assert!(!mount.is_revoked(&signed).await);
    mount.write("revoke", json!({"serial_number": signed["serial_number"]})).await.unwrap();
    signed
}

#[tokio::test]
async fn revocation_lasts_until_a_day_after_expiry() {
    let mount = Mount::start().await;
    let (signed, other) = (revoked(&mount).await, mount.issue(json!({})).await.unwrap());
    mount.delete("config/ca").await;
    mount.host.advance(&Ssh, Seconds::new(3_600 + 86_399)).await.unwrap();
    assert!(mount.is_revoked(&signed).await && !mount.is_revoked(&other).await);
    let decimal =
        json!({"serial_number": u64::from_str_radix(signed["serial_number"].as_str().unwrap(), 16).unwrap()});
    assert_eq!(mount.write("revoke", decimal.clone()).await.unwrap()["revocation_time"], 1_800_000_000);
    mount.host.advance(&Ssh, Seconds::new(1)).await.unwrap();
    assert!(!mount.is_revoked(&signed).await);
    assert_invalid(mount.write("revoke", decimal).await, "not found");
    assert_eq!(mount.host.call(&Ssh, Verb::List, "certs", "").await.err(), Some(EngineError::NotFound));
}

#[tokio::test]
async fn list_has_more_than_one_page_of_revocations() {
    let (mount, mut serials) = (Mount::start().await, Vec::new());
    for _ in 0..=PAGE_ROWS_MAX {
        serials.push(mount.issue(json!({})).await.unwrap()["serial_number"].as_str().unwrap().to_owned());
    }
    for batch in serials.chunks(REVOCATION_BATCH_MAX) {
        assert_eq!(Ssh.revoke_certificates(&mount.host, batch).await, Ok(batch.len() as u64));
    }
    mount.save("krl", mount.read("krl").await);
    assert_eq!(mount.keygen("-Q -l -f krl").matches("serial:").count(), serials.len());
}

#[tokio::test]
async fn older_and_newer_backups_keep_every_key_and_revocation() {
    let (mount, standby) = (Mount::start().await, Mount::empty());
    let (older, first) = (mount.host.backup(), mount.read("public_key").await);
    let signed = revoked(&mount).await;
    mount.rotate("second").await;
    let second = mount.read("public_key").await;
    assert_eq!(mount.read("trusted_keys").await.len(), first.len() + second.len());
    mount.delete("issuer/first").await;
    standby.host.restore(&Ssh, &older).await.unwrap();
    standby.host.restore(&Ssh, &mount.host.backup()).await.unwrap();
    mount.host.restore(&Ssh, &older).await.unwrap();
    assert_eq!(mount.read("public_key").await, second);
    for mount in [mount, standby] {
        assert_eq!(mount.read("trusted_keys").await, second);
        mount.role(json!({"issuer_ref": "first"})).await.unwrap();
        assert_invalid(mount.issue(json!({})).await, "was deleted");
        mount.write("issuer/first/reinstate", json!({})).await.unwrap();
        assert_eq!(mount.issue(json!({})).await.unwrap()["issuer_id"], signed["issuer_id"]);
        assert!(mount.is_revoked(&signed).await);
    }
}

#[tokio::test]
async fn restored_issuer_does_not_take_back_its_name() {
    let mount = Mount::start().await;
    mount.role(json!({"issuer_ref": "first"})).await.unwrap();
    let backup = mount.host.backup();
    mount.delete("issuer/first").await;
    let successor = mount.rotate("first").await;
    mount.host.restore(&Ssh, &backup).await.unwrap();
    assert_eq!(mount.issue(json!({})).await.unwrap()["issuer_id"], successor["issuer_id"]);
}
