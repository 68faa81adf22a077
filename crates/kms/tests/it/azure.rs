//! The Azure provider against the stand-in for Key Vault.

use hyperion_vault_cloud::azure::{Endpoint, Identity};
use hyperion_vault_crypto::{DataKey, EncryptionContext, RsaMasterKey};
use hyperion_vault_fixtures::azure::{Authorization, Azure, KEY, PERMISSIONS};
use hyperion_vault_kms::{
    AzureConfig, AzureKey, AzureProvider, Backend, KeyProvider, KmsError, Outage, WrappedDataKey,
};

use crate::fixture::{check_steps, context, entropy};

const VERSION: &str = "0123456789abcdef0123456789abcdef";

pub(crate) fn provider_as(azure: &Azure, key: &str, identity: Identity) -> AzureProvider {
    AzureProvider::new(
        AzureConfig { key: AzureKey::parse(&azure.key_url(key)).unwrap(), identity },
        entropy(),
        azure.clock(),
    )
}

pub(crate) fn provider(azure: &Azure, key: &str) -> AzureProvider {
    provider_as(
        azure,
        key,
        Identity::Managed { endpoint: Endpoint::metadata(&azure.url).unwrap(), client_id: None },
    )
}

pub(crate) async fn wrap(provider: &AzureProvider) -> Result<WrappedDataKey, KmsError> {
    provider.wrap_data_key(&DataKey::from_bytes(&[7; 32]), &context("a", 1)).await
}

pub(crate) async fn unwrap(provider: &impl KeyProvider, wrapped: &WrappedDataKey) -> Result<(), KmsError> {
    provider.unwrap_data_key(wrapped, &context("a", 1)).await.map(|key| assert_eq!(key.expose(), &[7; 32]))
}

/// Returns the message, after asserting that it has each of `parts`.
#[track_caller]
pub(crate) fn expect_refusal<T>(result: Result<T, KmsError>, parts: &[&str]) -> String {
    let error = result.err().expect("the call should fail");
    let KmsError::Misconfigured { detail } = error else { panic!("{error}") };
    assert!(parts.iter().all(|part| detail.contains(part)) && !detail.contains('\n'), "{parts:?}: {detail}");
    detail
}

#[test]
fn pasted_forms_name_one_key() {
    for (text, version) in [
        (format!("https://Acme-KV.vault.azure.net/keys/Master/{}", VERSION.to_uppercase()), Some(VERSION)),
        (format!("azure:https://acme-kv.vault.azure.net/keys/master/{VERSION}"), Some(VERSION)),
        (" https://acme-kv.vault.azure.net:443/keys/master/\r\n".to_owned(), None),
    ] {
        let key = AzureKey::parse(&text).unwrap();
        assert_eq!(
            (key.url(), key.named_version()),
            ("https://acme-kv.vault.azure.net/keys/master", version)
        );
    }
}

#[test]
fn other_text_is_refused_with_the_right_form() {
    let too_long = format!("https://{}vault.azure.net/keys/b", "é.".repeat(100));
    for (text, reason) in [
        ("master", "is not a URL"),
        // The canonical form of this host is above the limit.
        (too_long.as_str(), "is not a URL"),
        (
            "/subscriptions/1/resourceGroups/a/providers/Microsoft.KeyVault/vaults/a/keys/b",
            "is a resource ID",
        ),
        ("https://a.vault.azure.net/secrets/b", "names a secret or a certificate"),
        ("http://a.vault.azure.net/keys/b", "is not an https:// URL of a vault"),
        ("https://192.0.2.1/keys/b", "is not an https:// URL of a vault"),
        ("https://a,b.vault.azure.net/keys/b", "is not an https:// URL of a vault"),
        // Each would be a second name of a key.
        ("https://a.vault.azure.net./keys/b", "is not an https:// URL of a vault"),
        ("https://a.vault.azure.net:8443/keys/b", "is not an https:// URL of a vault"),
        ("https://a.vault.azure.net/", "does not name a key"),
        ("https://a.vault.azure.net/keys/b/latest", "does not name a key"),
        ("https://a.vault.azure.net/keys/b?api-version=7.4", "does not name a key"),
        ("https://user:password@a.vault.azure.net/keys/b", "does not name a key"),
    ] {
        let expected =
            format!("{reason}; use the key's URL, such as https://VAULT.vault.azure.net/keys/NAME");
        assert_eq!(AzureKey::parse(text), Err(expected), "{text}");
    }
}

#[test]
fn the_audience_follows_the_host() {
    for domain in [
        "vault.azure.net",
        "managedhsm.azure.net",
        "vault.azure.cn",
        "vault.usgovcloudapi.net",
        "example.com",
    ] {
        let key = AzureKey::parse(&format!("https://acme.{domain}/keys/master")).unwrap();
        assert_eq!(key.audience(), format!("https://{domain}"));
    }
}

#[tokio::test]
async fn an_integrity_key_made_with_the_public_key_is_refused() {
    let azure = Azure::start();
    azure.create_key("other", "RSA");
    let keys = provider(&azure, KEY);
    let context = EncryptionContext::for_integrity_key(&[1; 16]);
    let genuine = keys.generate_data_key(&context).await.unwrap().wrapped;
    let of_other_key = provider(&azure, "other").generate_data_key(&context).await.unwrap().wrapped;
    let modulus = azure.state().keys[KEY][0].modulus();
    let public_key = RsaMasterKey::new(genuine.key_id.clone(), &modulus, &[1, 0, 1]).unwrap();
    let planted = public_key.encrypt(&DataKey::from_bytes(&[6; 32]), &context).unwrap();
    let format = &genuine.bytes[..1];
    for bytes in [
        planted.clone(),
        [format, &planted].concat(),
        [format, &planted, &[0; 256]].concat(),
        [format, &planted, &genuine.bytes[257..]].concat(),
        of_other_key.bytes,
    ] {
        let result = keys.unwrap_data_key(&WrappedDataKey { bytes, ..genuine.clone() }, &context).await;
        assert!(matches!(result, Err(KmsError::Tampered { .. })), "{:?}", result.err());
    }
    assert_eq!(azure.count("/unwrapkey"), 0, "nothing unsigned may reach the private key");
    keys.unwrap_data_key(&genuine, &context).await.unwrap();
}

#[tokio::test]
async fn a_stored_key_id_chooses_no_other_key_host_or_path() {
    let azure = Azure::start();
    let elsewhere = Azure::start();
    azure.create_key("master2", "RSA");
    let keys = provider(&azure, KEY);
    let own = wrap(&keys).await.unwrap();
    let mut foreign = vec![wrap(&provider(&azure, "master2")).await.unwrap()];
    let of_namesake = wrap(&provider(&elsewhere, KEY)).await.unwrap();
    for end in ["", "/", "/..", &format!("/../master2/{VERSION}"), &format!("/{VERSION}?")] {
        foreign.push(WrappedDataKey { key_id: format!("azure:{}{end}", azure.key_url(KEY)), ..own.clone() });
    }
    let before = [azure.count("/"), elsewhere.count("/")];
    for wrapped in foreign {
        assert!(!keys.handles(&wrapped.key_id));
        expect_refusal(unwrap(&keys, &wrapped).await, &["VAULT_AZURE_PREVIOUS_KEYS"]);
    }
    assert_eq!([azure.count("/"), elsewhere.count("/")], before);
    expect_refusal(unwrap(&keys, &of_namesake).await, &["does not exist", "VAULT_AZURE_PREVIOUS_KEYS"]);
    assert!(!keys.handles(&of_namesake.key_id));
    assert_eq!(elsewhere.count("/"), before[1]);
}

#[tokio::test]
async fn each_permission_is_needed_and_named() {
    let azure = Azure::start();
    let object_id = azure.state().attached[0].object_id.clone();
    for (missing, action) in PERMISSIONS.into_iter().zip(["read", "sign/action", "unwrap/action"]) {
        azure.allow_only(&PERMISSIONS.into_iter().filter(|it| *it != missing).collect::<Vec<_>>());
        for (authorization, grant) in [
            (Authorization::Rbac, format!("grant Microsoft.KeyVault/vaults/keys/{action}")),
            (Authorization::AccessPolicy, "grant it in the vault's access policy".to_owned()),
            (Authorization::ManagedHsm, "Managed HSM Crypto User".to_owned()),
        ] {
            azure.state().authorization = authorization;
            let steps = check_steps(provider(&azure, KEY)).await;
            let failed = steps.into_iter().find(|step| step.result.is_err()).unwrap();
            assert!(failed.required && failed.permission.contains(missing), "{failed:?}");
            let lack = format!("lacks the permission {missing} on {}", azure.key_url(KEY));
            expect_refusal(failed.result, &[&object_id, &lack, &grant]);
        }
    }
    azure.allow_only(&PERMISSIONS);
    assert!(check_steps(provider(&azure, KEY)).await.iter().all(|step| step.result.is_ok()));
}

#[tokio::test]
async fn wraps_follow_a_rotation_at_once_even_if_the_url_names_a_version() {
    let azure = Azure::start();
    let first = azure.newest_version(KEY);
    let keys = provider(&azure, &format!("{KEY}/{first}").to_uppercase());
    let old = wrap(&keys).await.unwrap();
    assert_eq!(old.key_id, format!("azure:{}/{first}", azure.key_url(KEY)));
    let second = azure.rotate(KEY);
    let rewrapped = keys.rewrap_data_key(&old, &context("a", 1)).await.unwrap();
    assert_eq!(rewrapped.key_id, format!("azure:{}/{second}", azure.key_url(KEY)));
    assert_eq!(keys.current_key().await.unwrap().key_id, rewrapped.key_id);

    let restarted = provider(&azure, KEY);
    unwrap(&restarted, &old).await.unwrap();
    let relabelled = WrappedDataKey { key_id: rewrapped.key_id.clone(), ..old.clone() };
    assert!(matches!(unwrap(&keys, &relabelled).await, Err(KmsError::Tampered { .. })));
    azure.set_enabled(KEY, &first, false);
    for keys in [&keys, &provider(&azure, KEY)] {
        expect_refusal(unwrap(keys, &old).await, &[&first, "is disabled; enable it"]);
        unwrap(keys, &rewrapped).await.unwrap();
    }
}

#[tokio::test]
async fn the_state_of_a_key_is_explained_until_it_is_repaired() {
    let azure = Azure::start();
    let keys = provider(&azure, KEY);
    let wrapped = wrap(&keys).await.unwrap();
    let version = azure.newest_version(KEY);

    azure.set_enabled(KEY, &version, false);
    expect_refusal(wrap(&keys).await, &["the newest version", "is disabled"]);
    azure.set_enabled(KEY, &version, true);

    azure.state().is_behind_firewall = true;
    expect_refusal(wrap(&keys).await, &["network rules", "Client address: 127.0.0.1"]);
    azure.state().is_behind_firewall = false;

    let deleted = azure.state().keys.remove(KEY).unwrap();
    expect_refusal(wrap(&keys).await, &["does not exist", "az keyvault key recover"]);
    azure.create_key(KEY, "RSA");
    expect_refusal(unwrap(&keys, &wrapped).await, &[&version, "same name cannot replace it"]);
    azure.state().keys.insert(KEY.to_owned(), deleted);

    azure.change_version(KEY, &version, |version| version.expire_in(-60));
    expect_refusal(wrap(&keys).await, &[&version, "has expired; rotate the key"]);
    unwrap(&provider(&azure, KEY), &wrapped).await.unwrap();
    azure.rotate(KEY);
    wrap(&keys).await.unwrap();
}

#[tokio::test]
async fn a_refusal_without_a_known_code_is_not_blamed_on_a_permission() {
    let azure = Azure::start();
    let version = azure.newest_version(KEY);
    azure.change_version(KEY, &version, |version| version.expire_in(-60));
    azure.state().has_inner_codes = false;
    let parts = [version.as_str(), "within its dates", "not allowed on an expired key"];
    let detail = expect_refusal(wrap(&provider(&azure, KEY)).await, &parts);
    assert!(!detail.contains("lacks the permission"), "{detail}");
}

/// A version that could not unwrap must get no data.
#[tokio::test]
async fn an_unsuitable_version_wraps_nothing() {
    let azure = Azure::start();
    let keys = provider(&azure, KEY);
    let wrapped = wrap(&keys).await.unwrap();
    let version = azure.newest_version(KEY);
    azure.change_version(KEY, &version, |version| version.operations = vec!["wrapKey"]);
    expect_refusal(wrap(&keys).await, &[&version, "does not permit unwrapKey and sign"]);
    expect_refusal(unwrap(&keys, &wrapped).await, &[&version, "does not permit the operation unwrapKey"]);
    azure.create_key(KEY, "EC");
    expect_refusal(wrap(&keys).await, &["key type EC; use a key of type RSA or RSA-HSM"]);
}

#[tokio::test]
async fn an_hsm_key_is_recognized_and_used_once_for_each_operation() {
    let azure = Azure::start();
    assert_eq!(provider(&azure, KEY).is_hsm_protected().await, Ok(false));
    azure.create_key("hsm", "RSA-HSM");
    assert_eq!(provider(&azure, "hsm").is_hsm_protected().await, Ok(true));
    let wrapped = wrap(&provider(&azure, "hsm")).await.unwrap();
    assert_eq!(azure.count("/sign"), 1);

    azure.state().requests.clear();
    let restarted = provider(&azure, "hsm");
    for _ in 0..3 {
        unwrap(&restarted, &wrapped).await.unwrap();
        restarted.renew_credentials().await;
    }
    assert_eq!(["/unwrapkey", "/keys/", "/token"].map(|part| azure.count(part)), [3, 4, 1]);
}

#[tokio::test]
async fn no_call_is_made_before_retry_after_ends() {
    let azure = Azure::start();
    let keys = provider(&azure, KEY);
    let is_throttled =
        |result| matches!(result, Err(KmsError::Unavailable { outage: Outage::Throttled, .. }));
    // The second value is above the limit.
    for (retry_after, pause) in [(8, 8), (86_400, 30)] {
        azure.state().throttle = Some(retry_after);
        assert!(is_throttled(wrap(&keys).await));
        azure.state().throttle = None;
        let before = azure.count("/");
        let_pass(pause - 4).await;
        assert!(is_throttled(wrap(&keys).await));
        assert_eq!(azure.count("/"), before);
        let_pass(4).await;
        wrap(&keys).await.unwrap();
    }
}

pub(crate) async fn let_pass(secs: u64) {
    tokio::time::pause();
    tokio::time::advance(std::time::Duration::from_secs(secs)).await;
    tokio::time::resume();
}
