//! Tests for AWS KMS keys in other regions and accounts.

use aws_sdk_kms::Client;
use aws_sdk_kms::config::retry::RetryConfig;
use aws_sdk_kms::config::{BehaviorVersion, Credentials, Region};
use hyperion_vault_kms::{AwsConfig, AwsProvider, CurrentKey, KeyProvider, KmsError, check};
use serde_json::json;

use crate::emulator::{ACCESS_KEY_ID, Emulator, REGION, SECRET_ACCESS_KEY};
use crate::fixture::context;

const ELSEWHERE: &str = "us-east-1";

/// Creates a provider for a vault running in `region`.
fn provider(emulator: &Emulator, region: &'static str, key: &str) -> AwsProvider {
    let config = aws_sdk_kms::Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .endpoint_url(emulator.endpoint())
        .region(Region::new(region))
        .credentials_provider(Credentials::new(ACCESS_KEY_ID, SECRET_ACCESS_KEY, None, None, "test"))
        .retry_config(RetryConfig::disabled())
        .build();
    AwsProvider::with_client(AwsConfig { key_id: key.to_owned() }, Client::from_conf(config))
}

fn create_multi_region_key(emulator: &Emulator) -> String {
    let made = emulator.operation("CreateKey", &json!({ "MultiRegion": true }));
    made["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
}

/// Replicates `key` to the other region and returns the replica's ARN.
fn replicate(emulator: &Emulator, key: &str) -> String {
    emulator.operation("ReplicateKey", &json!({ "KeyId": key, "ReplicaRegion": ELSEWHERE }));
    key.replace(REGION, ELSEWHERE)
}

/// Regression test: requests went to the default region and failed with "Invalid arn".
#[tokio::test]
async fn a_key_is_asked_for_in_the_region_that_its_arn_says() {
    let emulator = Emulator::start();
    let key = emulator.create_key();
    let vault = provider(&emulator, ELSEWHERE, &key);
    let steps = check(&vault).await;
    assert!(steps.iter().all(|step| step.result.is_ok()), "{steps:?}");

    // Existing data keys still unwrap after a different master key is configured.
    let made = vault.generate_data_key(&context("a", 1)).await.unwrap();
    assert_eq!(made.wrapped.key_id, key);
    let later = provider(&emulator, ELSEWHERE, "alias/later");
    let opened = later.unwrap_data_key(&made.wrapped, &context("a", 1)).await.unwrap();
    assert_eq!(opened.expose(), made.plaintext.expose());
}

#[tokio::test]
async fn what_a_multi_region_key_wrapped_opens_at_its_replica_when_the_region_is_lost() {
    let emulator = Emulator::start();
    let key = create_multi_region_key(&emulator);
    let id = key.rsplit_once('/').unwrap().1;
    let made = provider(&emulator, REGION, id).generate_data_key(&context("a", 1)).await.unwrap();
    assert_eq!(made.wrapped.key_id, key);
    let replica = replicate(&emulator, &key);
    emulator.disable(&key);

    for name in [id, &replica] {
        let vault = provider(&emulator, ELSEWHERE, name);
        let opened = vault.unwrap_data_key(&made.wrapped, &context("a", 1)).await.unwrap();
        assert_eq!(opened.expose(), made.plaintext.expose());
        assert_eq!(
            vault.current_key().await.unwrap(),
            CurrentKey { key_id: replica.clone(), rotated_at: Ok(None) }
        );
        let rewrapped = vault.rewrap_data_key(&made.wrapped, &context("a", 1)).await.unwrap();
        assert_eq!(rewrapped.key_id, replica);
    }
    // Nodes configured with the same ARN store the same key ID in both regions.
    let vault = provider(&emulator, ELSEWHERE, &key);
    assert_eq!(vault.generate_data_key(&context("a", 1)).await.unwrap().wrapped.key_id, key);
}

#[tokio::test]
async fn a_multi_region_key_without_a_replica_here_is_used_where_it_is() {
    let emulator = Emulator::start();
    let key = create_multi_region_key(&emulator);
    let vault = provider(&emulator, ELSEWHERE, &key);
    vault.health().await.unwrap();
    let before = emulator.seen().total();
    vault.health().await.unwrap();
    assert_eq!(emulator.seen().total() - before, 1, "it is known by then where the key is");

    emulator.disable(&key);
    let error = vault.health().await.unwrap_err().to_string();
    assert!(error.contains("enable the key") && error.contains(ELSEWHERE), "{error}");
}

#[tokio::test]
async fn a_data_key_moves_to_another_region_by_way_of_a_multi_region_key() {
    let emulator = Emulator::start();
    let (single, multi) = (emulator.create_key(), create_multi_region_key(&emulator));
    let made = provider(&emulator, REGION, &single).generate_data_key(&context("a", 1)).await.unwrap();
    let there = emulator.operation(&format!("CreateKey@{ELSEWHERE}"), &json!({}));
    let there = there["KeyMetadata"]["Arn"].as_str().unwrap();
    let vault = provider(&emulator, ELSEWHERE, there);
    let Err(KmsError::Misconfigured { detail }) =
        vault.rewrap_data_key(&made.wrapped, &context("a", 1)).await
    else {
        panic!("AWS KMS can't do that");
    };
    assert!(detail.contains("re-wrap to a multi-Region key in eu-central-1 first"), "{detail}");

    let vault = provider(&emulator, ELSEWHERE, &multi);
    let moved = vault.rewrap_data_key(&made.wrapped, &context("a", 1)).await.unwrap();
    replicate(&emulator, &multi);
    let vault = provider(&emulator, ELSEWHERE, there);
    assert_eq!(vault.rewrap_data_key(&moved, &context("a", 1)).await.unwrap().key_id, there);
}

/// AWS KMS allows cross-account use of a key, but does not expose its rotation history.
#[tokio::test]
async fn rotations_that_are_not_told_are_unknown_and_keep_nobody_from_re_wrapping() {
    let emulator = Emulator::start();
    let key = emulator.create_key();
    let vault = provider(&emulator, REGION, &key);
    emulator.rotate(&key);
    emulator.allow_only(&["kms:GenerateDataKey", "kms:Decrypt", "kms:ReEncrypt*"]);
    let current = vault.current_key().await.unwrap();
    assert_eq!(current.key_id, key);
    assert!(matches!(current.rotated_at, Err(KmsError::Misconfigured { .. })), "{current:?}");
    let steps = check(&vault).await;
    let failed: Vec<_> =
        steps.iter().filter(|step| step.result.is_err()).map(|step| step.permission).collect();
    assert_eq!(failed, ["kms:ListKeyRotations"]);
}
