//! The settings, rotation and publication of keys.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::Verb::{Delete, List, Write};
use hyperion_vault_engine::{Engine, Host};
use hyperion_vault_identity_tokens::IdentityTokens;
use serde_json::{Value, json};

use crate::mount::{HOUR, Mount, key_id, part};

#[tokio::test]
async fn each_version_is_published_before_it_signs_and_until_its_tokens_expire() {
    let mount = Mount::new().await;
    for _ in 0..3 {
        let known = mount.published().await;
        assert_eq!(known.len(), 2);
        mount.advance(HOUR).await;
        let before = mount.token().await;
        mount.write("key/k/rotate", json!({})).await;
        let after = mount.token().await;
        assert_ne!(key_id(&before), key_id(&after));
        assert!(known.contains(&key_id(&after)));
        mount.advance(HOUR - 1).await;
        assert_eq!(mount.objection(&before).await, "");
        mount.advance(1).await;
        assert!(!mount.published().await.contains(&key_id(&before)));
        // The schedule replaces `after` at the end of the next hour.
        let known = mount.published().await;
        mount.advance(HOUR).await;
        let scheduled = key_id(&mount.token().await);
        assert!(scheduled != key_id(&after) && known.contains(&scheduled));
        mount.advance(HOUR).await;
        mount.write("key/k/rotate", json!({"verification_ttl": 0})).await;
    }
}

#[tokio::test]
async fn a_new_algorithm_waits_for_the_next_rotation() {
    let mount = Mount::new().await;
    mount.advance(2 * HOUR - 1).await;
    mount.write("key/k", json!({"algorithm": "ES256"})).await;
    let known = mount.published().await;
    assert_eq!(known.len(), 2);
    mount.advance(2 * HOUR - 1).await;
    assert_eq!(part(&mount.token().await, 0)["alg"], "EdDSA");
    mount.advance(1).await;
    let token = mount.token().await;
    assert_eq!(part(&token, 0)["alg"], "ES256");
    assert!(known.contains(&key_id(&token)));
}

#[tokio::test]
async fn a_shorter_verification_period_spares_the_tokens_that_exist() {
    let mount = Mount::new().await;
    let token = mount.token().await;
    mount.refuses(Write, "key/k", json!({"verification_ttl": 60}), "ttl of these roles: r").await;
    mount.write("role/r", json!({"ttl": 60})).await;
    mount.write("key/k", json!({"verification_ttl": 60})).await;
    mount.write("key/k/rotate", json!({})).await;
    mount.advance(HOUR - 1).await;
    assert_eq!(mount.objection(&token).await, "");
}

#[tokio::test]
async fn versions_are_limited_but_can_always_be_withdrawn() {
    let mount = Mount::new().await;
    for _ in 2..50 {
        mount.write("key/k/rotate", json!({})).await;
    }
    mount.refuses(Write, "key/k/rotate", json!({}), "already has 50 versions").await;
    let token = mount.token().await;
    mount.write("key/k/rotate", json!({"verification_ttl": "0"})).await;
    assert!(mount.objection(&token).await.contains("signature"));
    mount.refuses(Delete, "key/k", Value::Null, "referenced by these roles: r").await;
    mount.delete("role/r").await;
    assert_eq!(mount.published().await.len(), 50);
    mount.delete("key/k").await;
    assert!(mount.published().await.is_empty());
    mount.advance(5 * HOUR).await;
    assert!(
        IdentityTokens::default().tables().iter().all(|table| mount
            .0
            .list(table, "", None, 1)
            .unwrap()
            .is_empty())
    );
}

#[tokio::test]
async fn withdrawing_all_versions_ends_every_token_even_after_a_restore() {
    let mount = Mount::new().await;
    let earlier = mount.token().await;
    mount.write("key/k/rotate", json!({})).await;
    let (later, leaked, backup) = (mount.token().await, mount.published().await, mount.0.backup());
    mount.write("key/k/rotate", json!({"withdraw_all": true})).await;
    mount.0.restore(&IdentityTokens::default(), &backup).await.unwrap();
    assert!(mount.published().await.iter().all(|version| !leaked.contains(version)));
    for token in [earlier, later] {
        assert!(mount.objection(&token).await.contains("signature"));
    }
    assert_eq!(mount.objection(&mount.token().await).await, "");
}

#[tokio::test]
async fn null_removes_the_allowed_client_ids() {
    let mount = Mount::new().await;
    mount.write("key/k", json!({"allowed_client_ids": null})).await;
    assert_eq!(mount.get("key/k").await["allowed_client_ids"], json!([]));
}

#[tokio::test]
async fn the_default_key_exists_before_it_has_versions() {
    let mount = Mount::new().await;
    assert_eq!(mount.send(List, "key", Value::Null).await.unwrap()["keys"], json!(["default", "k"]));
    assert_eq!(mount.send(List, "key", json!({"after": "default"})).await.unwrap()["keys"], json!(["k"]));
    assert_eq!(mount.get("key/default").await["allowed_client_ids"], json!(["*"]));
    mount.refuses(Delete, "key/default", Value::Null, "cannot be deleted").await;
    assert_eq!(mount.published().await.len(), 2);
    mount.write("role/r", json!({"key": "default"})).await;
    assert_eq!(part(&mount.token().await, 0)["alg"], "RS256");
    assert_eq!(mount.published().await.len(), 4);
}

#[tokio::test]
async fn a_corrected_clock_brings_the_schedule_back() {
    const YEAR: u64 = 365 * 24 * HOUR;
    let mount = Mount::new().await;
    mount.advance(YEAR).await;
    mount.0.set_back(Seconds::new(YEAR));
    let keys = IdentityTokens::default().tables().iter().find(|table| table.name == "keys").unwrap();
    IdentityTokens::default().correct_deadline(&mount.0, keys, "k").await.unwrap();
    let before = key_id(&mount.token().await);
    assert_eq!(mount.published().await.len(), 3);
    mount.advance(HOUR).await;
    assert_eq!(mount.published().await.len(), 2);
    mount.advance(HOUR).await;
    assert_ne!(key_id(&mount.token().await), before);
}

#[tokio::test]
async fn invalid_settings_name_their_cause() {
    let mount = Mount::new().await;
    for (path, body, cause) in [
        ("key/a", json!({"algorithm": "HS256"}), "algorithm must be one of RS256"),
        ("key/a", json!({"rotation_period": 59}), "at least one minute"),
        ("key/a", json!({"rotation_period": u64::MAX}), "at most 100 years"),
        ("key/a", json!({"rotation_period": "1h"}), "longer than 10x"),
        ("key/a", json!({"allowed_client_ids": vec!["a"; 1_001]}), "at most 1000 entries"),
        ("key/a@b", json!({}), "invalid name"),
        ("key/a/rotate", json!({}), "cannot find key"),
        ("key/k/rotate", json!({"withdraw_all": true, "verification_ttl": 9}), "excludes"),
        ("role/r", json!({"ttl": 0}), "at least one second"),
        ("role/a", json!({}), "key parameter is required"),
        ("role/a", json!({"key": "a"}), "cannot find key"),
        ("role/a", json!({"key": "k"}), "cannot be longer than the verification_ttl"),
        ("role/r", json!({"client_id": "a".repeat(513)}), "at most 512 bytes"),
        ("config", json!({"issuer": "https://vault.example/v1/identity/oidc"}), "only a scheme, host"),
    ] {
        mount.refuses(Write, path, body, cause).await;
    }
    for number in 1..100 {
        mount.write(&format!("key/k{number}"), json!({"algorithm": "EdDSA"})).await;
    }
    mount.refuses(Write, "key/more", json!({}), "already 100 keys").await;
}
