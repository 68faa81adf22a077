//! An Azure key that is restored at another address, is not active yet, or has expired.

use std::sync::Arc;

use hyperion_vault_fixtures::azure::{Azure, KEY};
use hyperion_vault_kms::{Backend, KeyProvider, KeyRing, KmsError, WrappedDataKey, check};

use crate::azure::{expect_refusal, let_pass, provider, unwrap, wrap};
use crate::fixture::{context, local_provider};

fn ring(current: &Azure, previous: &[&Azure]) -> KeyRing {
    let backend = |azure: &&Azure| Arc::new(provider(azure, KEY)) as Arc<dyn Backend>;
    KeyRing::new(backend(&current), previous.iter().map(backend).collect())
}

#[tokio::test]
async fn a_restored_key_opens_what_was_wrapped_at_either_address() {
    let lost = Azure::start();
    let first = wrap(&provider(&lost, KEY)).await.unwrap();
    lost.rotate(KEY);
    let second = wrap(&provider(&lost, KEY)).await.unwrap();
    let restored = lost.restore_elsewhere();
    let namesake = Azure::start();
    lost.set_down(true);

    let after_move = KeyRing::new(Arc::new(local_provider()), vec![Arc::new(provider(&restored, KEY))]);
    for keys in [ring(&restored, &[]), ring(&restored, &[&lost]), ring(&namesake, &[&restored]), after_move] {
        let rewrapped = keys.rewrap_data_key(&first, &context("a", 1)).await.unwrap();
        assert_eq!(keys.key_material(&second, &context("a", 1)).await, Ok(None));
        let calls = lost.count("/");
        for wrapped in [&first, &second, &rewrapped] {
            unwrap(&keys, wrapped).await.unwrap();
        }
        assert_eq!(lost.count("/"), calls);
    }

    lost.set_down(false);
    let meanwhile = wrap(&provider(&restored, KEY)).await.unwrap();
    unwrap(&ring(&lost, &[]), &meanwhile).await.unwrap();
    let relabelled = WrappedDataKey { key_id: meanwhile.key_id, ..second };
    assert!(matches!(unwrap(&ring(&restored, &[]), &relabelled).await, Err(KmsError::Tampered { .. })));
}

#[tokio::test]
async fn only_a_real_copy_wraps_in_the_name_of_the_former_address() {
    let former = Azure::start();
    let key_id = wrap(&provider(&former, KEY)).await.unwrap().key_id;
    let context = context("a", 1);
    let restored = former.restore_elsewhere();
    let generated = ring(&restored, &[]).generate_data_key_under(&key_id, &context).await.unwrap();
    assert_eq!(generated.wrapped.key_id, key_id);
    provider(&former, KEY).unwrap_data_key(&generated.wrapped, &context).await.unwrap();

    let namesake = Azure::start();
    expect_refusal(
        ring(&namesake, &[]).generate_data_key_under(&key_id, &context).await,
        &["does not exist"],
    );
    assert_eq!(namesake.count("/sign"), 0);
}

#[tokio::test]
async fn the_newest_active_version_wraps_until_a_later_one_is_active() {
    let azure = Azure::start();
    azure.allow_only(&["get", "list", "sign", "unwrapKey"]);
    let [active, disabled, expired, pending] = [(); 4].map(|()| azure.rotate(KEY));
    azure.set_enabled(KEY, &disabled, false);
    azure.change_version(KEY, &expired, |version| version.expire_in(-60));
    azure.change_version(KEY, &pending, |version| version.activate_in(3_600));
    let keys = provider(&azure, KEY);
    for _ in 0..2 {
        assert!(wrap(&keys).await.unwrap().key_id.ends_with(&active));
    }
    assert_eq!(azure.count("/versions"), 3, "one listing has three pages");

    azure.set_enabled(KEY, &disabled, true);
    let_pass(60).await;
    assert!(wrap(&keys).await.unwrap().key_id.ends_with(&disabled));
    azure.change_version(KEY, &pending, |version| version.activate_in(-60));
    assert!(wrap(&keys).await.unwrap().key_id.ends_with(&pending));
}

#[tokio::test]
async fn without_the_permission_to_list_a_version_in_use_stands_in() {
    let azure = Azure::start();
    let stored = wrap(&provider(&azure, KEY)).await.unwrap();
    azure.change_version(KEY, &azure.rotate(KEY), |version| version.activate_in(3_600));
    let restarted = provider(&azure, KEY);
    expect_refusal(wrap(&restarted).await, &["is not active yet", "grant the permission list"]);
    unwrap(&restarted, &stored).await.unwrap();
    assert_eq!(wrap(&restarted).await.unwrap().key_id, stored.key_id);
}

#[tokio::test]
async fn only_the_current_key_must_sign() {
    let current = Azure::start();
    let former = Azure::start();
    former.change_version(KEY, &former.newest_version(KEY), |version| version.expire_in(-60));
    former.allow_only(&["get", "unwrapKey"]);
    let failures = async |keys| {
        let steps = check(&keys).await.into_iter().flat_map(|check| check.steps);
        Vec::from_iter(steps.filter(|step| step.result.is_err()).map(|step| step.name))
    };
    assert_eq!(failures(ring(&current, &[&former])).await, [""; 0]);
    assert_eq!(former.count("/sign"), 0);
    assert_eq!(failures(ring(&former, &[&current])).await, ["generate a data key"]);
    former.allow_only(&["get"]);
    assert_eq!(failures(ring(&current, &[&former])).await, ["unwrap a data key"]);
}
