//! A resolved read gives everything, or fails with a status that no Vault client takes for an empty secret.

use std::time::Duration;

use serde_json::{Value, json};

use super::{NATIVE_RESOLVED, PLAIN, RESOLVED, stored, whole};
use crate::emulator::Emulator;
use crate::kms::kms_settings;
use crate::projects::{Caller, INSIST, assert_mentions};
use crate::vault::Vault;

#[tokio::test]
async fn a_lost_source_or_reference_fails_the_whole_read() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let web = admin.holder("shop-prod-read").await;
    for name in ["shop/base", "shop/prod"] {
        assert_eq!(web.variables(PLAIN).await, whole("one"));
        admin.send_with(&[INSIST], &format!("DELETE secret/data/{name}"), Value::Null, 204).await;
        web.is_refused(400, name).await;
        admin.send(&format!("POST secret/undelete/{name}"), json!({"versions": [1]}), 204).await;
        admin
            .send_with(&[INSIST], &format!("DELETE secrets/{name}?recoverable=true"), Value::Null, 204)
            .await;
        web.is_refused(400, name).await;
        admin.send(&format!("POST secrets/{name}/undelete"), json!({}), 200).await;
    }

    admin.put("db/other", json!({"KEY": "other"})).await;
    for (reference, named) in [("${TYPO}", "TYPO"), ("${db/other#KEY}", "db/other")] {
        admin.put("shop/prod", json!({"PASSWORD": "live-password", "URL": reference})).await;
        web.is_refused(400, named).await;
        assert_mentions(&admin.get(RESOLVED, 400).await, named);
    }
    admin.put("shop/prod", stored()).await;

    admin.create("platform", &["common"], 200).await;
    let share = |change: &str| json!({"environments": ["common"], change: ["shop"]});
    admin.send("POST @/platform/layers", share("share_with"), 200).await;
    admin.layer("add", "platform/common").await;
    assert_eq!(web.variables(PLAIN).await["KEY"], "common");
    admin.send("POST @/platform/layers", share("withdraw_from"), 200).await;
    web.is_refused(400, "platform/common").await;
    assert_mentions(&admin.get(NATIVE_RESOLVED, 400).await, "no longer shared");

    assert_mentions(&admin.get("sys/resolved/secret/data/db/other", 400).await, "not an environment");
    assert_mentions(&web.get("sys/resolved/secret/data/platform/common", 403).await, "permission denied");
}

#[tokio::test]
async fn a_cached_result_needs_the_right_to_each_source_until_it_expires() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    assert_eq!(admin.variables(RESOLVED).await, whole("one"));
    admin.policy("no-base", "secret/data/shop/base", &["deny"]).await;
    let denied =
        admin.issue(json!({"name": "denied", "roles": ["shop-prod-read"], "policies": ["no-base"]})).await;
    denied.is_refused(403, "shop/base").await;

    let web = admin.holder("shop-prod-read").await;
    admin.send("POST secret/metadata/shop/base", json!({"delete_version_after": "3s"}), 204).await;
    admin.put("shop/base", json!({"HOST": "two"})).await;
    assert_eq!(web.variables(PLAIN).await, whole("two"));
    tokio::time::sleep(Duration::from_millis(3_100)).await;
    web.is_refused(400, "shop/base").await;
}

#[tokio::test]
async fn needs_the_kms_like_a_plain_read() {
    for (cache_secs, status) in [("300", 200), ("0", 503)] {
        let emulator = Emulator::start();
        let mut vault = Vault::prepare(&[("VAULT_DEK_CACHE_TTL_SECS", cache_secs)]);
        vault.unset("VAULT_LOCAL_MASTER_KEY");
        for (name, value) in kms_settings(&emulator, &emulator.create_key()) {
            vault.set(name, &value);
        }
        vault.resume();
        let web = Caller::shop_in(&vault, "secret").await.holder("shop-prod-read").await;
        assert_eq!(web.variables(PLAIN).await, whole("one"));
        emulator.close_port();
        for path in [PLAIN, NATIVE_RESOLVED, "secret/data/shop/base"] {
            web.get(path, status).await;
        }
    }
}
