//! Faults of the KMS, and files that were changed without its keys.

use std::fs;
use std::time::Duration;

use hyperion_vault_app::problem::Code;
use hyperion_vault_core::auth::GuardedBytes;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{ChangeEngineRows, EngineCommand, RowChange, RowStep};
use hyperion_vault_core::state::table::engine_rows;
use hyperion_vault_fixtures::emulator::{Emulator, Failure};
use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::prerequisite::require;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::setup::use_new_issuer;
use super::stage::Stage;
use crate::backup::put;
use crate::engines::{mount, purge};
use crate::kms::kms_settings;
use crate::offline_storage::open_node;
use crate::terminal::run;
use crate::vault::Vault;

pub(super) async fn tampering() -> Stage {
    let mut stage = Stage::prepare(1);
    let peers = stage.vault().settings["VAULT_PEERS"].clone();
    stage.cluster.unset(1, "VAULT_PEERS");
    stage.set("VAULT_AUDIT_ANCHOR_SECS", "1");
    stage.start().await;
    mount(stage.vault(), "pki", "pki").await;
    use_new_issuer(&stage, "root", "700h").await;
    stage.cluster.terminate(1).await;
    fs::write(stage.vault().audit_path(), "").unwrap();
    alter_engine_rows(stage.vault()).await;
    stage.set("VAULT_PEERS", &peers);
    stage.cluster.start_node(1).await;
    let problems =
        [(Code::AuditBroken, "node 1"), (Code::GrantsAltered, "node 1"), (Code::NotChecked, "/pki")];
    stage.begins(&problems).await;
    stage.outlasts(&problems.map(|(code, _)| code)).await;

    stage.advises(Code::GrantsAltered, "delete the records");
    purge(stage.vault(), &["pki"]).await;
    // Saves the wait for the next scan of the records.
    stage.restart(1).await;
    stage.outlasts(&[Code::AuditBroken]).await;
    stage.advises(Code::AuditBroken, "Accept this problem");
    stage.call("POST admin/problems/silence", json!({"code": "audit_broken", "subject": "1"})).await;
    stage.ends(&problems.map(|(code, _)| code)).await;
    stage
}

async fn alter_engine_rows(vault: &Vault) {
    let node = open_node(vault).await;
    let rows = engine_rows::page(&*node.view(), None, None, usize::MAX).unwrap();
    let steps = rows.iter().map(|row| {
        let mut sealed = row.sealed.as_bytes().to_vec();
        *sealed.last_mut().unwrap() ^= 1;
        let change = RowChange::Put(row.public.clone(), GuardedBytes::new(sealed));
        RowStep { table: row.id.table, key: row.id.key.clone(), expected: Some(row.revision), change }
    });
    let steps = steps.collect();
    let change =
        ChangeEngineRows { mount: rows[0].id.mount, path: None, steps, unleased: vec![], charge: None };
    node.propose(Command::Engine(EngineCommand::ChangeRows(change))).await.unwrap();
    node.shutdown().await.unwrap();
}

pub(super) fn with_kms(kms: &Emulator, key: &str) -> Stage {
    let mut stage = Stage::prepare(1);
    stage.cluster.unset(1, "VAULT_LOCAL_MASTER_KEY");
    kms_settings(kms, key).iter().for_each(|(name, value)| stage.set(name, value));
    stage.set("VAULT_KMS_MAX_RETRIES", "0");
    stage
}

pub(super) async fn lost_key() -> Stage {
    let kms = Emulator::start();
    let key = kms.create_key();
    let mut stage = with_kms(&kms, &key);
    stage.start().await;
    put(stage.vault(), "a", "v").await;
    kms.rotate(&key);
    kms.allow_only(&["kms:GenerateDataKey", "kms:Decrypt", "kms:ListKeyRotations"]);
    stage.call("POST admin/kms/rewrap", Value::Null).await;
    stage.outlasts(&[Code::JobFailing]).await;

    // The node can start without a key that wraps only this secret.
    let spare = kms.create_key();
    stage.set("VAULT_KMS_KEY_ID", &spare);
    stage.restart(1).await;
    put(stage.vault(), "b", "v").await;
    stage.set("VAULT_KMS_KEY_ID", &key);
    stage.restart(1).await;
    kms.disable(&spare);
    assert!(!run(stage.vault(), &["kms", "verify"]).status.success());
    stage.outlasts(&[Code::KeyUnreadable]).await;

    kms.disable(&key);
    assert_eq!(stage.attempt("PUT secrets/a", json!({"value": "w"})).await.0, 503);
    let problems =
        [(Code::KmsUnusable, "node 1"), (Code::KeyUnreadable, "node 1"), (Code::JobFailing, "rewrap")];
    stage.begins(&problems).await;
    let related = String::from_utf8(run(stage.vault(), &["kms", "status"]).stderr).unwrap();
    assert!(related.contains("key_unreadable") && !related.contains("no_backup"), "{related}");
    kms.allow_only(&["kms:Decrypt", "kms:ListKeyRotations"]);
    kms.enable(&key);
    kms.enable(&spare);
    stage.outlasts(&[Code::KmsUnusable]).await;

    stage.advises(Code::KmsUnusable, "Check the master key");
    kms.heal();
    stage.ends(&[Code::KmsUnusable]).await;
    stage.run_fix(Code::KeyUnreadable, "");
    stage.run_fix(Code::JobFailing, "");
    stage.ends(&[Code::KeyUnreadable, Code::JobFailing]).await;
    stage
}

/// These problems must last for minutes, so the clock advances a minute at a time.
pub(super) async fn overload() -> Stage {
    let kms = Emulator::start();
    let mut stage = with_kms(&kms, &kms.create_key());
    let clock = stage.vault().home().join("clock");
    let set_minute = |minute: u32| {
        fs::write(clock.with_extension("new"), format!("+{minute}m")).unwrap();
        fs::rename(clock.with_extension("new"), &clock).unwrap();
    };
    set_minute(0);
    let variables = faketime::environment_from(&clock);
    require("faketime", variables.is_some());
    variables.unwrap().iter().for_each(|(name, value)| stage.set(name, value));
    stage.start().await;
    mount(stage.vault(), "busy", "kv").await;
    stage
        .call("POST sys/quotas/rate-limit/busy", json!({"path": "busy/", "rate": 1, "interval": "1h"}))
        .await;
    stage.attempt("GET busy/a", Value::Null).await;
    kms.fail(&["GenerateDataKey"], Failure::Code("ThrottlingException"));
    for minute in 1..=4 {
        assert_eq!(stage.attempt("GET busy/a", Value::Null).await.0, 429);
        assert_eq!(stage.attempt("POST secret/data/a", json!({"data": {"a": "b"}})).await.0, 503);
        set_minute(minute);
        stage.call("GET admin/problems", Value::Null).await;
    }
    let codes = [Code::KmsThrottled, Code::RequestsFailing, Code::RequestsRefused];
    stage.begins(&codes.map(|code| (code, "node 1"))).await;
    let clients = tokio::spawn(keep_sending([
        stage.cluster.admin(1, Method::GET, "/v1/busy/a"),
        stage.cluster.admin(1, Method::POST, "/v1/secret/data/a").json(&json!({"data": {"a": "b"}})),
    ]));
    stage.outlasts(&codes).await;
    clients.abort();

    stage.advises(Code::KmsThrottled, "Raise the quota");
    kms.heal();
    stage.advises(Code::RequestsRefused, "raise the quota");
    stage.call("DELETE sys/quotas/rate-limit/busy", Value::Null).await;
    for minute in 5..=6 {
        stage.call("POST busy/a", json!({"a": "b"})).await;
        set_minute(minute);
        stage.call("GET admin/problems", Value::Null).await;
    }
    stage.ends(&codes).await;
    stage
}

async fn keep_sending(requests: [RequestBuilder; 2]) {
    for request in requests.iter().cycle() {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let _refused = request.try_clone().unwrap().send().await;
    }
}
