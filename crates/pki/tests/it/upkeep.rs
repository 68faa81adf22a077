//! What a mount does by itself, and what survives a restore.

use hyperion_vault_engine::{Engine, Host, Transaction};
use serde_json::{Value, json};

use crate::mount::{HOUR, Mount, leaf, text};

#[tokio::test]
async fn crl_stays_current_and_expired_certificates_go() {
    let mount = Mount::with_root(json!({})).await;
    let lasting = mount.issue(json!({"ttl": "1000h"})).await;
    mount.revoke(&lasting).await;
    for _ in 0..300 {
        mount.revoke(&mount.issue(json!({"ttl": "1h"})).await).await;
    }
    let mut last = mount.crl("default").await;
    for hours in (12..=240).step_by(12) {
        mount.advance(12 * HOUR).await;
        let (crl, kept) = (mount.crl("default").await, if hours <= 72 { 301 } else { 1 });
        assert_eq!(
            [crl.serials.len(), mount.count("certs/revoked").await, mount.count("certs").await - 1],
            [kept; 3]
        );
        assert!(crl.next_update >= mount.now() + 36 * HOUR);
        assert!(crl.number > last.number || format!("{crl:?}") == format!("{last:?}"));
        last = crl;
    }
    assert_eq!(last.serials, [text(&lasting["serial_number"])]);
}

/// Regression: each write of the settings started the interval again.
#[tokio::test]
async fn tidies_although_the_settings_are_written_every_week() {
    let mount = Mount::with_root(json!({})).await;
    let settings = json!({"enabled": true, "interval_duration": "720h"});
    mount.post("config/auto-tidy", settings.clone()).await;
    mount.advance(12 * HOUR).await;
    mount.issue(json!({"ttl": "1h"})).await;
    for certificates in [2, 2, 2, 2, 1] {
        mount.post("config/auto-tidy", settings.clone()).await;
        mount.advance(168 * HOUR).await;
        assert_eq!(mount.count("certs").await, certificates);
    }
}

#[tokio::test]
async fn tidies_on_request_while_the_schedule_is_off() {
    let mount = Mount::with_root(json!({})).await;
    mount.post("config/auto-tidy", json!({"enabled": false})).await;
    mount.issue(json!({"ttl": "1h"})).await;
    mount.advance(100 * HOUR).await;
    assert_eq!(
        (mount.count("certs").await, mount.post("tidy", json!({})).await["state"].take()),
        (2, json!("Running"))
    );
    mount.advance(1).await;
    assert_eq!(
        (mount.count("certs").await, mount.get("tidy-status").await["cert_store_deleted_count"].take()),
        (1, json!(1))
    );
}

#[tokio::test]
async fn restores_lose_no_revocation_or_key() {
    let (mount, copy) = (Mount::with_root(json!({})).await, Mount::new().await);
    let issued = mount.issue(json!({})).await;
    copy.host.restore(&copy.engine, &mount.host.backup()).await.unwrap();
    mount.post("config/crl", json!({"disable": true})).await;
    let older = mount.host.backup();
    mount.post("config/crl", json!({"disable": false})).await;
    mount.revoke(&issued).await;
    mount.post("root/rotate/internal", json!({"common_name": "Next", "key_type": "ec"})).await;
    for (target, backup) in [(&copy, mount.host.backup()), (&mount, older)] {
        let before = target.crl("default").await;
        target.host.restore(&target.engine, &backup).await.unwrap();
        let after = target.crl("default").await;
        assert!(after.number > before.number);
        assert_eq!(after.serials, [text(&issued["serial_number"])]);
        target.post("issuer/next/issue/any", leaf(json!({}))).await;
    }
}

#[tokio::test]
async fn reads_the_first_version_of_the_rows() {
    let mount = Mount::new().await;
    let rows: Vec<(u8, String, Value)> =
        serde_json::from_str(include_str!("../vectors/rows_v1.json")).unwrap();
    for (id, key, value) in rows {
        let table = mount.engine.tables().iter().find(|table| table.id == id).unwrap();
        mount
            .host
            .commit(Transaction::default().put(table, &key, None, &value, None).unwrap())
            .await
            .unwrap();
    }
    assert_eq!(mount.post("issue/web", leaf(json!({}))).await["expiration"], mount.now() + 600);
    assert_eq!(mount.get("cert/4f:0a").await["revocation_time"], 1_700_000_000);
    assert_eq!(mount.get("tidy-status").await["cert_store_deleted_count"], 3);
    mount.get("crl/rotate").await;
    let crl = mount.crl("root").await;
    assert_eq!((crl.serials, crl.next_update), (vec!["4f:0a".to_owned()], mount.now() + 2 * HOUR));
}
