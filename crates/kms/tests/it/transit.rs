//! Tests `TransitProvider` with OpenBao.

use std::time::Duration;

use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::openbao::{KEYS, OpenBao, PERMISSIONS, ROOT_TOKEN};
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_kms::{
    Backend, KeyProvider, KmsError, TransitAddress, TransitConfig, TransitCredential, TransitKey,
    TransitLogin, TransitProvider, TransitTls,
};
use serde_json::json;

use crate::fixture::{check_steps, context, entropy};

pub(crate) fn provider(bao: &OpenBao, key: &str, token: &str) -> TransitProvider {
    TransitProvider::new(config(bao, key, token), entropy(), MockClock::new())
}

pub(crate) fn config(bao: &OpenBao, key: &str, token: &str) -> TransitConfig {
    TransitConfig {
        address: TransitAddress::parse(&bao.address()).unwrap(),
        login: TransitLogin::Token,
        credential: TransitCredential { value: token.to_owned().into(), file: None },
        key: TransitKey::parse(key).unwrap(),
        namespace: None,
        tls: TransitTls { ca_file: Some(bao.ca_file()), identity_files: None },
    }
}

#[tokio::test]
async fn rewrap_follows_rotation_without_decrypting() {
    let (bao, context) = (OpenBao::start(), context("a", 1));
    let reader = provider(&bao, KEYS[0], ROOT_TOKEN);
    let rewrapper = provider(&bao, KEYS[0], &bao.token(&[("rewrap", "update"), ("keys", "read")], "1h"));
    let generated = reader.generate_data_key(&context).await.unwrap();
    let mut rotations = vec![None];
    for _ in 0..2 {
        bao.post("transit/keys/master-1/rotate", &json!({}));
        rotations.push(rewrapper.current_key().await.unwrap().rotated_at.unwrap());
    }
    assert!(rotations.is_sorted_by(|earlier, later| earlier < later), "{rotations:?}");

    let rewrapped = rewrapper.rewrap_data_key(&generated.wrapped, &context).await.unwrap();
    bao.post("transit/keys/master-1/config", &json!({"min_decryption_version": 3}));
    assert_eq!(
        reader.unwrap_data_key(&rewrapped, &context).await.unwrap().expose(),
        generated.plaintext.expose()
    );
    let retired = reader.unwrap_data_key(&generated.wrapped, &context).await.err().unwrap();
    assert!(
        matches!(&retired, KmsError::Misconfigured { detail } if detail.contains("too old")),
        "{retired}"
    );
}

#[tokio::test]
async fn renewed_token_outlives_its_period() {
    let bao = OpenBao::start();
    let [renewed, neglected] = [(); 2].map(|()| provider(&bao, KEYS[0], &bao.token(&PERMISSIONS, "4s")));
    let error = until("the token without renewal expires", async || {
        renewed.renew_credentials().await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        neglected.health().await.err()
    })
    .await;
    assert!(
        matches!(&error, KmsError::Misconfigured { detail } if detail.contains("VAULT_TRANSIT_TOKEN")),
        "{error}"
    );
    assert_eq!(renewed.health().await, Ok(()));
}

#[tokio::test]
async fn failures_name_their_cause() {
    let bao = OpenBao::start();
    let steps = check_steps(provider(&bao, KEYS[0], &bao.token(&PERMISSIONS[..2], "1h"))).await;
    let failed: Vec<_> =
        steps.iter().filter(|step| step.result.is_err()).map(|step| step.permission).collect();
    assert_eq!(failed, ["read on keys/KEY", "update on rewrap/KEY"]);

    let valid = || config(&bao, KEYS[0], ROOT_TOKEN);
    for (config, cause) in [
        (config(&bao, "transit/mistyped", ROOT_TOKEN), "the key does not exist"),
        (config(&bao, "other/master-1", ROOT_TOKEN), "no handler for route"),
        (config(&bao, KEYS[0], "a-wrong-token"), "permission denied"),
        (TransitConfig { tls: TransitTls { ca_file: None, identity_files: None }, ..valid() }, "certificate"),
        (
            TransitConfig {
                tls: TransitTls { ca_file: Some("/dev/null".into()), identity_files: None },
                ..valid()
            },
            "VAULT_TRANSIT_CA_FILE",
        ),
    ] {
        let error =
            TransitProvider::new(config, entropy(), MockClock::new()).health().await.unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("-token"), "{error}");
    }
    assert!(bao.request("transit/keys/mistyped", None).is_err(), "the key must not be created");

    bao.post("sys/seal", &json!({}));
    let sealed = TransitProvider::new(valid(), entropy(), MockClock::new()).health().await.unwrap_err();
    assert!(matches!(&sealed, KmsError::Unavailable { detail, .. } if detail.contains("sealed")), "{sealed}");
}

#[tokio::test]
async fn uses_the_namespace() {
    let bao = OpenBao::without_engine();
    bao.post("sys/namespaces/team", &json!({}));
    bao.post("team/sys/mounts/transit", &json!({"type": "transit"}));
    bao.post("team/transit/keys/master-1", &json!({}));
    let in_team = TransitConfig { namespace: Some("team".to_owned()), ..config(&bao, KEYS[0], ROOT_TOKEN) };
    assert_eq!(TransitProvider::new(in_team, entropy(), MockClock::new()).health().await, Ok(()));
    assert!(provider(&bao, KEYS[0], ROOT_TOKEN).health().await.is_err());
}
