//! Records a node with a project that Ada owns and Alan has used, and with notifications that are still waiting.

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::wait::until;
use serde_json::{Value, json};

use super::script::{self, Script};
use super::{depot, manifest, time_in};
use crate::backup::backup;
use crate::engines::{aws, identity_tokens, wait_until};
use crate::jwt_issuer::JwtIssuer;
use crate::released::stored::{pack, ready};
use crate::released::team::{
    BACKUP, IAM_ADDRESS, PASSWORD, PEOPLE, READ_SECRET, RECEIVER_ADDRESS, Services, Team, archive_segment,
    assert_continues, assert_restores, prepare, search,
};
use crate::vault::ADMIN;

pub(super) const VAULT_URL: &str = "https://vault.example.com";

pub(super) async fn record(release: &Path) {
    let mut manifest = manifest(&[
        ("VAULT_ROTATION_ENABLED", "true"),
        ("VAULT_AUDIT_ARCHIVE", "true"),
        ("VAULT_AUDIT_SEGMENTS_MAX", "1"),
    ]);
    manifest.tokens.insert("admin".to_owned(), ADMIN.to_owned());
    let services = Services::start();
    let mut vault = prepare(&manifest);
    vault.resume();
    ready(&vault).await;
    let mut script = Script { vault: &vault, tokens: &mut manifest.tokens, probes: Vec::new() };
    manifest.team = Some(fill(&mut script, &services).await);
    let probes = script.probes;
    manifest.exchanges = script::record(&manifest.client(&vault), &probes).await;
    for exchange in &mut manifest.exchanges {
        assert_eq!(exchange.status, 200, "{}", exchange.path);
        if exchange.path == "/v1/admin/problems" {
            *exchange = exchange.clone().keep("", &["silences"]);
        }
    }
    fs::write(release.join(BACKUP), backup(&vault).await).unwrap();
    assert_eq!(vault.terminate().code(), Some(0));
    pack(release, "team", &vault);
    manifest.clock = Some(time_in("1 second"));
    manifest.write(release, "team");
    // Release the addresses.
    drop(services);

    assert_continues(release, &manifest).await;
    assert_restores(release, manifest).await;
}

async fn fill(script: &mut Script<'_>, services: &Services) -> Team {
    let mut team = Team { has_secret_ids: true, ..Team::default() };
    let issuer = JwtIssuer::generate();
    depot::acknowledge_gap(script).await;
    add_people(script).await;
    add_project(script, &mut team).await;
    add_ci_login(script, &issuer).await;
    team.preview_login = Some(depot::fill(script, &issuer).await);
    read_and_replace(script).await;
    issue_identity_tokens(script, &mut team).await;
    lease_from_aws(script, services, &mut team).await;
    wait_until("Alan's audit records have left the node's log", async || {
        archive_segment(script.vault).await;
        search(script.vault, "person=alan").await.is_empty()
    })
    .await;
    add_monitoring(script).await;
    queue_notifications(script, services, &mut team).await;
    team
}

async fn add_people(script: &mut Script<'_>) {
    let policy = r#"path "aws/creds/*" { capabilities = ["read"] }
        path "identity/oidc/token/*" { capabilities = ["read"] }"#;
    script.send("PUT sys/policies/acl/staff", json!({"policy": policy})).await;
    script.send("POST sys/auth/userpass", json!({"type": "userpass"})).await;
    for name in PEOPLE {
        let user = json!({"password": PASSWORD, "token_policies": "staff"});
        script.send(&format!("POST auth/userpass/users/{name}"), user).await;
        script
            .add_token(name, &format!("POST auth/userpass/login/{name}"), json!({"password": PASSWORD}))
            .await;
    }
}

async fn add_project(script: &mut Script<'_>, team: &mut Team) {
    script
        .send("PUT admin/projects/shop", json!({"environments": [{"name": "dev"}, {"name": "prod"}]}))
        .await;
    script.send("PATCH admin/projects/shop", json!({"add_people": ["ada"], "owners_may_invite": true})).await;
    let grant = json!({"kind": "person", "name": "alan", "access": {"dev": "write", "prod": "read"}});
    script.send_as("ada", "POST admin/projects/shop/access", grant).await;
    let token = json!({"name": "deploy", "environment": "dev", "level": "read"});
    let token = script.send_as("ada", "POST admin/projects/shop/tokens", token).await;
    script.tokens.insert("deploy".to_owned(), text(&token["token"]));
    let invitation = json!({"name": "cleo", "access": {"dev": "read"}});
    let invitation = script.send_as("ada", "POST admin/projects/shop/invitations", invitation).await;
    team.invitation_code = text(&invitation["code"]);
    for token in ["admin", "ada"] {
        script.probe_as(token, "GET admin/projects", Value::Null);
    }
    script.probe_as("ada", "GET admin/projects/shop/access", Value::Null);
}

async fn add_ci_login(script: &mut Script<'_>, issuer: &JwtIssuer) {
    script.send("POST sys/auth/github", json!({"type": "jwt"})).await;
    let config = json!({"jwt_validation_pubkeys": [issuer.public_key_pem()], "jwt_supported_algs": "EdDSA"});
    script.send("POST auth/github/config", config).await;
    let login = json!({"name": "ci", "environment": "dev", "level": "read", "provider": "github",
        "answers": {"repository": "org/shop", "vault_url": VAULT_URL}});
    script.send_as("ada", "POST admin/projects/shop/logins", login).await;
    let roles = script.send("LIST auth/github/role", Value::Null).await;
    let jwt = issuer.github_token("https://issuer.example.com", VAULT_URL);
    let login = json!({"role": roles["keys"][0], "jwt": jwt});
    script.add_token("ci", "POST auth/github/login", login.clone()).await;
    script.probe("POST auth/github/login", login);
    script.probe_as("ci", "GET secrets/shop/dev", Value::Null);
}

/// Alan reads two values, and then one of them is replaced.
async fn read_and_replace(script: &mut Script<'_>) {
    let write = format!("POST secret/data/{READ_SECRET}");
    script.send(&write, json!({"data": {"KEPT": "known", "REPLACED": "also known"}})).await;
    script.send_as("alan", &format!("GET secrets/{READ_SECRET}"), Value::Null).await;
    script.send(&write, json!({"data": {"KEPT": "known", "REPLACED": "new"}})).await;
    script.send(&format!("PUT secrets/{READ_SECRET}"), json!({"expires": {"KEPT": "2099-01-01"}})).await;
    script.probe(&format!("GET secret/metadata/{READ_SECRET}"), Value::Null);
    script.probe(&format!("GET versions/{READ_SECRET}?past=true&keys=true"), Value::Null);
}

async fn issue_identity_tokens(script: &mut Script<'_>, team: &mut Team) {
    script.send("POST identity/oidc/config", json!({"issuer": VAULT_URL})).await;
    identity_tokens::configure(script.vault, "shop").await;
    team.identity_tokens.push(identity_tokens::issue(script.vault, &script.tokens["alan"], "shop").await);
    script.send("POST identity/oidc/key/shop/rotate", json!({})).await;
    team.identity_tokens.push(identity_tokens::issue(script.vault, &script.tokens["alan"], "shop").await);
    for path in ["config", "key/shop", "role/shop", ".well-known/keys", ".well-known/openid-configuration"] {
        script.probe(&format!("GET identity/oidc/{path}"), Value::Null);
    }
}

async fn lease_from_aws(script: &mut Script<'_>, services: &Services, team: &mut Team) {
    let mut config = services.aws.config();
    for endpoint in ["iam_endpoint", "sts_endpoint"] {
        config[endpoint] = json!(format!("http://{IAM_ADDRESS}"));
    }
    aws::set_up(script.vault, "aws", config).await;
    script.send("POST aws/config/rotate-root", Value::Null).await;
    let user = script.send_as("alan", "GET aws/creds/user", Value::Null).await;
    let session = script.send_as("alan", "GET aws/creds/session", Value::Null).await;
    team.aws_lease = text(&user["lease_id"]);
    team.iam_users.clone_from(&services.aws.iam().users);
    for issued in [user, session] {
        script.probe("POST sys/leases/lookup?details=true", json!({"lease_id": issued["lease_id"]}));
    }
    for path in ["config/root", "roles/user", "roles/session"] {
        script.probe(&format!("GET aws/{path}"), Value::Null);
    }
}

async fn add_monitoring(script: &mut Script<'_>) {
    script.send("PUT sys/audit/copy", json!({"type": "file", "options": {"file_path": "stdout"}})).await;
    let silence = json!({"code": "backup_failing", "duration_secs": 86_400, "reason": "moving the volume"});
    script.send("POST admin/problems/silence", silence).await;
    script.probe("GET admin/problems", Value::Null);
}

async fn queue_notifications(script: &Script<'_>, services: &Services, team: &mut Team) {
    services.receiver.respond_with(503);
    let destination =
        json!({"url": format!("http://{RECEIVER_ADDRESS}/hook"), "changes": "/secret/watched/"});
    let added = script.send_as("admin", "PUT admin/notifications/hook", destination).await;
    team.webhook_key = text(&added["signing_key"]);
    script.send("POST secrets", json!({"name": "watched/first", "kind": "manual", "value": "1"})).await;
    let refused = until("the first attempt", async || services.receiver.requests().pop()).await;
    team.webhook_id.clone_from(&refused.headers["webhook-id"]);
    script.send("POST secrets", json!({"name": "watched/second", "kind": "manual", "value": "2"})).await;
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}
