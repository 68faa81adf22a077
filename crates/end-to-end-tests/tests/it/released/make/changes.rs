//! Records a node with what came with feature level 19: changes of variables, a login as a layer, a deleted environment,
//! the `patch` action, and shares that end with their maker.

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::StatusCode;
use serde_json::{Value, json};

use super::script::{self, Script};
use super::team::{VAULT_URL, text};
use super::{manifest, time_in};
use crate::backup::{backup, restore};
use crate::released::changes::{BACKUP, RECEIVER_ADDRESS, assert_continues, assert_restores};
use crate::released::exchange::{Exchange, ReplayClient};
use crate::released::fixed_address::Relay;
use crate::released::stored::{pack, ready};
use crate::released::team::PASSWORD;
use crate::vault::ADMIN;

pub(super) async fn record(release: &Path) {
    let mut manifest = manifest(&[]);
    manifest.tokens.insert("admin".to_owned(), ADMIN.to_owned());
    let receiver = Receiver::start();
    receiver.respond_with(503);
    let relay = Relay::start(RECEIVER_ADDRESS, &receiver.url());
    let mut vault = manifest.vault(&[]);
    vault.resume();
    ready(&vault).await;
    let client = manifest.client(&vault);
    let mut script = Script { vault: &vault, tokens: &mut manifest.tokens, probes: Vec::new() };
    add_project(&mut script).await;
    restore_secret(&mut script).await;
    add_layers(&mut script, &client).await;
    change_variables(&mut script).await;
    add_access(&mut script).await;
    add_shares(&mut script).await;
    until("the first attempt", async || receiver.requests().pop()).await;
    let probes = script.probes;
    manifest.exchanges = script::record(&manifest.client(&vault), &probes).await;
    for exchange in &manifest.exchanges {
        assert_eq!(exchange.status, 200, "{}", exchange.path);
    }
    fs::write(release.join(BACKUP), backup(&vault).await).unwrap();
    // The next start then applies the release's log entries again.
    vault.kill();
    pack(release, "changes", &vault);
    manifest.clock = Some(time_in("1 second"));
    manifest.write(release, "changes");
    drop(relay);

    assert_continues(release, &manifest).await;
    assert_restores(release, manifest).await;
}

async fn add_project(script: &mut Script<'_>) {
    let environments = [
        ("base", json!({"HOST": "db"})),
        ("prod", json!({"URL": "${PG_USERNAME}@${HOST}", "OLD": "kept"})),
        ("staging", json!({"KEY": "staged"})),
    ];
    let environments = environments.map(|(name, own)| json!({"name": name, "variables": own.to_string()}));
    script.send("PUT admin/projects/store", json!({"environments": environments})).await;
    script.send("POST sys/auth/userpass", json!({"type": "userpass"})).await;
    for name in ["ada", "bob"] {
        let password = json!({"password": PASSWORD});
        script.send(&format!("POST auth/userpass/users/{name}"), password.clone()).await;
        script.add_token(name, &format!("POST auth/userpass/login/{name}"), password).await;
    }
    script.send("PATCH admin/projects/store", json!({"add_people": ["userpass/ada"]})).await;
    script.probe("GET admin/projects/store", Value::Null);
}

/// The restore adds a third version, with the value of the first.
async fn restore_secret(script: &mut Script<'_>) {
    script.send("POST secrets", json!({"name": "note", "kind": "manual", "value": "first"})).await;
    let taken = backup(script.vault).await;
    script.send("PUT secrets/note", json!({"value": "second"})).await;
    assert_eq!(restore(script.vault, "?secret=note", taken).await.status(), StatusCode::NO_CONTENT);
    for path in ["secrets/note", "secret/data/note?version=2"] {
        script.probe(&format!("GET {path}"), Value::Null);
    }
}

/// A watch that began earlier reports the new layers.
async fn add_layers(script: &mut Script<'_>, client: &ReplayClient) {
    let login = json!({"name": "db/web", "kind": "manual", "username": "web", "password": "of the login"});
    script.send("POST secrets", login).await;
    let watch = |query: &str, lines: usize| Exchange {
        lines: Some(lines),
        ..Exchange::get(format!("/v1/watch?prefix=store/prod{query}")).with_token("admin")
    };
    let cursor = text(&watch("", 1).record(client).await.response[0]["cursor"]);
    for change in [
        json!({"login": "db/web", "share_with": ["store"]}),
        json!({"environments": ["prod"], "add": ["base", "/secret/db/web"], "prefixes": {"/secret/db/web": "PG"}}),
    ] {
        script.send("POST admin/projects/store/layers", change).await;
    }
    script.send("POST admin/projects/store/settings", json!({"expand": true})).await;
    script.probes.push(watch(&format!("&after={cursor}"), 3));
}

/// One change has two environments and a rename. A second one is undone.
async fn change_variables(script: &mut Script<'_>) {
    let destination =
        json!({"url": format!("http://{RECEIVER_ADDRESS}/hook"), "access": "chosen", "vault_url": VAULT_URL});
    script.send("PUT admin/notifications/store", destination).await;
    let choice = json!({"name": "store", "environment": "prod", "is_chosen": true});
    script.send_as("ada", "POST admin/projects/store/destinations", choice).await;
    let edits = json!([
        {"map": "store/base", "op": "set", "name": "HOST", "value": "db2"},
        {"map": "store/prod", "op": "rename", "name": "OLD", "to": "NEW"},
    ]);
    script.send("POST batch/changes", json!({"edits": edits, "reason": "INC-7"})).await;
    let edit = json!({"map": "store/prod", "op": "set", "name": "DEBUG", "value": "1"});
    script.send("POST batch/changes", json!({"edits": [edit], "reason": "INC-8"})).await;
    script.send("POST batch/changes/undo", json!({"map": "store/prod", "reason": "INC-9"})).await;
    script.probe("GET admin/projects/store/destinations", Value::Null);
}

/// Bob is a member of the deleted environment, and has asked for the one with layers.
async fn add_access(script: &mut Script<'_>) {
    let grant =
        json!({"kind": "person", "name": "userpass/bob", "access": {"base": "read", "staging": "read"}});
    for (path, body) in [
        ("access", grant),
        ("delete", json!({"environment": "staging"})),
        ("request-rules", json!({"environment": "prod", "enabled": true})),
    ] {
        script.send(&format!("POST admin/projects/store/{path}"), body).await;
    }
    let request = json!({"environment": "prod", "level": "read", "reason": "INC-10"});
    script.send_as("bob", "POST admin/projects/store/access-requests", request).await;

    let role = json!({"name": "patcher", "permissions": [{"action": "patch", "path": "store/base"}]});
    script.send("POST roles", role).await;
    let issued = script.send_as("admin", "POST tokens", json!({"name": "patcher", "role": "patcher"})).await;
    script.tokens.insert("patcher".to_owned(), text(&issued["token"]));
    script.probe("GET roles/patcher", Value::Null);
}

/// Keeps the codes among the tokens. Both shares were made by a job's token, and the first job has kept its share.
async fn add_shares(script: &mut Script<'_>) {
    for job in ["finished job", "job"] {
        script.add_token(job, "POST auth/token/create", json!({"policies": ["root"]})).await;
        let share = script.send_as(job, "POST shares?source=/secret/note", json!({"value": "first"})).await;
        script.tokens.insert(format!("share of {job}"), text(&share["code"]));
    }
    script.send_as("finished job", "POST auth/token/revoke-self", json!({"keep_shares": true})).await;
    script.probe("GET shares", Value::Null);
}
