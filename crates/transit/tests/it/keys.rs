//! The life cycle of a key.

use hyperion_vault_engine::{Effect, Engine, EngineError};
use serde_json::{Value, json};

use crate::mount::{HELLO, Mount};

#[tokio::test]
async fn creation_refuses_invalid_settings() {
    let mount = Mount::new();
    for (body, reason) in [
        (json!({"type": "des"}), "unknown key type"),
        (json!({"convergent_encryption": true}), "requires derivation"),
        (json!({"type": "rsa-2048", "derived": true}), "does not support key derivation"),
        (json!({"type": "ed25519", "derived": true, "convergent_encryption": true}), "convergent"),
        (json!({"type": "hmac", "key_size": 31}), "between 32 and 512"),
        (json!({"key_size": 32}), "only valid for HMAC"),
        (json!({"auto_rotate_period": "59m"}), "at least an hour"),
    ] {
        mount.refuses("keys/key", body, reason).await;
    }
    for name in ["-a", "a.", "a+b", "é", &"a".repeat(256)] {
        mount.refuses(&format!("keys/{name}"), Value::Null, "invalid key name").await;
    }
    assert_eq!(mount.send("LIST keys", Value::Null).await.err(), Some(EngineError::NotFound));
}

#[tokio::test]
async fn creating_an_existing_key_changes_nothing() {
    let mount = Mount::new();
    let created = mount.call("keys/key", json!({"type": "ed25519"})).await;
    let again = mount.send("keys/key", json!({"type": "ed25519", "exportable": true})).await.unwrap();
    assert_eq!(again.warnings, ["key key already existed"]);
    mount.refuses("keys/key", json!({"type": "aes256-gcm96"}), "different value of `type`").await;
    mount.refuses("keys/key", json!({"derived": true}), "different value of `derived`").await;
    assert_eq!(mount.get("keys/key").await, created);
}

#[tokio::test]
async fn lists_keys_in_pages() {
    let mount = Mount::new();
    for number in 0..1_002 {
        mount.call(&format!("keys/{number:04}"), Value::Null).await;
    }
    assert_eq!(mount.call("LIST keys", Value::Null).await["keys"].as_array().unwrap().len(), 1_002);
    assert_eq!(
        mount.call("LIST keys", json!({"after": "0007", "limit": "2"})).await["keys"],
        json!(["0008", "0009"])
    );
}

#[tokio::test]
async fn version_limits_apply_until_lowered_and_trimming_is_final() {
    let mount = Mount::new();
    mount.create("key", "aes256-gcm96", 3).await;
    let first = mount.encrypt("key", 1).await;
    mount.call("keys/key/config", json!({"min_decryption_version": 2})).await;
    mount.refuses("decrypt/key", first.clone(), "too old").await;
    mount.refuses("GET export/encryption-key/key/1", Value::Null, "below minimum").await;
    for (path, body, reason) in [
        ("encrypt/key", json!({"plaintext": HELLO, "key_version": 1}), "less than the minimum"),
        ("encrypt/key", json!({"plaintext": HELLO, "key_version": 4}), "higher than the latest"),
        ("keys/key/config", json!({"min_decryption_version": 4}), "latest key version is 3"),
        ("keys/key/config", json!({"min_encryption_version": 1}), "greater than or equal"),
        ("keys/key/trim", json!({"min_available_version": 2}), "encryption version is not set"),
    ] {
        mount.refuses(path, body, reason).await;
    }
    mount.call("keys/key/config", json!({"min_decryption_version": 1})).await;
    mount.assert_decrypts("key", &first).await;

    mount.call("keys/key/config", json!({"min_decryption_version": 2, "min_encryption_version": 3})).await;
    mount.refuses("hmac/key", json!({"input": HELLO, "key_version": 2}), "less than the minimum").await;
    mount.refuses("keys/key/trim", json!({"min_available_version": 3}), "cannot be greater").await;
    mount.call("keys/key/trim", json!({"min_available_version": 2})).await;
    assert_eq!(mount.rows("versions").len(), 2);
    mount.refuses("keys/key/trim", json!({"min_available_version": 1}), "cannot be decremented").await;
    mount.refuses("keys/key/config", json!({"min_decryption_version": 1}), "min available version").await;
}

#[tokio::test]
async fn rotates_one_period_after_the_latest_version() {
    let mount = Mount::new();
    mount.call("keys/key", json!({"auto_rotate_period": "1h"})).await;
    mount.advance(3_000).await;
    mount.call("keys/key/rotate", Value::Null).await;
    // A long outage causes one rotation, not one for each missed period.
    for (seconds, latest) in [(3_599, 2), (1, 3), (36_000, 4), (0, 4)] {
        // Writing the same settings does not start the period again.
        mount.call("keys/key/config", json!({"auto_rotate_period": "1h"})).await;
        mount.advance(seconds).await;
        assert_eq!(mount.get("keys/key").await["latest_version"], latest);
    }
    mount.call("keys/key/config", json!({"auto_rotate_period": 0})).await;
    mount.advance(36_000).await;
    assert_eq!(mount.get("keys/key").await["latest_version"], 4);
}

#[tokio::test]
async fn export_backup_and_deletion_must_each_be_allowed() {
    let mount = Mount::new();
    mount.call("keys/key", json!({"type": "ecdsa-p256"})).await;
    assert!(
        mount.get("export/public-key/key/latest").await["keys"]["1"].as_str().unwrap().contains("PUBLIC")
    );
    for part in ["signing-key", "hmac-key"] {
        mount.refuses(&format!("GET export/{part}/key"), Value::Null, "not exportable").await;
    }
    mount.refuses("GET backup/key", Value::Null, "set exportable").await;
    mount.call("keys/key/config", json!({"exportable": true})).await;
    let unset = mount.send("keys/key/config", json!({"exportable": false})).await.unwrap();
    assert_eq!(unset.warnings, ["exportable cannot be disabled once it is set"]);
    mount.refuses("GET backup/key", Value::Null, "set allow_plaintext_backup").await;
    mount.refuses("DELETE keys/key", Value::Null, "set deletion_allowed").await;
    mount.call("keys/key/config", json!({"allow_plaintext_backup": true})).await;
    mount.refuses("restore", mount.get("backup/key").await, "already exists").await;
}

#[test]
fn routes_declare_disclosure_and_cryptographic_operations_need_no_barrier() {
    for route in Mount::new().engine.routes() {
        let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| route.pattern.starts_with(prefix));
        assert_eq!(
            route.discloses(),
            starts_with(&["decrypt", "datakey/plaintext", "export", "backup"]),
            "{route:?}"
        );
        let manages_keys = starts_with(&["keys", "config", "export", "backup", "restore", "wrapping_key"]);
        assert_eq!(route.effect == Effect::Compute, !manages_keys, "{route:?}");
    }
}

#[tokio::test]
async fn an_exported_version_is_exposed_until_it_no_longer_decrypts() {
    use hyperion_vault_engine::{Exposure, Host};
    let mount = Mount::new();
    let (seen_at, key) = (mount.host.now(), mount.engine.routes()[0].resource.unwrap());
    let exposure = || mount.engine.exposure(&mount.host, key, "key", seen_at).unwrap();
    assert_eq!(exposure(), Exposure::Missing);
    // The clock of the audit log is behind.
    mount.advance(2).await;
    mount.create("key", "aes256-gcm96", 1).await;
    assert_eq!(exposure(), Exposure::Current);
    mount.call("keys/key/rotate", Value::Null).await;
    assert_eq!(exposure(), Exposure::Superseded);
    mount.call("keys/key/config", json!({"min_decryption_version": 2})).await;
    assert_eq!(exposure(), Exposure::Ended);
}
