//! The provider for Google Cloud KMS, against the stand-in.

use std::path::Path;

use hyperion_vault_cloud::gcp::Config;
use hyperion_vault_fixtures::gcp::{self, ACCOUNT, Damage, Google, KEY, PERMISSIONS};
use hyperion_vault_kms::{
    Backend, GcpConfig, GcpKey, GcpProvider, KeyProvider, KmsError, Outage, WrappedDataKey,
};

use crate::fixture::{check_steps, context, entropy};

/// What precedes Google's ciphertext in a wrapped key.
pub(crate) const FRAME_BYTES: usize = 17;

pub(crate) fn config(google: &Google, key: &str) -> GcpConfig {
    let credentials = Config { metadata_host: Some(google.host()), ..Config::default() };
    GcpConfig {
        key: GcpKey::parse(key).unwrap(),
        endpoint: google.url(),
        credentials,
        rotation_delay: std::time::Duration::from_secs(100),
    }
}

pub(crate) fn provider(google: &Google, key: &str) -> GcpProvider {
    GcpProvider::new(config(google, key), entropy(), gcp::clock())
}

pub(crate) fn provider_with_file(google: &Google, file: &Path) -> GcpProvider {
    let mut config = config(google, KEY);
    config.credentials.credentials_file = Some(file.to_owned());
    GcpProvider::new(config, entropy(), gcp::clock())
}

/// Asserts that `result` is a refusal whose text has all of `parts`, and returns the text.
#[track_caller]
pub(crate) fn expect_refusal<T>(result: Result<T, KmsError>, parts: &[&str]) -> String {
    match result.err() {
        Some(KmsError::Misconfigured { detail }) if parts.iter().all(|part| detail.contains(part)) => detail,
        other => panic!("expected a refusal with {parts:?}, but got {other:?}"),
    }
}

pub(crate) fn outage<T>(result: Result<T, KmsError>) -> Outage {
    match result.err() {
        Some(KmsError::Unavailable { outage, .. }) => outage,
        other => panic!("expected an outage, but got {other:?}"),
    }
}

async fn wrap(keys: &GcpProvider) -> Result<WrappedDataKey, KmsError> {
    keys.generate_data_key(&context("a", 1)).await.map(|generated| generated.wrapped)
}

async fn unwrap(keys: &GcpProvider, wrapped: &WrappedDataKey) -> Result<[u8; 32], KmsError> {
    keys.unwrap_data_key(wrapped, &context("a", 1)).await.map(|key| *key.expose())
}

fn version(number: u32) -> String {
    format!("gcp:{KEY}/cryptoKeyVersions/{number}")
}

#[test]
fn every_pasted_form_of_a_name_means_the_key() {
    for text in [
        KEY.to_owned(),
        format!(" {KEY}/ \r\n"),
        format!("{KEY}/cryptoKeyVersions/12"),
        format!("//cloudkms.googleapis.com/{KEY}"),
        format!("https://cloudkms.googleapis.com/v1/{KEY}/cryptoKeyVersions/1"),
        format!("gcp-kms://{KEY}"),
        version(3),
    ] {
        assert_eq!(GcpKey::parse(&text).unwrap().to_string(), KEY, "{text}");
    }
    GcpKey::parse(&KEY.replace("acme", "example.com:acme")).unwrap();
    let ring = KEY.strip_suffix("/cryptoKeys/master").unwrap();
    assert_eq!(
        GcpKey::parse(ring),
        Err(format!("names a key ring; add the key, as in {ring}/cryptoKeys/KEY"))
    );
    let long = KEY.replace("master", &"k".repeat(64));
    for text in
        ["", "master", &format!("{KEY}:encrypt"), &format!("{KEY}?a"), &KEY.replace("acme", ".."), &long]
    {
        assert!(GcpKey::parse(text).unwrap_err().contains("projects/PROJECT/locations/"), "{text}");
    }
}

/// After a move from one name to the other, `kms verify` would call the version in use safe to destroy.
#[test]
fn a_key_has_no_second_name_with_the_project_number() {
    let error = GcpKey::parse(&KEY.replace("acme", "415104041262")).unwrap_err();
    assert!(error.contains("gcloud projects describe 415104041262"), "{error}");
}

#[tokio::test]
async fn a_wrap_follows_the_primary_version_forwards_and_back() {
    let google = Google::start();
    let keys = provider(&google, &format!("{KEY}/cryptoKeyVersions/1"));
    let first = wrap(&keys).await.unwrap();
    let key = unwrap(&keys, &first).await.unwrap();
    google.rotate(KEY);
    let second = keys.rewrap_data_key(&first, &context("a", 1)).await.unwrap();
    assert_eq!([&first.key_id, &second.key_id], [&version(1), &version(2)]);
    assert_eq!(keys.current_key().await.unwrap().key_id, version(2));

    google.set_primary(KEY, 1);
    let third = keys.rewrap_data_key(&second, &context("a", 1)).await.unwrap();
    assert_eq!(keys.current_key().await.unwrap().key_id, version(1));
    google.set_state(KEY, 2, "DESTROYED");
    assert_eq!((unwrap(&keys, &third).await, third.key_id), (Ok(key), version(1)));
}

/// Cloud KMS would decrypt it, and version 1 would look unused.
#[tokio::test]
async fn a_wrong_recorded_version_is_detected() {
    let google = Google::start();
    let keys = provider(&google, KEY);
    let wrapped = wrap(&keys).await.unwrap();
    google.rotate(KEY);
    let result = unwrap(&keys, &WrappedDataKey { key_id: version(2), ..wrapped }).await;
    assert!(matches!(result, Err(KmsError::Tampered { .. })), "{:?}", result.err());
}

#[tokio::test]
async fn a_stored_id_cannot_choose_another_key() {
    let google = Google::start();
    let foreign = wrap(&provider(&google, &google.create_key("master2"))).await.unwrap();
    google.state().requests.clear();
    let keys = provider(&google, KEY);
    expect_refusal(unwrap(&keys, &foreign).await, &["master2", "VAULT_GCP_KMS_PREVIOUS_KEYS"]);
    expect_refusal(keys.generate_data_key_under(&foreign.key_id, &context("a", 1)).await, &["master2"]);
    assert_eq!(google.state().requests.len(), 0);
}

#[tokio::test]
async fn the_check_names_each_permission_until_both_are_granted() {
    let google = Google::start();
    for (granted, missing) in PERMISSIONS.into_iter().enumerate() {
        google.grant(KEY, &PERMISSIONS[..granted]);
        let steps = check_steps(provider(&google, KEY)).await;
        let failed = steps.into_iter().find(|step| step.result.is_err()).unwrap();
        assert_eq!(failed.permission, missing);
        let needs = format!("{ACCOUNT} needs {missing}");
        expect_refusal(failed.result, &[&needs, KEY, "roles/cloudkms.cryptoKeyEncrypterDecrypter"]);
    }
    google.grant(KEY, &PERMISSIONS);
    let steps = check_steps(provider(&google, KEY)).await;
    assert!(steps.iter().all(|step| step.result.is_ok()), "{steps:?}");
}

#[tokio::test]
async fn an_unusable_version_is_named_with_its_state_and_the_next_step() {
    let google = Google::start();
    let keys = provider(&google, KEY);
    let wrapped = wrap(&keys).await.unwrap();
    for (state, advice) in [
        ("DESTROY_SCHEDULED", "restore the version"),
        ("DISABLED", "enable the version"),
        ("DESTROYED", "recovery key"),
    ] {
        google.set_state(KEY, 1, state);
        expect_refusal(unwrap(&keys, &wrapped).await, &[&version(1), state, advice]);
        expect_refusal(wrap(&keys).await, &["cryptoKeyVersions/1", state, advice]);
    }
    google.set_state(KEY, 1, "ENABLED");
    unwrap(&keys, &wrapped).await.unwrap();
    google.with_key(KEY, |key| key.purpose = "ASYMMETRIC_SIGN");
    expect_refusal(wrap(&keys).await, &["ASYMMETRIC_SIGN", "must have the purpose ENCRYPT_DECRYPT"]);
}

/// Damage on the way is neither stored nor taken for tampering.
#[tokio::test]
async fn a_damaged_call_can_be_retried() {
    let google = Google::start();
    let keys = provider(&google, KEY);
    let wrapped = wrap(&keys).await.unwrap();
    let in_both = [Damage::Input, Damage::Context, Damage::Output];
    let lost = ["plaintextCrc32c", "additionalAuthenticatedDataCrc32c"].map(Damage::LostChecksum);
    for damage in in_both.into_iter().chain(lost).chain([Damage::Name]) {
        google.state().damage = Some(damage);
        assert_eq!(outage(wrap(&keys).await), Outage::Faulty, "{damage:?}");
    }
    for damage in in_both {
        google.state().damage = Some(damage);
        assert_eq!(outage(unwrap(&keys, &wrapped).await), Outage::Faulty, "{damage:?}");
    }
    unwrap(&keys, &wrapped).await.unwrap();
}

#[tokio::test]
async fn throttling_differs_from_an_outage() {
    let google = Google::start();
    let keys = provider(&google, KEY);
    for (status, expected) in
        [(429, Outage::Throttled), (500, Outage::Faulty), (503, Outage::Faulty), (504, Outage::TimedOut)]
    {
        google.fail_kms(Some(status));
        assert_eq!(outage(wrap(&keys).await), expected);
    }
}

#[tokio::test]
async fn a_former_key_needs_only_the_permission_to_decrypt() {
    let google = Google::start();
    let keys = provider(&google, KEY);
    google.grant(KEY, &PERMISSIONS[1..]);
    keys.test_unwrap().unwrap().await.unwrap();
    google.grant(KEY, &PERMISSIONS[..1]);
    expect_refusal(keys.test_unwrap().unwrap().await, &["useToDecrypt"]);
}

#[tokio::test]
async fn each_answer_from_another_version_restarts_the_wait_for_a_rotation() {
    let google = Google::start();
    let keys = provider(&google, KEY);
    let is_settled_after = async |secs| {
        keys.health().await.unwrap();
        crate::azure::let_pass(secs).await;
        keys.health().await.unwrap();
        keys.latest_wrap().unwrap().settles_in.is_zero()
    };
    assert!(is_settled_after(100).await);
    google.rotate(KEY);
    assert!(!is_settled_after(60).await);
    google.lag_behind(KEY, Some(1));
    assert!(!is_settled_after(0).await);
    google.lag_behind(KEY, None);
    assert!(!is_settled_after(60).await);
    assert!(is_settled_after(40).await);
}
