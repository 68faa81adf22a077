//! Tests for `LocalProvider` and master key parsing.

use std::sync::Arc;

use hyperion_vault_crypto::MasterKey;
use hyperion_vault_kms::{
    KeyProvider, KeyRing, KmsError, LocalProvider, MasterKeyError, WrappedDataKey, parse_master_key,
};

use crate::fixture::{MASTER_KEY, context, entropy, local_provider};

async fn unwrap(
    provider: &LocalProvider,
    wrapped: &WrappedDataKey,
    name: &str,
    version: u64,
) -> Result<[u8; 32], KmsError> {
    provider.unwrap_data_key(wrapped, &context(name, version)).await.map(|key| *key.expose())
}

#[tokio::test]
async fn data_key_is_bound_to_context() {
    let provider = local_provider();
    let generated = provider.generate_data_key(&context("a", 1)).await.unwrap();
    assert_eq!(unwrap(&provider, &generated.wrapped, "a", 1).await, Ok(*generated.plaintext.expose()));
    for (name, version) in [("a", 2), ("b", 1)] {
        let result = unwrap(&provider, &generated.wrapped, name, version).await;
        assert!(matches!(result, Err(KmsError::Tampered { .. })), "{name} {version}");
    }
}

#[tokio::test]
async fn generated_keys_are_unique() {
    let provider = local_provider();
    let first = provider.generate_data_key(&context("a", 1)).await.unwrap();
    let second = provider.generate_data_key(&context("a", 1)).await.unwrap();
    assert_ne!(first.plaintext.expose(), second.plaintext.expose());
    assert_ne!(first.wrapped.bytes, second.wrapped.bytes);
}

#[tokio::test]
async fn providers_with_same_master_key_interoperate() {
    let generated = local_provider().generate_data_key(&context("a", 1)).await.unwrap();
    assert_eq!(
        unwrap(&local_provider(), &generated.wrapped, "a", 1).await,
        Ok(*generated.plaintext.expose())
    );
}

#[tokio::test]
async fn ephemeral_key_mismatch_is_misconfiguration() {
    let entropy = entropy();
    let before = LocalProvider::ephemeral(entropy.clone());
    let after = LocalProvider::ephemeral(entropy);
    let generated = before.generate_data_key(&context("a", 1)).await.unwrap();
    let error = unwrap(&after, &generated.wrapped, "a", 1).await.unwrap_err();
    assert!(matches!(error, KmsError::Misconfigured { .. }));
    assert!(error.to_string().contains(before.key_id()) && error.to_string().contains(after.key_id()));
}

#[tokio::test]
async fn detects_modified_bytes() {
    let provider = local_provider();
    let generated = provider.generate_data_key(&context("a", 1)).await.unwrap();
    for index in 0..generated.wrapped.bytes.len() {
        let mut altered = generated.wrapped.clone();
        altered.bytes[index] ^= 0x40;
        let result = unwrap(&provider, &altered, "a", 1).await;
        assert!(matches!(result, Err(KmsError::Tampered { .. })), "byte {index}");
    }
}

#[tokio::test]
async fn health_check_succeeds() {
    assert_eq!(local_provider().health().await, Ok(()));
}

fn parse_error(text: &str) -> MasterKeyError {
    parse_master_key(text).err().expect("not a master key")
}

#[test]
fn parses_base64_variants() {
    let id = |text: &str| parse_master_key(text).expect(text).key_id().to_owned();
    let expected = MasterKey::from_bytes(&[3; 32]).key_id().to_owned();
    let unpadded = MASTER_KEY.trim_end_matches('=');
    for text in [MASTER_KEY, unpadded, &format!("{MASTER_KEY}\n"), &format!(" {unpadded}\r\n")] {
        assert_eq!(id(text), expected, "{text:?}");
    }
    let both_alphabets =
        ("++++++++++++++++++++++++++++++++++++++++++8=", "------------------------------------------8");
    assert_eq!(id(both_alphabets.0), id(both_alphabets.1));
}

#[test]
fn reports_wrong_master_key_length() {
    assert_eq!(parse_error(""), MasterKeyError::Length { bytes: 0 });
    assert_eq!(parse_error("AAAA"), MasterKeyError::Length { bytes: 3 });
    assert_eq!(parse_error(&"A".repeat(64)), MasterKeyError::Length { bytes: 48 });
}

#[test]
fn rejects_invalid_base64_without_echoing_it() {
    for text in ["a secret passphrase!", "+-+-", "AwMDA", "AwMDAwM=AwMDAwM=", "ÄÖÜ"] {
        assert_eq!(parse_error(text), MasterKeyError::NotBase64, "{text}");
        assert!(!parse_error(text).to_string().contains(text));
    }
}

/// Base64 of 32 bytes 0x04.
const OTHER_KEY: &str = "BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQ=";

#[tokio::test]
async fn previous_key_is_used_only_for_unwrapping() {
    let old = local_provider();
    let generated = old.generate_data_key(&context("a", 1)).await.unwrap();
    let key = |text| parse_master_key(text).unwrap();
    let [current, previous] =
        [OTHER_KEY, MASTER_KEY].map(|text| Arc::new(LocalProvider::new(key(text), entropy())));
    let both = KeyRing::new(current.clone(), vec![previous]);
    let opened = both.unwrap_data_key(&generated.wrapped, &context("a", 1)).await.unwrap();
    assert_eq!(opened.expose(), generated.plaintext.expose());
    assert_ne!(current.key_id(), old.key_id());
    assert_eq!(both.generate_data_key(&context("a", 1)).await.unwrap().wrapped.key_id, current.key_id());

    let moved = both.rewrap_data_key(&generated.wrapped, &context("a", 1)).await.unwrap();
    assert_eq!(moved.key_id, both.current_key().await.unwrap().key_id);
    let new_only = LocalProvider::new(key(OTHER_KEY), entropy());
    assert_eq!(
        new_only.unwrap_data_key(&moved, &context("a", 1)).await.unwrap().expose(),
        generated.plaintext.expose()
    );
    assert!(both.rewrap_data_key(&generated.wrapped, &context("b", 1)).await.is_err(), "wrong context");
}

#[tokio::test]
async fn wrong_master_key_is_misconfiguration() {
    let generated = local_provider().generate_data_key(&context("a", 1)).await.unwrap();
    let other = LocalProvider::new(parse_master_key(OTHER_KEY).unwrap(), entropy());
    let error = other.unwrap_data_key(&generated.wrapped, &context("a", 1)).await.err().unwrap();
    let KmsError::Misconfigured { detail } = &error else { panic!("{error}") };
    for part in [generated.wrapped.key_id.as_str(), other.key_id(), "VAULT_LOCAL_PREVIOUS_KEYS"] {
        assert!(detail.contains(part), "{detail}");
    }
}
