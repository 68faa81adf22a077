//! The alerts that faults of the KMS fire in a vault that gets no requests.

use serde_json::json;

use super::{AwsVault, rewrap};
use crate::alerts::{assert_alerts, metrics_with};

const ALIAS: &str = "alias/vault";

/// Stored keys name the key itself, so they can still be unwrapped. Only writes fail.
#[tokio::test]
async fn deleted_alias_fires_an_alert() {
    let mut aws = AwsVault::prepare(&[]);
    aws.emulator.create_alias(ALIAS, &aws.key);
    aws.vault.set("VAULT_KMS_KEY_ID", ALIAS);
    aws.vault.resume();
    aws.wait_ready().await;
    aws.emulator.operation("DeleteAlias", &json!({"AliasName": ALIAS}));
    // A restart saves the 30 s until the next background test.
    aws.vault.terminate();
    aws.vault.resume();
    assert_alerts(&metrics_with(&aws.vault, "kms_usable 0").await, &["VaultMasterKeyUnusable"]);
}

#[tokio::test]
async fn denied_rewrap_fires_alerts_until_a_pass_succeeds() {
    let aws = AwsVault::start(&[]);
    aws.create("a", "a").await;
    aws.emulator.rotate(&aws.key);
    aws.emulator.allow_only(&["kms:GenerateDataKey", "kms:Decrypt", "kms:ListKeyRotations"]);
    assert_eq!(rewrap(&aws.vault).await["rewrapped"], 0);
    let metrics = metrics_with(&aws.vault, r#"job_failing{worker="rewrap"} 1"#).await;
    assert_alerts(&metrics, &["VaultJobFailing", "VaultRewrapIncomplete"]);

    aws.emulator.heal();
    assert_eq!(rewrap(&aws.vault).await["failed"], 0);
    assert_alerts(&metrics_with(&aws.vault, r#"job_failing{worker="rewrap"} 0"#).await, &[]);
}
