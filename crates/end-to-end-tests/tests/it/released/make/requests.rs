//! Records a node with what came with feature level 18: access requests and their waiting notifications, the settings
//! of a project, the groups of linked logins, wrapping limits and an audit export.

use std::fs;
use std::path::Path;
use std::process::Command;

use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::{Value, json};

use super::script::{self, Script};
use super::team::{VAULT_URL, text};
use super::{manifest, time_in};
use crate::backup::backup;
use crate::jwt_issuer::JwtIssuer;
use crate::released::fixed_address::Relay;
use crate::released::requests::{BACKUP, EXPORT, RECEIVER_ADDRESS, assert_continues, assert_restores};
use crate::released::stored::{pack, ready};
use crate::released::team::PASSWORD;
use crate::terminal::expect_code;
use crate::vault::{ADMIN, Vault};

const PEOPLE: [&str; 4] = ["ada", "bob", "cleo", "dan"];
const READS_HANDBOOK: &str = r#"path "secret/data/handbook" { capabilities = ["read"] }"#;
const WRAPS_HANDBOOK: &str = r#"path "secret/data/handbook" {
  capabilities = ["read"]
  min_wrapping_ttl = "1m"
  max_wrapping_ttl = "10m"
}"#;

pub(super) async fn record(release: &Path) {
    let mut manifest = manifest(&[]);
    manifest.tokens.insert("admin".to_owned(), ADMIN.to_owned());
    let issuer = JwtIssuer::generate();
    let receiver = Receiver::start();
    receiver.respond_with(503);
    let relay = Relay::start(RECEIVER_ADDRESS, &receiver.url());
    let mut vault = manifest.vault(&[]);

    // Dan's last single sign-on is so long ago that his group has lapsed.
    start_at(&mut vault, "-8d").await;
    let mut script = Script { vault: &vault, tokens: &mut manifest.tokens, probes: Vec::new() };
    add_logins(&script, &issuer).await;
    link(&mut script, &issuer, "dan").await;
    assert_eq!(vault.terminate().code(), Some(0));

    start_at(&mut vault, "+0").await;
    let mut script = Script { vault: &vault, tokens: &mut manifest.tokens, probes: Vec::new() };
    link(&mut script, &issuer, "cleo").await;
    add_groups(&mut script).await;
    add_project(&mut script).await;
    add_requests(&mut script).await;
    add_limits(&mut script, &issuer).await;
    until("the first attempt", async || receiver.requests().pop()).await;
    let probes = script.probes;
    manifest.exchanges = script::record(&manifest.client(&vault), &probes).await;
    for exchange in manifest.exchanges.iter_mut().filter(|it| it.path == "/v1/admin/notifications") {
        *exchange = exchange.clone().keep("/0", &["name", "access", "admin_logins", "vault_url"]);
    }
    fs::write(release.join(EXPORT), export(&vault)).unwrap();
    fs::write(release.join(BACKUP), backup(&vault).await).unwrap();
    assert_eq!(vault.terminate().code(), Some(0));
    pack(release, "requests", &vault);
    manifest.clock = Some(time_in("1 second"));
    manifest.write(release, "requests");
    drop(relay);

    assert_continues(release, &manifest).await;
    assert_restores(release, manifest).await;
}

async fn start_at(vault: &mut Vault, offset: &str) {
    for (name, value) in faketime::environment(offset).unwrap() {
        vault.set(name, &value);
    }
    vault.resume();
    ready(vault).await;
}

async fn add_logins(script: &Script<'_>, issuer: &JwtIssuer) {
    script.send("POST sys/auth/userpass", json!({"type": "userpass"})).await;
    for name in PEOPLE {
        script.send(&format!("POST auth/userpass/users/{name}"), json!({"password": PASSWORD})).await;
    }
    script.send("POST sys/auth/sso", json!({"type": "jwt"})).await;
    let config = json!({"jwt_validation_pubkeys": [issuer.public_key_pem()], "jwt_supported_algs": "EdDSA"});
    script.send("POST auth/sso/config", config).await;
    let role = json!({"role_type": "jwt", "user_claim": "sub", "groups_claim": "groups",
        "bound_audiences": ["vault"], "refuse_merge_requests": true});
    script.send("POST auth/sso/role/staff", role).await;
    script.send("POST secret/data/handbook", json!({"data": {"KEY": "for staff"}})).await;
    script.send("PUT sys/policies/acl/staff", json!({"policy": READS_HANDBOOK})).await;
    let group = json!({"name": "staff", "type": "external", "policies": ["staff"]});
    let group = script.send("POST identity/group", group).await;
    add_alias(script, "group", "staff", &group["id"]).await;
}

async fn add_alias(script: &Script<'_>, kind: &str, name: &str, id: &Value) {
    let mount = script.send("GET sys/auth/sso", Value::Null).await;
    let alias = json!({"name": name, "mount_accessor": mount["accessor"], "canonical_id": id});
    script.send(&format!("POST identity/{kind}-alias"), alias).await;
}

/// Keeps the token as `name`, and returns the ID of the entity.
async fn log_in(script: &mut Script<'_>, name: &str) -> Value {
    let line = format!("POST auth/userpass/login/{name}");
    let mut auth = script.send_as("admin", &line, json!({"password": PASSWORD})).await["auth"].take();
    script.tokens.insert(name.to_owned(), text(&auth["client_token"]));
    auth["entity_id"].take()
}

/// Gives the user a second login, whose issuer reports the group `staff`.
async fn link(script: &mut Script<'_>, issuer: &JwtIssuer, name: &str) {
    let entity = log_in(script, name).await;
    add_alias(script, "entity", name, &entity).await;
    let jwt = issuer.sign(json!({"sub": name, "aud": "vault", "groups": ["staff"]}));
    script.send("POST auth/sso/login", json!({"role": "staff", "jwt": jwt})).await;
}

async fn add_groups(script: &mut Script<'_>) {
    let ada = log_in(script, "ada").await;
    let bob = log_in(script, "bob").await;
    let cleo = log_in(script, "cleo").await;
    let dan = log_in(script, "dan").await;
    for (name, members) in
        [("leads", json!([ada, cleo])), ("support", json!([bob, dan])), ("on-call", json!([dan]))]
    {
        script.send("POST identity/group", json!({"name": name, "member_entity_ids": members})).await;
    }
    script.probe("GET identity/group/name/staff", Value::Null);
}

async fn add_project(script: &mut Script<'_>) {
    let environments =
        ["dev", "prod"].map(|name| json!({"name": name, "variables": json!({"KEY": name}).to_string()}));
    script.send("PUT admin/projects/desk", json!({"environments": environments})).await;
    script.send("PATCH admin/projects/desk", json!({"add_people": ["userpass/ada"]})).await;
    let destination = json!({"url": format!("http://{RECEIVER_ADDRESS}/hook"), "access": "chosen",
        "admin_logins": true, "vault_url": VAULT_URL});
    script.send("PUT admin/notifications/desk", destination).await;
    let for_prod = json!({"environment": "prod", "enabled": true, "requesters": "support", "approvers": "leads",
        "approvals": 2, "on_call": "on-call", "max_duration_secs": 14_400});
    for (path, body) in [
        ("settings", json!({"expand": true, "mask": true})),
        ("request-rules", json!({"environment": "dev", "enabled": true, "requesters": "support"})),
        ("destinations", json!({"name": "desk", "is_chosen": true})),
        ("request-rules", for_prod),
    ] {
        script.send_as("ada", &format!("POST admin/projects/desk/{path}"), body).await;
    }
    for path in
        ["projects/desk", "projects/desk/request-rules", "projects/desk/destinations", "notifications"]
    {
        script.probe(&format!("GET admin/{path}"), Value::Null);
    }
}

/// One request is denied, one is granted and used, one has the first of two approvals, and one is an emergency.
async fn add_requests(script: &mut Script<'_>) {
    for (name, environment, level, decision) in [
        ("bob", "dev", "write", Some("deny")),
        ("bob", "dev", "read", Some("approve")),
        ("bob", "prod", "read", Some("approve")),
        ("dan", "prod", "read", None),
    ] {
        let request = json!({"environment": environment, "level": level, "reason": "INC-7"});
        let id = text(&script.send_as(name, "POST admin/projects/desk/access-requests", request).await["id"]);
        if let Some(decision) = decision {
            let line = format!("POST admin/access-requests/{id}/{decision}");
            script.send_as("ada", &line, json!({"reason": "as discussed"})).await;
        }
    }
    script.send_as("bob", "GET secrets/desk/dev", Value::Null).await;
    for path in [
        "access-requests?project=desk&all=true",
        "access-evidence?project=desk",
        "projects/desk/temporary-access",
    ] {
        script.probe_as("ada", &format!("GET admin/{path}"), Value::Null);
    }
}

async fn add_limits(script: &mut Script<'_>, issuer: &JwtIssuer) {
    script.send("PUT sys/policies/acl/courier", json!({"policy": WRAPS_HANDBOOK})).await;
    let issued =
        script.send_as("admin", "POST tokens", json!({"name": "courier", "policies": ["courier"]})).await;
    script.tokens.insert("courier".to_owned(), text(&issued["token"]));
    script.probe("GET sys/policies/acl/courier", Value::Null);
    script.probe("GET auth/sso/role/staff", Value::Null);
    let jwt = issuer.sign(json!({"sub": "job", "aud": "vault", "groups": [], "project_path": "org/desk",
        "pipeline_source": "merge_request_event"}));
    script.probe("POST auth/sso/login", json!({"role": "staff", "jwt": jwt}));
}

/// The release's own CLI writes the export.
fn export(vault: &Vault) -> Vec<u8> {
    let mut command = Command::new(&vault.program);
    command.args(["audit", "export", "--since", "30d"]).env_clear().env("HOME", vault.home());
    command.env("VAULT_ADDR", format!("http://{}", vault.address())).env("VAULT_TOKEN", ADMIN);
    let output = command.output().unwrap();
    expect_code(&output, 0, "");
    output.stdout
}
