//! Identity tokens in a real server: their fixed mount, the rules that reach it, and aliases in templates.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{audit_records, send, token_with};
use crate::backup::{backup, restore};
use crate::terminal::{command, expect_code, run, run_piped};
use crate::vault::{ADMIN, Vault, expect};

const TOKENS: &[(&str, &str)] = &[("identity/oidc/token/*", "read")];

/// Creates a key that rotates hourly, and a role whose tokens last for an hour. Both have this name.
pub(crate) async fn configure(vault: &Vault, name: &str) {
    let key = json!({"algorithm": "ES256", "rotation_period": "1h", "verification_ttl": "1h", "allowed_client_ids": name});
    send(vault, ADMIN, &format!("POST identity/oidc/key/{name}"), key, 204).await;
    let role = json!({"key": name, "ttl": "1h", "client_id": name});
    send(vault, ADMIN, &format!("POST identity/oidc/role/{name}"), role, 204).await;
}

/// Logs in through an auth method of its own at `name`. The token has an entity, and only these rules.
pub(crate) async fn log_in(vault: &Vault, name: &str, rules: &[(&str, &str)]) -> String {
    token_with(vault, name, rules).await;
    log_in_with(vault, name, json!({"token_policies": name})).await
}

async fn log_in_with(vault: &Vault, name: &str, mut role: Value) -> String {
    send(vault, ADMIN, &format!("POST sys/auth/{name}"), json!({"type": "approle"}), 204).await;
    role["role_id"] = json!(name);
    role["token_ttl"] = json!("100h");
    send(vault, ADMIN, &format!("POST auth/{name}/role/job"), role, 204).await;
    let secret = send(vault, ADMIN, &format!("POST auth/{name}/role/job/secret-id"), json!({}), 200).await;
    let login = vault.request(Method::POST, &format!("/v1/auth/{name}/login"));
    let login =
        expect(login.json(&json!({"role_id": name, "secret_id": secret["data"]["secret_id"]})), 200).await;
    login["auth"]["client_token"].as_str().unwrap().to_owned()
}

pub(crate) async fn issue(vault: &Vault, caller: &str, role: &str) -> String {
    let issued = send(vault, caller, &format!("GET identity/oidc/token/{role}"), Value::Null, 200).await;
    issued["data"]["token"].as_str().unwrap().to_owned()
}

pub(crate) async fn is_active(vault: &Vault, token: &str) -> bool {
    send(vault, ADMIN, "POST identity/oidc/introspect", json!({"token": token}), 200).await["active"] == true
}

pub(crate) async fn key_set(vault: &Vault) -> Value {
    expect(vault.request(Method::GET, "/v1/identity/oidc/.well-known/keys"), 200).await["keys"].take()
}

pub(crate) fn claims(token: &str) -> Value {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap()).unwrap()
}

async fn refusal(vault: &Vault, token: &str, line: &str, body: Value, status: u16) -> String {
    send(vault, token, line, body, status).await["errors"].to_string()
}

#[tokio::test]
async fn the_first_writes_create_one_mount_that_nobody_manages() {
    let vault = Vault::start(&[]);
    assert_eq!(key_set(&vault).await, json!([]));
    assert_eq!(send(&vault, ADMIN, "GET identity/oidc/config", Value::Null, 200).await["data"]["issuer"], "");
    send(&vault, ADMIN, "DELETE identity/oidc/role/a", Value::Null, 204).await;
    assert!(!backup(&vault).await.contains("engine"), "nothing was stored");
    join_all(["a", "b", "c", "d"].map(|name| configure(&vault, name))).await;
    assert_eq!(key_set(&vault).await.as_array().unwrap().len(), 8);

    let mounts = send(&vault, ADMIN, "GET sys/mounts", Value::Null, 200).await;
    assert_eq!(Vec::from_iter(mounts["data"].as_object().unwrap().keys()), ["secret/"]);
    for (line, body, cause) in [
        ("POST sys/mounts/tokens", json!({"type": "identity-tokens"}), "always at identity/oidc/"),
        ("POST sys/mounts/identity/oidc", json!({"type": "kv"}), "reserved"),
        ("POST sys/mounts/identity/oidc/tune", json!({"description": "a"}), "no mount"),
        ("POST sys/remount", json!({"from": "identity/oidc", "to": "tokens"}), "no matching mount"),
    ] {
        assert!(refusal(&vault, ADMIN, line, body, 400).await.contains(cause), "{line}");
    }
    send(&vault, ADMIN, "DELETE sys/mounts/identity/oidc", Value::Null, 204).await;
    assert_eq!(key_set(&vault).await.as_array().unwrap().len(), 8);
    let provider = refusal(&vault, ADMIN, "POST identity/oidc/client/app", json!({}), 404).await;
    assert!(provider.contains("not an OIDC provider"), "{provider}");
}

#[tokio::test]
async fn a_rule_must_name_the_mount() {
    const PREFLIGHT: &str = "GET sys/internal/ui/mounts/identity/oidc/token/app";
    let vault = Vault::start(&[]);
    configure(&vault, "app").await;
    for (name, path) in [("desk", "identity/*"), ("everything", "*")] {
        let token = log_in(&vault, name, &[(path, "create read update list")]).await;
        for line in ["GET identity/oidc/token/app", "POST identity/oidc/role/app", "LIST identity/oidc/key"] {
            let denial = refusal(&vault, &token, line, Value::Null, 403).await;
            assert!(denial.contains("a rule that starts with identity/oidc"), "{line}: {denial}");
        }
        send(&vault, &token, PREFLIGHT, Value::Null, 403).await;
    }
    send(&vault, &log_in(&vault, "agent", TOKENS).await, PREFLIGHT, Value::Null, 200).await;
    expect_code(
        &run(&vault, &["role", "create", "cloud", "--allow", "read:/identity/oidc/token/app"]),
        0,
        "",
    );
    let token = log_in_with(&vault, "deploy", json!({"token_roles": "cloud"})).await;
    assert!(is_active(&vault, &issue(&vault, &token, "app").await).await);
    send(&vault, &token, "GET identity/oidc/role/app", Value::Null, 403).await;
}

#[tokio::test]
async fn a_template_names_an_alias_by_path_or_accessor() {
    let vault = Vault::start(&[]);
    configure(&vault, "app").await;
    let caller = log_in(&vault, "ci", TOKENS).await;
    let methods = send(&vault, ADMIN, "GET sys/auth", Value::Null, 200).await;
    let template = r#"{"a": {{identity.entity.aliases.ci.metadata.role_name}},
        "b": {{identity.entity.aliases.ACCESSOR.metadata}}, "c": {{identity.entity.aliases.other.name}}}"#;
    let template = template.replace("ACCESSOR", methods["data"]["ci/"]["accessor"].as_str().unwrap());
    send(&vault, ADMIN, "POST identity/oidc/role/app", json!({"template": template}), 204).await;
    let issued = send(&vault, &caller, "GET identity/oidc/token/app", Value::Null, 200).await;
    assert!(issued["warnings"][0].as_str().unwrap().contains("no issuer is set"), "{issued}");
    let token = issued["data"]["token"].as_str().unwrap();
    let claims = claims(token);
    assert_eq!([&claims["a"], &claims["b"]["role_name"], &claims["c"]], ["job", "job", ""]);
    assert!(is_active(&vault, token).await);
    let recorded = std::fs::read_to_string(vault.audit_path()).unwrap() + &vault.log();
    assert!(!recorded.contains(token.rsplit('.').next().unwrap()));
}

#[tokio::test]
async fn a_restore_replaces_the_keys_of_another_cluster() {
    let vault = Vault::start(&[]);
    let copy = Vault::start(&[]);
    for each in [&vault, &copy] {
        send(each, ADMIN, "POST identity/oidc/config", json!({"issuer": "https://vault.example"}), 200).await;
        configure(each, "app").await;
    }
    assert_eq!(audit_records(&vault, "identity_tokens.config_write").await.len(), 1);
    let caller = log_in(&vault, "ci", TOKENS).await;
    let token = issue(&vault, &caller, "app").await;
    assert_eq!(restore(&copy, "?other_cluster=true", backup(&vault).await).await.status(), 204);
    assert_eq!(key_set(&copy).await, key_set(&vault).await);
    let caller = log_in(&copy, "later", TOKENS).await;
    assert!(is_active(&copy, &token).await && is_active(&copy, &issue(&copy, &caller, "app").await).await);
    let replaced =
        send(&copy, ADMIN, "LIST sys/deleted-mounts", Value::Null, 200).await["data"]["keys"][0].take();
    let recover = format!("POST sys/deleted-mounts/{}", replaced.as_str().unwrap());
    assert!(refusal(&copy, ADMIN, &recover, json!({"path": "moved"}), 400).await.contains("cannot be moved"));
}

#[tokio::test]
async fn the_generic_commands_follow_the_declarations() {
    let vault = Vault::start(&[]);
    let cli =
        |line: &str, code, words| expect_code(&run(&vault, &Vec::from_iter(line.split(' '))), code, words);
    cli("path-help identity-tokens", 0, "write /identity/oidc/key/NAME/rotate");
    cli("path-help /identity/oidc/role/app", 0, "template=TEXT");
    cli("write identity/oidc/key/app algorithm=EdDSA allowed_client_ids=*", 0, "wrote");
    cli("write /identity/oidc/role/app key=app", 0, "wrote");
    cli("write identity/oidc/introspect token=a.b.c", 1, "token=-");
    let mut read = command(&vault, &["read", "identity/oidc/token/app", "--field", "token"]);
    let token = read.env("VAULT_TOKEN", log_in(&vault, "ci", TOKENS).await).output().unwrap().stdout;
    let introspect = ["write", "identity/oidc/introspect", "token=-", "--field", "active"];
    expect_code(&run_piped(&vault, &introspect, String::from_utf8(token).unwrap()), 0, "true");
}
