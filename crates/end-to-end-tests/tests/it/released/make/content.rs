//! Secrets, roles and tokens of every kind that a vault stores.

use std::collections::BTreeMap;

use reqwest::Method;
use serde_json::{Value, json};

use crate::callers::{issue_token, revoke_token};
use crate::vault::{ADMIN, Vault};

/// The maximum duration, which keeps fixture data from expiring.
pub(super) const TEN_YEARS_SECS: u64 = 315_576_000;

/// Populates an empty vault and returns its tokens by name.
pub(super) async fn fill(vault: &Vault) -> BTreeMap<String, String> {
    add_secrets(vault).await;
    add_changed_secrets(vault).await;
    add_targets(vault).await;
    super::history::fill(vault).await;
    add_roles(vault).await;
    add_tokens(vault).await
}

async fn create(vault: &Vault, body: Value) {
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
}

async fn change(vault: &Vault, name: &str, body: Value) {
    vault.expect(Method::PUT, &format!("/v1/secrets/{name}"), body, 200).await;
}

async fn rotate(vault: &Vault, name: &str) {
    vault.expect(Method::POST, &format!("/v1/secrets/{name}/rotate"), Value::Null, 200).await;
}

async fn add_secrets(vault: &Vault) {
    let text = "line one\n\"two\" \\ drei – 四 \u{1}";
    create(vault, json!({"name": "shop/api-key", "kind": "manual", "value": text, "description": text.trim_end_matches('\u{1}')
        .replace('\n', " ")}))
    .await;
    create(vault, json!({"name": "shop/empty", "kind": "manual", "value": ""})).await;
    let large: String = ('!'..='~').cycle().take(6_000).collect();
    create(vault, json!({"name": "shop/large", "kind": "manual", "value": large})).await;
    let longest = format!("{}/Aa0-_.{}", "n".repeat(120), "z".repeat(128));
    assert_eq!(longest.len(), 255);
    create(vault, json!({"name": longest, "kind": "manual", "username": "u", "password": "p"})).await;
}

async fn add_changed_secrets(vault: &Vault) {
    let mail = json!({"name": "shop/mail", "kind": "manual", "username": "postmaster@shop.example", "password": "first",
        "grace_period_secs": TEN_YEARS_SECS});
    create(vault, mail).await;
    change(vault, "shop/mail", json!({"password": "second"})).await;
    create(
        vault,
        json!({"name": "team/edited", "kind": "manual", "value": "1", "grace_period_secs": TEN_YEARS_SECS}),
    )
    .await;
    for value in ["2", "3", "4"] {
        change(vault, "team/edited", json!({"value": value})).await;
    }
    create(vault, json!({"name": "team/without-grace", "kind": "manual", "value": "1"})).await;
    change(vault, "team/without-grace", json!({"value": "2", "description": "of two"})).await;
    let generator = json!({"length": 24, "alphabet": "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789#+!"});
    for (name, extra) in [
        ("team/generated", json!({"generator": generator})),
        ("team/robot", json!({"username": "robot"})),
        ("team/given", json!({"value": "given"})),
    ] {
        let mut body = json!({"name": name, "kind": "automatic", "rotation_interval_secs": TEN_YEARS_SECS,
            "grace_period_secs": TEN_YEARS_SECS});
        body.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        create(vault, body).await;
        rotate(vault, name).await;
    }
    for name in ["team/deleted", "team/created-again"] {
        create(vault, json!({"name": name, "kind": "manual", "value": "of the first"})).await;
        vault.expect(Method::DELETE, &format!("/v1/secrets/{name}"), Value::Null, 204).await;
    }
    create(vault, json!({"name": "team/created-again", "kind": "manual", "value": "of the second"})).await;
}

/// These secrets never rotate, so their hosts are never contacted.
async fn add_targets(vault: &Vault) {
    create(vault, json!({"name": "db/login", "kind": "manual", "username": "rotator", "password": "r"}))
        .await;
    for (name, target) in [
        (
            "db/one",
            json!({"type": "postgres", "hosts": ["127.0.0.1:1"], "role": "one", "sslmode": "disable"}),
        ),
        (
            "db/two",
            json!({"type": "postgres", "hosts": ["127.0.0.1:1", "[::1]:1"], "database": "shop",
            "strategy": "alternating", "roles": ["two_a", "two_b"], "login_secret": "db/login"}),
        ),
        (
            "db/replicated",
            json!({"type": "pg_replica", "hosts": ["127.0.0.1:1"], "login_secret": "db/login"}),
        ),
    ] {
        let username = if name == "db/two" { "two_a" } else { "one" };
        create(
            vault,
            json!({"name": name, "kind": "automatic", "username": username, "password": "p",
                "rotation_interval_secs": TEN_YEARS_SECS, "target": target}),
        )
        .await;
    }
}

async fn add_roles(vault: &Vault) {
    let rule = |action: &str, path: &str| json!({"action": action, "path": path});
    for (name, permissions) in [
        ("deploy", json!([rule("create", "shop/*"), rule("update", "shop/*"), rule("read", "shop/api-key")])),
        ("reader", json!([rule("read", "*")])),
        ("rotator", json!([rule("rotate", "team/*")])),
        ("cleaner", json!([rule("delete", "team/none"), rule("delete", "shop/*")])),
        ("team", json!([rule("*", "team/*")])),
        ("nothing", json!([])),
        ("gone", json!([])),
    ] {
        let body = json!({"name": name, "description": format!("Role {name}"), "permissions": permissions});
        vault.expect(Method::POST, "/v1/roles", body, 201).await;
    }
    vault.expect(Method::POST, "/v1/roles", json!({"name": "owner", "is_admin": true}), 201).await;
    let permissions = json!({"permissions": [rule("rotate", "team/*"), rule("rotate", "db/one")]});
    vault.expect(Method::PUT, "/v1/roles/rotator/permissions", permissions, 200).await;
    vault.expect(Method::DELETE, "/v1/roles/gone", Value::Null, 204).await;
}

async fn add_tokens(vault: &Vault) -> BTreeMap<String, String> {
    let mut tokens = BTreeMap::from([
        ("admin".to_owned(), ADMIN.to_owned()),
        ("unknown".to_owned(), "hvt_a-token-that-never-was".to_owned()),
    ]);
    for (name, role, extra) in [
        ("deploy", "deploy", json!({})),
        ("reader", "reader", json!({})),
        ("rotator", "rotator", json!({})),
        ("cleaner", "cleaner", json!({})),
        ("team", "team", json!({})),
        ("nothing", "nothing", json!({})),
        ("owner", "owner", json!({})),
        ("bound", "team", json!({"allowed_ips": ["10.7.0.0/16", "2001:db8::/32"]})),
        ("expiring", "reader", json!({"expires_in_secs": TEN_YEARS_SECS})),
        ("expired", "reader", json!({"expires_in_secs": 1})),
        ("revoked", "reader", json!({})),
        ("issued-again", "reader", json!({})),
    ] {
        let mut body = json!({"name": name, "role": role});
        body.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        tokens.insert(name.to_owned(), issue_token(vault, body).await);
    }
    revoke_token(vault, "revoked").await;
    revoke_token(vault, "issued-again").await;
    let again = issue_token(vault, json!({"name": "issued-again", "role": "team"})).await;
    let first = tokens.insert("issued-again".to_owned(), again).unwrap();
    tokens.insert("issued-before".to_owned(), first);
    tokens
}
