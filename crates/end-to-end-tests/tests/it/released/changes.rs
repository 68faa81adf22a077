//! A release's changes of variables, logins as layers, deleted environments, roles with `patch` and shares stay usable.

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::StatusCode;
use serde_json::{Value, json};

use super::fixed_address::Relay;
use super::requests::{call, new_token};
use super::stored::{Manifest, ready, recordings, unpack};
use super::{assert_audit_log_intact, assert_reads_replay};
use crate::backup::restore;
use crate::vault::{ADMIN, Vault};

pub(super) const BACKUP: &str = "changes-backup.jsonl";
pub(super) const RECEIVER_ADDRESS: &str = "127.19.4.1:8301";
/// The reasons of the recorded changes, oldest first. The last one undoes the second.
const REASONS: [&str; 3] = ["INC-7", "INC-8", "INC-9"];

/// Can take over 5 s, because it starts two servers and waits for deliveries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continues_from_data_and_from_backup() {
    for (release, manifest) in recordings("changes") {
        assert_continues(&release, &manifest).await;
        assert_restores(&release, manifest).await;
    }
}

pub(super) async fn assert_continues(release: &Path, manifest: &Manifest) {
    let receiver = Receiver::start();
    let _relay = Relay::start(RECEIVER_ADDRESS, &receiver.url());
    let mut vault = manifest.vault(&[]);
    unpack(release, "changes", &vault);
    vault.resume();
    ready(&vault).await;
    assert_audit_log_intact(&vault, 1).await;
    assert_reads_replay(release, manifest, &vault).await;
    assert_delivers(&receiver).await;

    let [ada, bob, job] = ["ada", "bob", "job"].map(|name| manifest.tokens[name].as_str());
    let requests = call(&vault, ada, "GET admin/access-requests?project=store", Value::Null, 200).await;
    let approve = format!("POST admin/access-requests/{}/approve", requests[0]["id"].as_str().unwrap());
    let code = |maker: &str| json!({"code": manifest.tokens[&format!("share of {maker}")]});
    for (token, line, body, status) in [
        (bob, "GET batch/resolved/store/prod", Value::Null, 403),
        (ada, &approve, json!({}), 200),
        (bob, "GET batch/resolved/store/prod", Value::Null, 200),
        (job, "POST auth/token/revoke-self", Value::Null, 204),
        (ADMIN, "POST shares/open", code("job"), 404),
        (ADMIN, "POST shares/open", code("finished job"), 200),
    ] {
        call(&vault, token, line, body, status).await;
    }
    assert_usable(manifest, &vault).await;
}

/// A backup has neither the change log nor shares.
pub(super) async fn assert_restores(release: &Path, mut manifest: Manifest) {
    let mut vault = manifest.vault(&[]);
    vault.resume();
    ready(&vault).await;
    let restored = restore(&vault, "", fs::read(release.join(BACKUP)).unwrap()).await;
    assert_eq!(restored.status(), StatusCode::NO_CONTENT);
    manifest.exchanges.retain(|exchange| exchange.lines.is_none() && exchange.path != "/v1/shares");
    assert_reads_replay(release, &manifest, &vault).await;
    assert_usable(&manifest, &vault).await;
}

async fn assert_delivers(receiver: &Receiver) {
    let delivered = until("the waiting messages arrive", async || {
        Some(receiver.events("variables.changed")).filter(|events| events.len() >= REASONS.len())
    })
    .await;
    assert_eq!(Vec::from_iter(delivered.iter().map(|event| &event["reason"])), REASONS);
    assert_eq!(delivered[0]["environments"][0]["path"], "/secret/store/prod");
}

async fn assert_usable(manifest: &Manifest, vault: &Vault) {
    let variables =
        async || call(vault, ADMIN, "GET batch/resolved/store/prod", Value::Null, 200).await["data"].take();
    let expected = |host: &str, renamed: &str| json!({"HOST": host, "PG_USERNAME": "web", "PG_PASSWORD": "of the login", "URL": format!("web@{host}"), renamed: "kept"});
    assert_eq!(variables().await, expected("db2", "NEW"));
    let history = call(vault, ADMIN, "GET batch/changes?map=store/prod", Value::Null, 200).await;
    let changes = history["changes"].as_array().unwrap();
    let [first, second, undo] =
        REASONS.map(|reason| changes.iter().find(|it| it["reason"] == reason).unwrap());
    assert_eq!(undo["undoes"], second["id"]);
    let undo = json!({"map": "store/prod", "change": first["id"]});
    call(vault, ADMIN, "POST batch/changes/undo", undo, 200).await;
    assert_eq!(variables().await, expected("db", "OLD"));

    let bob = new_token(vault, "bob").await;
    let patcher = manifest.tokens["patcher"].as_str();
    let edit = json!({"map": "store/base", "op": "set", "name": "HOST", "value": "db3"});
    for (token, line, body, status) in [
        (patcher, "GET secrets/store/base", Value::Null, 403),
        (patcher, "POST batch/changes", json!({"edits": [edit]}), 200),
        (&bob, "GET secrets/store/staging", Value::Null, 403),
        (ADMIN, "POST admin/projects/store/undelete", json!({"environment": "staging"}), 200),
    ] {
        call(vault, token, line, body, status).await;
    }
    assert_eq!(variables().await, expected("db3", "OLD"));
    let staging = call(vault, &bob, "GET secrets/store/staging", Value::Null, 200).await;
    assert_eq!(staging["data"], json!({"KEY": "staged"}));
}
