//! A release's access requests, their rules and notifications, the groups of linked logins, wrapping limits and an audit
//! export stay usable.

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::fixed_address::Relay;
use super::stored::{Manifest, ready, recordings, unpack};
use super::team::log_in;
use super::{assert_audit_log_intact, assert_reads_replay};
use crate::backup::restore;
use crate::terminal::{expect_code, run};
use crate::vault::{Vault, expect};

pub(super) const BACKUP: &str = "requests-backup.jsonl";
pub(super) const EXPORT: &str = "requests-audit.jsonl";
pub(super) const RECEIVER_ADDRESS: &str = "127.19.3.1:8301";
/// The messages that the release could not deliver, without the prefix `access.`.
const WAITING: [&str; 7] =
    ["requested", "denied", "requested", "granted", "requested", "approved", "emergency"];

/// Can take over 5 s, because it starts two servers and waits for deliveries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continues_from_data_and_from_backup() {
    for (release, manifest) in recordings("requests") {
        assert_continues(&release, &manifest).await;
        assert_restores(&release, manifest).await;
    }
}

pub(super) async fn assert_continues(release: &Path, manifest: &Manifest) {
    let receiver = Receiver::start();
    let _relay = Relay::start(RECEIVER_ADDRESS, &receiver.url());
    let mut vault = manifest.vault(&[]);
    unpack(release, "requests", &vault);
    vault.resume();
    ready(&vault).await;
    assert_audit_log_intact(&vault, 1).await;
    assert_reads_replay(release, manifest, &vault).await;
    assert_limits_hold(manifest, &vault).await;
    assert_delivers(&receiver).await;

    let [ada, bob, cleo, dan] = ["ada", "bob", "cleo", "dan"].map(|name| manifest.tokens[name].as_str());
    let requests = call(&vault, ada, "GET admin/access-requests?project=desk", Value::Null, 200).await;
    let line = |field: &str, value: Value, decision: &str| {
        let found = requests.as_array().unwrap().iter().find(|request| request[field] == value).unwrap();
        format!("POST admin/access-requests/{}/{decision}", found["id"].as_str().unwrap())
    };
    for (token, line, body, status) in [
        (bob, "GET secret/data/desk/dev", Value::Null, 200),
        (dan, "GET secret/data/desk/prod", Value::Null, 200),
        (bob, "GET secret/data/desk/prod", Value::Null, 403),
        (cleo, &line("state", json!("pending"), "approve"), json!({}), 200),
        (bob, "GET secret/data/desk/prod", Value::Null, 200),
        (ada, &line("emergency", json!(true), "acknowledge"), json!({}), 200),
    ] {
        call(&vault, token, line, body, status).await;
    }

    let export = release.join(EXPORT);
    let url = format!("http://{}", vault.address());
    let verify = ["audit", "verify", "--path", export.to_str().unwrap(), "--against", &url];
    expect_code(&run(&vault, &verify), 0, "OK, a complete export");
}

/// A restore keeps the rules, and ends the requests, grants and logins.
pub(super) async fn assert_restores(release: &Path, mut manifest: Manifest) {
    let mut vault = manifest.vault(&[]);
    vault.resume();
    ready(&vault).await;
    let restored = restore(&vault, "", fs::read(release.join(BACKUP)).unwrap()).await;
    assert_eq!(restored.status(), StatusCode::NO_CONTENT);
    manifest.exchanges.retain(|exchange| exchange.token.as_deref() != Some("ada"));
    assert_reads_replay(release, &manifest, &vault).await;
    assert_limits_hold(&manifest, &vault).await;

    let bob = new_token(&vault, "bob").await;
    call(&vault, &bob, "GET secret/data/desk/dev", Value::Null, 403).await;
    let request = json!({"environment": "prod", "level": "read", "reason": "INC-8"});
    let asked = call(&vault, &bob, "POST admin/projects/desk/access-requests", request, 200).await;
    assert_eq!(asked["approvals_required"], 2);
}

pub(super) async fn call(vault: &Vault, token: &str, line: &str, body: Value, status: u16) -> Value {
    let (method, path) = line.split_once(' ').unwrap();
    let request = vault.request(method.parse().unwrap(), &format!("/v1/{path}")).bearer_auth(token);
    expect(if body.is_null() { request } else { request.json(&body) }, status).await
}

pub(super) async fn new_token(vault: &Vault, name: &str) -> String {
    log_in(vault, name).await["client_token"].as_str().unwrap().to_owned()
}

/// Cleo's group is confirmed, and Dan's has lapsed. The courier may only have the secret wrapped.
async fn assert_limits_hold(manifest: &Manifest, vault: &Vault) {
    for (name, status) in [("cleo", 200), ("dan", 403)] {
        call(vault, &new_token(vault, name).await, "GET secret/data/handbook", Value::Null, status).await;
    }
    let courier = &manifest.tokens["courier"];
    call(vault, courier, "GET secret/data/handbook", Value::Null, 403).await;
    for (ttl, status) in [("30s", 403), ("2m", 200), ("1h", 403)] {
        let read = vault.request(Method::GET, "/v1/secret/data/handbook").bearer_auth(courier);
        expect(read.header("x-vault-wrap-ttl", ttl), status).await;
    }
}

async fn assert_delivers(receiver: &Receiver) {
    let delivered = until("the waiting messages arrive", async || {
        Some(receiver.requests()).filter(|requests| requests.len() >= WAITING.len())
    })
    .await;
    let kind = |body: &str| serde_json::from_str::<Value>(body).unwrap()["type"].take();
    let kinds = Vec::from_iter(delivered.iter().map(|request| kind(&request.body)));
    assert_eq!(kinds, WAITING.map(|kind| json!(format!("access.{kind}"))));
}
