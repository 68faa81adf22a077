//! Adds the project `depot` to the recording `team`, and the kinds of access that came with feature level 17.

use reqwest::StatusCode;
use serde_json::{Value, json};

use super::manifest;
use super::script::Script;
use super::team::{VAULT_URL, text};
use crate::backup::{backup, restore};
use crate::jwt_issuer::JwtIssuer;
use crate::released::stored::ready;
use crate::released::team::PASSWORD;

/// One more than a person or group could have before feature level 17.
const MANY_ROLES: usize = 17;

/// Restores another cluster's empty backup, which leaves a gap in the access record.
pub(super) async fn acknowledge_gap(script: &Script<'_>) {
    let mut other = manifest(&[]).vault(&[]);
    other.resume();
    ready(&other).await;
    assert_eq!(restore(script.vault, "", backup(&other).await).await.status(), StatusCode::NO_CONTENT);
    script.send("PUT sys/leases/resume", Value::Null).await;
    let gaps = script.send_as("admin", "GET admin/access/gaps", Value::Null).await;
    script.send("POST admin/access/gaps", json!({"ids": [gaps["gaps"][0]["id"]]})).await;
}

/// Returns the login of the preview's job. The auth method `github` must trust `issuer`.
pub(super) async fn fill(script: &mut Script<'_>, issuer: &JwtIssuer) -> Value {
    add_projects(script).await;
    read_with_linked_login(script).await;
    let login = add_preview(script, issuer).await;
    let temporary = json!({"kind": "person", "name": "userpass/alan", "access": {"prod": "read"},
        "duration_secs": 86_400, "reason": "an incident"});
    script.send_as("ada", "POST admin/projects/store/temporary-access", temporary).await;
    script.send("POST admin/projects/store/rename", json!({"environment": "prod", "to": "live"})).await;
    script.send("POST admin/projects/store/rename", json!({"to": "depot"})).await;
    script.send("POST sys/remount", json!({"from": "auth/contractors", "to": "auth/partners"})).await;
    confirm_change(script).await;
    add_rights(script, issuer).await;
    for path in ["", "/access", "/previews", "/temporary-access"] {
        script.probe_as("ada", &format!("GET admin/projects/depot{path}"), Value::Null);
    }
    script.probe_as("ada", "GET admin/renames/secret/depot", Value::Null);
    script.probe_as("bob", "GET secrets/platform/common", Value::Null);
    script.probe("POST auth/partners/login/robert", json!({"password": PASSWORD}));
    for path in ["admin/projects/platform", "secrets/depot/preview/pr-12", "admin/access/gaps"] {
        script.probe(&format!("GET {path}"), Value::Null);
    }
    login
}

async fn add_projects(script: &Script<'_>) {
    let environment =
        |name: &str, variables: Value| json!({"name": name, "variables": variables.to_string()});
    let common = environment("common", json!({"REGION": "eu"}));
    script.send("PUT admin/projects/platform", json!({"environments": [common]})).await;
    let environments = [
        environment("base", json!({"HOST": "db"})),
        environment("prod", json!({"KEY": "known"})),
        environment("preview", json!({})),
    ];
    script.send("PUT admin/projects/store", json!({"environments": environments})).await;
    script.send("PATCH admin/projects/store", json!({"add_people": ["userpass/ada"]})).await;
    let share = json!({"environments": ["common"], "share_with": ["store"]});
    script.send("POST admin/projects/platform/layers", share).await;
    for layers in [
        json!({"environments": ["prod"], "add": ["platform/common", "base"]}),
        json!({"environments": ["preview"], "add": ["base"]}),
    ] {
        script.send_as("ada", "POST admin/projects/store/layers", layers).await;
    }
}

/// Of three reads in a row, at least two are in one flush of the access record, which stores them as a bundle.
async fn read_with_linked_login(script: &mut Script<'_>) {
    let password = json!({"password": PASSWORD});
    script.send("POST sys/auth/contractors", json!({"type": "userpass"})).await;
    script.send("POST auth/contractors/users/robert", password.clone()).await;
    script
        .send("POST admin/people/link", json!({"name": "userpass/bob", "other": "contractors/robert"}))
        .await;
    let grant = json!({"kind": "person", "name": "userpass/bob", "access": {"prod": "read"}});
    script.send_as("ada", "POST admin/projects/store/access", grant).await;
    script.add_token("robert", "POST auth/contractors/login/robert", password).await;
    for name in ["platform/common", "store/base", "store/prod"] {
        script.send_as("robert", &format!("GET secrets/{name}"), Value::Null).await;
    }
}

async fn add_preview(script: &mut Script<'_>, issuer: &JwtIssuer) -> Value {
    let request = json!({"name": "jobs", "environment": "preview", "level": "previews", "provider": "github",
        "answers": {"repository": "org/shop", "vault_url": VAULT_URL}});
    let created =
        text(&script.send_as("ada", "POST admin/projects/store/logins", request).await["created"][0]);
    let jwt = issuer.sign(json!({"aud": VAULT_URL, "sub": "job", "repository": "org/shop",
        "event_name": "pull_request", "ref": "refs/pull/12/merge", "head_ref": "fix"}));
    let login = json!({"role": created.split_once('/').unwrap().1, "jwt": jwt});
    script.add_token("job", "POST auth/github/login", login.clone()).await;
    let preview = json!({"environment": "preview", "name": "pr-12"});
    script.send_as("job", "POST admin/projects/store/previews", preview).await;
    script.send_as("job", "POST secret/data/store/preview/pr-12", json!({"data": {"URL": "its own"}})).await;
    login
}

async fn confirm_change(script: &Script<'_>) {
    script.send("POST secret/data/depot/live", json!({"data": {"KEY": "edited"}})).await;
    let mut request = json!({"name": "userpass/bob", "keys": ["KEY"]});
    let mut preview = script.send_as("admin", "POST admin/people/confirm", request.clone()).await;
    request["confirm"] = preview["plan"].take();
    script.send("POST admin/people/confirm", request).await;
}

async fn add_rights(script: &mut Script<'_>, issuer: &JwtIssuer) {
    let rule = json!({"action": "read", "path": "/sys/review"});
    script.send("POST roles", json!({"name": "reviewer", "path_permissions": [rule]})).await;
    // The second token takes the row of the first, of which only the fingerprint stays.
    add_reviewer(script, "former reviewer").await;
    script.send("DELETE tokens/reviewer", Value::Null).await;
    add_reviewer(script, "reviewer").await;

    let roles = Vec::from_iter((0..MANY_ROLES).map(|number| format!("r{number}")));
    for name in &roles {
        script.send("POST roles", json!({"name": name})).await;
    }
    script.send("POST identity/group", json!({"name": "wide", "roles": roles})).await;
    script.probe("GET identity/group/name/wide", Value::Null);

    script.send("POST sys/auth/sso", json!({"type": "jwt"})).await;
    let config =
        json!({"jwt_validation_pubkeys": [issuer.public_key_pem()], "trust_unverified_emails": true});
    script.send("POST auth/sso/config", config).await;
    script.probe("GET auth/sso/config", Value::Null);
}

async fn add_reviewer(script: &mut Script<'_>, name: &str) {
    let issued =
        script.send_as("admin", "POST tokens", json!({"name": "reviewer", "role": "reviewer"})).await;
    script.tokens.insert(name.to_owned(), text(&issued["token"]));
}
