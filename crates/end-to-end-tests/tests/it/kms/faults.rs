//! KMS errors: disabled keys, missing permissions and tampered data keys.

use reqwest::Method;
use serde_json::{Value, json};

use super::{AwsVault, UNAVAILABLE, metric, until};

#[tokio::test]
async fn secret_lifecycle_with_aws_kms() {
    let aws = AwsVault::start(&[]);
    aws.create("a", "one").await;
    aws.expect_value("a", "one").await;
    aws.vault.expect(Method::PUT, "/v1/secrets/a", json!({"value": "two"}), 200).await;
    aws.expect_value("a", "two").await;
    let generated = json!({"name": "b", "kind": "automatic", "rotation_interval_secs": 3_600});
    let first = aws.vault.expect(Method::POST, "/v1/secrets", generated, 201).await;
    let second = aws.vault.expect(Method::POST, "/v1/secrets/b/rotate", Value::Null, 200).await;
    assert_ne!(first["value"], second["value"]);
    // One data key per version, one for the cluster, and up to two for the probes at startup.
    let seen = aws.emulator.stats();
    assert!((5..=7).contains(&seen.of("GenerateDataKey")), "{:?}", seen.calls);
}

#[tokio::test]
async fn reports_disabled_key() {
    let aws = AwsVault::start(&[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    aws.create("a", "v").await;
    aws.emulator.disable(&aws.key);
    for _ in 0..5 {
        let response = aws.read("a").await;
        assert_eq!(response.status(), 503);
        assert_eq!(response.headers()["retry-after"], "60", "an immediate retry cannot succeed");
        assert_eq!(response.json::<Value>().await.unwrap(), json!({ "error": UNAVAILABLE }));
    }
    let log = aws.vault.wait_for_log("DisabledException").await;
    assert!(log.matches("DisabledException").count() <= 3, "expected at most 3 log entries\n{log}");
    let reason = until("/readyz reports the failure", async || {
        let (status, reason) = aws.readiness().await;
        (status == 503).then_some(reason)
    })
    .await;
    assert!(reason.contains("key"), "{reason}");
    let refused = "hyperion_vault_kms_calls_total{operation=\"unwrap\",result=\"misconfigured\"}";
    assert!(metric(&aws.vault, refused).await >= 5.0);

    aws.emulator.enable(&aws.key);
    aws.expect_value("a", "v").await;
    aws.wait_ready().await;
}

#[tokio::test]
async fn logs_missing_permission() {
    let aws = AwsVault::start(&[]);
    aws.emulator.allow_only(&["kms:Decrypt"]);
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    let response = aws.vault.admin(Method::POST, "/v1/secrets").json(&body).send().await.unwrap();
    assert_eq!(response.status(), 503);
    let log = aws.vault.wait_for_log("kms:GenerateDataKey").await;
    assert!(log.contains("AccessDeniedException"), "{log}");
}

/// A tampered data key must cause an error, never return another secret's value.
#[tokio::test]
async fn tampered_data_key_is_internal_error() {
    let aws = AwsVault::start(&[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    // The first health check also decrypts, and would be counted.
    aws.wait_ready().await;
    aws.create("a", "v").await;
    for code in ["InvalidCiphertextException", "IncorrectKeyException"] {
        aws.emulator.fail(&["Decrypt"], crate::emulator::Failure::Code(code));
        let response = aws.read("a").await;
        assert_eq!(response.status(), 500);
        assert_eq!(response.json::<Value>().await.unwrap(), json!({ "error": "internal error" }));
        aws.vault.wait_for_log(code).await;
        aws.emulator.heal();
    }
    let tampered = "hyperion_vault_kms_calls_total{operation=\"unwrap\",result=\"tampered\"}";
    assert_eq!(metric(&aws.vault, tampered).await, 2.0);
}
