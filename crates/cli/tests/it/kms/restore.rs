//! Restoring a backup after its master key version was retired.

use hyperion_vault_fixtures::openbao::OpenBao;
use reqwest::Method;
use serde_json::{Value, json};

use super::verify::transit_vault;
use super::{create, expect_value, rewrap};
use crate::backup::{backup, refusal, restore};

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
