//! Restoring a backup after its master key version was retired.

use std::time::Duration;

use hyperion_vault_fixtures::openbao::OpenBao;
use reqwest::Method;
use serde_json::{Value, json};

use super::verify::transit_vault;
use super::{AwsVault, create, expect_value, rewrap, until};
use crate::backup::{backup, refusal, restore};
use crate::emulator::Failure;
use crate::terminal::{expect_code, run};
use crate::vault::{MASTER_KEY, Vault, expect};

const SECOND_KEY: &str = "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=";

fn restart(vault: &mut Vault, key: &str, previous: Option<&str>) {
    vault.terminate();
    vault.set("VAULT_LOCAL_MASTER_KEY", key);
    match previous {
        Some(previous) => vault.set("VAULT_LOCAL_PREVIOUS_KEYS", previous),
        None => vault.unset("VAULT_LOCAL_PREVIOUS_KEYS"),
    }
    vault.resume();
}

/// Returns a backup from before the mount got a new key under [`SECOND_KEY`], and a request to decrypt.
async fn replace_mount_key(vault: &mut Vault) -> (String, Value) {
    vault.expect(Method::POST, "/v1/sys/mounts/keys", json!({"type": "transit"}), 204).await;
    let plaintext = json!({"plaintext": "dg=="});
    vault.expect(Method::POST, "/v1/keys/encrypt/deleted", plaintext.clone(), 200).await;
    let encrypted = vault.expect(Method::POST, "/v1/keys/encrypt/kept", plaintext, 200).await;
    let file = backup(vault).await;
    vault.expect(Method::POST, "/v1/keys/keys/deleted/config", json!({"deletion_allowed": true}), 200).await;
    vault.expect(Method::DELETE, "/v1/keys/keys/deleted", Value::Null, 204).await;
    restart(vault, SECOND_KEY, Some(MASTER_KEY));
    expect_code(&run(vault, &["kms", "replace-key", "keys"]), 0, "mount key");
    (file, json!({"ciphertext": encrypted["data"]["ciphertext"]}))
}

/// Regression: the backup's key took its place, so the rows that a restore keeps could never be read again.
#[tokio::test]
async fn unreadable_live_mount_key_is_never_discarded() {
    let mut vault = Vault::start(&[]);
    let (file, ciphertext) = replace_mount_key(&mut vault).await;
    restart(&mut vault, MASTER_KEY, None);
    for query in ["?dry_run=true", ""] {
        let refused = refusal(restore(&vault, query, file.clone()).await, 400).await;
        assert!(refused.contains("cannot restore mount keys"), "{refused}");
    }
    assert_eq!(restore(&vault, "?unreadable=true", file).await.status(), 204);
    restart(&mut vault, MASTER_KEY, Some(SECOND_KEY));
    vault.expect(Method::POST, "/v1/keys/decrypt/kept", ciphertext, 200).await;
}

/// Regression: the preview promised rows that the restore could not read.
#[tokio::test]
async fn unreadable_replaced_mount_key_brings_no_row_back() {
    let mut vault = Vault::start(&[]);
    let (file, ciphertext) = replace_mount_key(&mut vault).await;
    let is_promised = async |vault: &Vault| {
        let request = vault
            .admin(Method::POST, "/v1/restore?dry_run=true&unreadable=true")
            .header("content-type", "application/x-ndjson");
        expect(request.body(file.clone()), 200).await.to_string().contains("keys:deleted")
    };
    assert!(is_promised(&vault).await);
    rewrap(&vault).await;
    restart(&mut vault, SECOND_KEY, None);
    assert!(!is_promised(&vault).await);
    assert_eq!(restore(&vault, "", file.clone()).await.status(), 400);
    assert_eq!(restore(&vault, "?unreadable=true", file).await.status(), 204);
    vault.expect(Method::GET, "/v1/keys/keys/deleted", Value::Null, 404).await;
    vault.expect(Method::POST, "/v1/keys/decrypt/kept", ciphertext, 200).await;
}

/// Regression: the check used the key cache and one version per key, and `unreadable` also replaced a mount's key.
#[tokio::test]
async fn retired_version_needs_the_flag_and_spares_live_keys() {
    let bao = OpenBao::start();
    let mut vault = transit_vault(&bao);
    vault.expect(Method::POST, "/v1/sys/mounts/keys", json!({"type": "transit"}), 204).await;
    create(&vault, "old", "v").await;
    expect_value(&vault, "old", "v").await;
    bao.post("transit/keys/master-1/rotate", &json!({}));
    create(&vault, "new/a", "v").await;
    let file = backup(&vault).await;
    rewrap(&vault).await;
    bao.post("transit/keys/master-1/config", &json!({"min_decryption_version": 2}));
    let encrypted =
        vault.expect(Method::POST, "/v1/keys/encrypt/later", json!({"plaintext": "dg=="}), 200).await;

    let refused = refusal(restore(&vault, "", file.clone()).await, 400).await;
    assert!(refused.contains("secret old version 1") && refused.contains("unreadable=true"), "{refused}");
    assert_eq!(restore(&vault, "?prefix=new/", file.clone()).await.status(), 204);
    expect_value(&vault, "old", "v").await;

    assert_eq!(restore(&vault, "?unreadable=true", file).await.status(), 204);
    vault.terminate();
    vault.resume();
    expect_value(&vault, "new/a", "v").await;
    vault.expect(Method::GET, "/v1/secrets/old", Value::Null, 503).await;
    let ciphertext = json!({"ciphertext": encrypted["data"]["ciphertext"]});
    let decrypted = vault.expect(Method::POST, "/v1/keys/decrypt/later", ciphertext, 200).await;
    assert_eq!(decrypted["data"]["plaintext"], "dg==");
}

/// Regression: the deleted copy of a secret without history got no value if the KMS failed at that moment, so the next write
/// erased the replaced value.
#[tokio::test]
async fn outage_stops_a_restore_that_could_not_keep_the_replaced_value() {
    let aws = AwsVault::start(&[]);
    aws.wait_ready().await;
    aws.create("key", "monday").await;
    expect_code(&run(&aws.vault, &["secret", "set", "key", "--keep", "0"]), 0, "");
    let file = backup(&aws.vault).await;
    aws.vault.expect(Method::PUT, "/v1/secrets/key", json!({"value": "tuesday"}), 200).await;

    // The restore encrypts the backup's value, and then decrypts the live one for the copy.
    let encryptions = || aws.emulator.stats().of("GenerateDataKey");
    let before = encryptions();
    aws.emulator.stall(&["GenerateDataKey"], Duration::from_millis(1_500));
    let outage = async {
        until("the restore encrypts", async || (encryptions() > before).then_some(())).await;
        aws.emulator.fail(&["Decrypt"], Failure::Code("KMSInternalException"));
    };
    let (restored, ()) = tokio::join!(restore(&aws.vault, "?secret=key", file), outage);
    assert_eq!(restored.status(), 503);
    assert_eq!(aws.vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await[0]["version"], 2);
}
