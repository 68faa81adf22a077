//! Token expiry, revocation and address restrictions, role changes, and the bootstrap token.

use std::time::{Duration, SystemTime};

use hyperion_vault_api::time::parse_rfc3339;
use reqwest::Method;
use serde_json::{Value, json};

use crate::callers::{
    behind_proxy, create_role, from_address, issue_token, revoke_token, token_with_permissions,
};
use crate::vault::{ADMIN, Vault, expect};

#[expect(clippy::disallowed_methods, reason = "compared with the clock of another process")]
fn now_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    u64::try_from(since_epoch.as_millis()).unwrap()
}

async fn list_with(vault: &Vault, token: &str, status: u16) -> Value {
    expect(vault.request(Method::GET, "/v1/secrets").bearer_auth(token), status).await
}

async fn token_info(vault: &Vault, name: &str) -> Value {
    let tokens = vault.expect(Method::GET, "/v1/tokens", Value::Null, 200).await;
    tokens.as_array().unwrap().iter().find(|token| token["name"] == name).unwrap().clone()
}

#[tokio::test]
async fn token_expires_on_time() {
    let vault = Vault::start(&[]);
    let body = json!({"name": "brief", "role": "admin", "expires_in_secs": 2});
    let token = issue_token(&vault, body).await;
    let info = token_info(&vault, "brief").await;
    let time_ms = |field: &str| parse_rfc3339(info[field].as_str().unwrap()).unwrap().as_unix_ms();
    let expires_ms = time_ms("expires_at");
    // The TTL starts when the request arrives, slightly before `created_at`.
    assert!((1_000..=2_000).contains(&(expires_ms - time_ms("created_at"))));
    let (mut before, mut after) = (0, 0);
    while after < 5 {
        let sent_ms = now_ms();
        let request = vault.request(Method::GET, "/v1/roles").bearer_auth(&token);
        match request.send().await.unwrap().status().as_u16() {
            200 => {
                assert!(sent_ms < expires_ms, "token was accepted after expiry");
                before += 1;
            }
            401 => {
                assert!(now_ms() >= expires_ms, "token was rejected before expiry");
                after += 1;
            }
            other => panic!("{other}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(before > 10, "{before}");
}

#[tokio::test]
async fn enforces_token_address_restrictions() {
    let vault = Vault::start(&behind_proxy(&[]));
    let body = json!({"name": "tied", "role": "admin", "allowed_ips": ["192.0.2.1", "2001:db8::/32"]});
    let token = issue_token(&vault, body).await;
    for (address, status) in [
        ("192.0.2.1", 200),
        ("::ffff:192.0.2.1", 200),
        ("2001:db8:7::1", 200),
        ("192.0.2.2", 401),
        ("10.0.0.1", 401),
        ("2001:db9::1", 401),
    ] {
        let request = vault.request(Method::GET, "/v1/roles").bearer_auth(&token);
        expect(from_address(request, address), status).await;
    }
    list_with(&vault, &token, 401).await;
    assert_eq!(token_info(&vault, "tied").await["allowed_ips"], json!(["192.0.2.1", "2001:db8::/32"]));
    for refused in [json!([]), json!(["nowhere"]), json!(["10.0.0.0/33"]), json!(["10.0.0.1,10.0.0.2"])] {
        let body = json!({"name": "other", "role": "admin", "allowed_ips": refused});
        vault.expect(Method::POST, "/v1/tokens", body, 400).await;
    }
}

#[tokio::test]
async fn revocation_is_immediate_and_frees_name() {
    let vault = Vault::start(&[]);
    for round in 0..10 {
        let token = issue_token(&vault, json!({"name": "again", "role": "admin"})).await;
        list_with(&vault, &token, 200).await;
        vault.expect(Method::POST, "/v1/tokens", json!({"name": "again", "role": "admin"}), 409).await;
        revoke_token(&vault, "again").await;
        list_with(&vault, &token, 401).await;
        assert!(token_info(&vault, "again").await["revoked_at"].is_string(), "round {round}");
        vault.expect(Method::DELETE, "/v1/tokens/again", Value::Null, 404).await;
    }
}

#[tokio::test]
async fn parses_authorization_header() {
    let vault = Vault::start(&[]);
    for (header, status) in [
        (format!("Bearer {ADMIN}"), 200),
        (format!("bearer {ADMIN}"), 200),
        (format!("BEARER  {ADMIN}"), 200),
        (ADMIN.to_owned(), 401),
        (format!("Basic {ADMIN}"), 401),
        (format!("Bearer {ADMIN} {ADMIN}"), 401),
        (format!("Bearer {}", ADMIN.to_uppercase()), 401),
        (format!("Bearer {}", &ADMIN[..ADMIN.len() - 1]), 401),
        ("Bearer ".to_owned(), 401),
    ] {
        let request = vault.request(Method::GET, "/v1/secrets").header("authorization", &header);
        expect(request, status).await;
    }
    let twice = vault.admin(Method::GET, "/v1/secrets").header("authorization", format!("Bearer {ADMIN}"));
    expect(twice, 200).await;
    expect(vault.admin(Method::GET, "/v1/secrets").header("authorization", "Bearer other"), 401).await;
}

#[tokio::test]
async fn role_in_use_can_be_updated_but_not_deleted() {
    let vault = Vault::start(&[]);
    let token = token_with_permissions(&vault, "ops", &[("create", "app/*")]).await;
    let create = |name: &str| {
        let body = json!({"name": name, "kind": "manual", "value": "v"});
        vault.request(Method::POST, "/v1/secrets").bearer_auth(&token).json(&body)
    };
    expect(create("app/one"), 201).await;
    vault.expect(Method::DELETE, "/v1/roles/ops", Value::Null, 409).await;
    let permissions = json!({"permissions": [{"action": "create", "path": "db/*"}]});
    vault.expect(Method::PUT, "/v1/roles/ops/permissions", permissions, 200).await;
    expect(create("app/two"), 403).await;
    expect(create("db/one"), 201).await;

    revoke_token(&vault, "ops").await;
    vault.expect(Method::DELETE, "/v1/roles/ops", Value::Null, 204).await;
    vault.expect(Method::GET, "/v1/roles/ops", Value::Null, 404).await;
    vault.expect(Method::POST, "/v1/tokens", json!({"name": "t", "role": "ops"}), 400).await;
    // Recreating the role does not revive its old token.
    create_role(&vault, "ops", &[("*", "*")]).await;
    expect(create("app/two"), 401).await;
}

#[tokio::test]
async fn admin_role_is_built_in_and_immutable() {
    let vault = Vault::start(&[]);
    let admin = vault.expect(Method::GET, "/v1/roles/admin", Value::Null, 200).await;
    assert_eq!(admin["is_admin"], true);
    vault.expect(Method::DELETE, "/v1/roles/admin", Value::Null, 409).await;
    vault.expect(Method::PUT, "/v1/roles/admin/permissions", json!({"permissions": []}), 409).await;
    vault.expect(Method::POST, "/v1/roles", json!({"name": "admin", "is_admin": true}), 409).await;
}

#[tokio::test]
async fn revoked_bootstrap_token_stays_revoked() {
    let mut vault = Vault::start(&[]);
    let own = issue_token(&vault, json!({"name": "own", "role": "admin"})).await;
    revoke_token(&vault, "bootstrap-admin").await;
    list_with(&vault, ADMIN, 401).await;
    vault.terminate();
    vault.resume();
    list_with(&vault, ADMIN, 401).await;
    list_with(&vault, &own, 200).await;
}

#[tokio::test]
async fn bootstraps_only_without_valid_admin_token() {
    let mut vault = Vault::start(&[]);
    let second = "hvt_the-second-bootstrap-token-of-all";
    let restart_with = |vault: &mut Vault, token: &str| {
        vault.terminate();
        vault.set("VAULT_BOOTSTRAP_TOKEN", token);
        vault.resume();
    };
    restart_with(&mut vault, second);
    list_with(&vault, second, 401).await;
    list_with(&vault, ADMIN, 200).await;
    vault.wait_for_log("VAULT_BOOTSTRAP_TOKEN was ignored").await;

    // A valid non-admin token does not prevent bootstrapping.
    let reader = token_with_permissions(&vault, "reader", &[("read", "*")]).await;
    revoke_token(&vault, "bootstrap-admin").await;
    restart_with(&mut vault, second);
    list_with(&vault, second, 200).await;
    list_with(&vault, ADMIN, 401).await;
    list_with(&vault, &reader, 200).await;

    // Neither bootstrap token can be reused.
    expect(vault.request(Method::DELETE, "/v1/tokens/bootstrap-admin").bearer_auth(second), 204).await;
    for token in [second, ADMIN] {
        restart_with(&mut vault, token);
        list_with(&vault, token, 401).await;
    }
    vault.wait_for_log("no admin token remains").await;
}
