//! Keys are unwrapped before they are read. The simulation covers clusters, and each kind of change.

use reqwest::Method;
use serde_json::json;

use super::{AwsVault, metric, until};

const UNWRAPS: &str = "hyperion_vault_early_unwraps_total";

impl AwsVault {
    async fn until_unwrapped(&self, keys: f64) {
        until("keys are unwrapped early", async || {
            (metric(&self.vault, UNWRAPS).await == keys).then_some(())
        })
        .await;
    }

    async fn update(&self, name: &str, value: &str) {
        self.vault.expect(Method::PUT, &format!("/v1/secrets/{name}"), json!({ "value": value }), 200).await;
    }
}

/// Regression test: a secret in use got 503 if the KMS failed between a change or a restart and the next read.
#[tokio::test]
async fn secrets_in_use_survive_an_outage_after_a_change_and_after_a_crash() {
    let mut aws = AwsVault::start(&[]);
    for name in ["single", "batch", "unread"] {
        aws.create(name, "old").await;
    }
    // Neither read has a token.
    aws.expect_value("single", "old").await;
    let batch = aws.vault.request(Method::POST, "/v1/batch/secrets").json(&json!({"names": ["batch"]}));
    crate::vault::expect(batch, 200).await;
    for name in ["unread", "single", "batch"] {
        aws.update(name, "new").await;
    }
    for _ in ["after the change", "after the crash"] {
        aws.until_unwrapped(2.0).await;
        aws.emulator.close_port();
        aws.expect_value("single", "new").await;
        aws.expect_value("batch", "new").await;
        aws.expect_unavailable("unread").await;
        aws.vault.kill();
        aws.emulator.open_port();
        aws.vault.resume();
    }

    aws.vault.kill();
    aws.vault.set("VAULT_DEK_CACHE_UNWRAP_EARLY", "false");
    aws.vault.resume();
    aws.expect_value("single", "new").await;
    aws.update("single", "newer").await;
    // Much longer than an early unwrap takes.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    aws.emulator.close_port();
    aws.expect_unavailable("single").await;
    aws.expect_unavailable("batch").await;
}
