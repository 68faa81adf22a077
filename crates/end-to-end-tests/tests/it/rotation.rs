//! Password rotation against a real PostgreSQL server.

mod accounts;
mod as_layer;
mod concurrent;
mod exposure;
mod failover;
mod login_secret;
mod mysql_target;
mod policies;

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::postgres_server::Server;
use crate::vault::{Vault, expect};

pub(crate) const SECRET: &str = "/v1/secrets/db/app";
pub(crate) const FIRST: &str = "the first password";
pub(crate) const PAUSE: &str = "HYPERION_VAULT_PAUSE_ROTATION_AT";

/// Starts PostgreSQL with the roles `app`, which can change its own password, and `rotator`, which has `CREATEROLE`.
pub(crate) fn server() -> Server {
    let server = Server::start();
    server.sql(&format!(
        "CREATE ROLE app LOGIN PASSWORD '{FIRST}';
         CREATE ROLE rotator LOGIN CREATEROLE PASSWORD 'of the rotator'"
    ));
    server
}

fn target(server: &Server) -> Value {
    json!({"type": "postgres", "hosts": [server.host()], "sslmode": "disable"})
}

pub(crate) fn secret(server: &Server, interval_secs: u64) -> Value {
    json!({"name": "db/app", "kind": "automatic", "username": "app", "password": FIRST, "grace_period_secs": 3600,
           "rotation_interval_secs": interval_secs, "target": target(server)})
}

/// Polls the metadata of `db/app` until `done` holds, for about 30 seconds at most.
async fn until(vault: &Vault, label: &str, done: impl Fn(&Value) -> bool) -> Value {
    for _ in 0..600 {
        let listed = vault.expect(Method::GET, "/v1/secrets?prefix=db/app", Value::Null, 200).await;
        if done(&listed[0]) {
            return listed[0].clone();
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("never: {label}");
}

async fn password(vault: &Vault) -> String {
    let read = vault.expect(Method::GET, SECRET, Value::Null, 200).await;
    read["password"].as_str().unwrap().to_owned()
}

/// A new cluster starts at the lowest feature level, and must raise it before reporting ready.
#[tokio::test]
async fn accepts_target_immediately_after_startup() {
    let (server, vault) = (server(), Vault::start(&[]));
    let ready =
        async || vault.request(Method::GET, "/readyz").send().await.is_ok_and(|it| it.status() == 200);
    while !ready().await {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 86_400), 201).await;
}

#[tokio::test]
async fn manual_rotation_returns_working_password() {
    let (server, vault) = (server(), Vault::start(&[]));
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 86_400), 201).await;
    assert!(server.can_log_in("app", FIRST));
    let rotated = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    let new = rotated["password"].as_str().unwrap();
    assert_eq!((&rotated["version"], &rotated["username"]), (&json!(2), &json!("app")));
    assert!(server.can_log_in("app", new) && !server.can_log_in("app", FIRST));
    assert_eq!(password(&vault).await, new);
    for (value, version) in [(FIRST, 1), (new, 2)] {
        let verified =
            vault.expect(Method::POST, &format!("{SECRET}/verify"), json!({"value": value}), 200).await;
        assert_eq!(verified, json!({"valid": true, "version": version}));
    }
    let metadata = until(&vault, "done", |secret| secret["rotation"]["state"] == "scheduled").await;
    assert_eq!(metadata["rotation"]["failures"], 0);
    assert!(metadata["rotation"]["last_attempt_at"].is_string());
    assert!(!server.log().contains(new) && !vault.log().contains(new));
}

#[tokio::test]
async fn rotates_repeatedly_on_schedule() {
    let (server, vault) = (server(), Vault::start(&[("VAULT_ROTATION_POLL_SECS", "1")]));
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 1), 201).await;
    let metadata = until(&vault, "three rotations", |secret| secret["version"].as_u64() >= Some(4)).await;
    assert_eq!(metadata["rotation"]["failures"], 0);
    vault.expect(Method::PUT, SECRET, json!({"rotation_interval_secs": 86_400}), 200).await;
    until(&vault, "idle", |secret| secret["rotation"]["state"] == "scheduled").await;
    assert!(server.can_log_in("app", &password(&vault).await));
}

/// A copy restored for a recovery drill must not rotate production database passwords.
#[tokio::test]
async fn disabled_rotation_leaves_database_unchanged() {
    let (server, mut vault) = (server(), Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]));
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 1), 201).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let listed = vault.expect(Method::GET, "/v1/secrets?prefix=db/app", Value::Null, 200).await;
    assert_eq!(listed[0]["version"], 1, "the overdue rotation must not run");
    assert!(server.can_log_in("app", FIRST));
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 409).await;
    assert!(refused["error"].as_str().unwrap().contains("VAULT_ROTATION_ENABLED"), "{refused}");
    assert_eq!(vault.terminate().code(), Some(0));
    vault.set("VAULT_ROTATION_ENABLED", "true");
    vault.resume();
    until(&vault, "rotated by itself again", |secret| secret["version"].as_u64() >= Some(2)).await;
}

#[tokio::test]
async fn reports_database_outage_and_recovers() {
    let (mut server, vault) = (server(), Vault::start(&[]));
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 86_400), 201).await;
    server.kill();
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(refused["error"].as_str().unwrap().contains("no host of the target can be reached"), "{refused}");
    let failing =
        until(&vault, "three failures", |secret| secret["rotation"]["failures"].as_u64() >= Some(3)).await;
    assert_eq!(failing["rotation"]["state"], "failing");
    assert_eq!(failing["rotation"]["last_error"], "no host of the target can be reached");
    assert_eq!((&failing["version"], password(&vault).await.as_str()), (&json!(1), FIRST));
    let metrics = vault.request(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    let counted = r#"hyperion_vault_rotation_failures_total{target="postgres",fault="unreachable"} "#;
    assert!(metrics.contains(counted), "{metrics}");
    server.restart();
    let done = until(&vault, "rotated", |secret| secret["version"] == 2).await;
    assert_eq!(
        (&done["rotation"]["state"], &done["rotation"]["last_error"]),
        (&json!("scheduled"), &Value::Null)
    );
    assert!(server.can_log_in("app", &password(&vault).await));
}

#[tokio::test]
async fn reports_missing_connect_privilege() {
    let (server, vault) = (server(), Vault::start(&[]));
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 86_400), 201).await;
    server.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC");
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(refused["error"].as_str().unwrap().contains("lacks CONNECT on the database"), "{refused}");
    assert_eq!(password(&vault).await, FIRST);
    server.sql("GRANT CONNECT ON DATABASE postgres TO app");
    until(&vault, "rotated", |secret| secret["version"] == 2).await;
    assert!(server.can_log_in("app", &password(&vault).await));
}

#[tokio::test]
async fn recovers_from_external_password_change() {
    let (server, vault) = (server(), Vault::start(&[]));
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 86_400), 201).await;
    server.sql("ALTER ROLE app PASSWORD 'by hand'");
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(refused["error"].as_str().unwrap().contains("rejected the login"), "{refused}");
    let body = json!({"password": "by hand"});
    vault.expect(Method::PUT, SECRET, body.clone(), 409).await;
    vault.expect(Method::PUT, &format!("{SECRET}?apply=maybe"), body.clone(), 400).await;
    vault.expect(Method::PUT, &format!("{SECRET}?apply=false"), body, 200).await;
    vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    assert!(server.can_log_in("app", &password(&vault).await));
}

#[tokio::test]
async fn alternating_roles_keep_previous_login_valid() {
    let (server, vault) = (server(), Vault::start(&[]));
    server.sql("CREATE ROLE app_b LOGIN");
    let rotator =
        json!({"name": "db/rotator", "kind": "manual", "username": "rotator", "password": "of the rotator"});
    vault.expect(Method::POST, "/v1/secrets", rotator, 201).await;
    let mut body = secret(&server, 86_400);
    body["target"]["strategy"] = json!("alternating");
    body["target"]["roles"] = json!(["app", "app_b"]);
    body["target"]["login_secret"] = json!("db/rotator");
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let mut before = ("app".to_owned(), FIRST.to_owned());
    for turn in ["app_b", "app", "app_b"] {
        let rotated = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
        assert_eq!(rotated["username"], turn);
        let now = (turn.to_owned(), rotated["password"].as_str().unwrap().to_owned());
        assert!(server.can_log_in(&now.0, &now.1) && server.can_log_in(&before.0, &before.1));
        before = now;
    }
}

/// Kills and restarts the server after each step of a rotation.
#[tokio::test]
async fn password_survives_crash_at_any_step() {
    let server = server();
    let mut vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/secrets", secret(&server, 86_400), 201).await;
    for (version, step) in [(2, "prepared"), (3, "begun"), (4, "applied"), (5, "promoted")] {
        vault.kill();
        vault.set(PAUSE, step);
        vault.resume();
        let pending =
            vault.admin(Method::POST, &format!("{SECRET}/rotate")).timeout(Duration::from_secs(2)).send();
        // The request times out unless the response was sent before the pause.
        let _ = pending.await;
        vault.wait_for_log(&format!("rotation paused: {step}")).await;
        vault.kill();
        vault.unset(PAUSE);
        vault.resume();
        let done = until(&vault, step, |secret| {
            secret["version"] == version && secret["rotation"]["state"] == "scheduled"
        });
        done.await;
        assert!(server.can_log_in("app", &password(&vault).await), "{step}");
    }
}

#[tokio::test]
async fn rejects_invalid_targets() {
    let vault = Vault::start(&[]);
    let target = json!({"type": "postgres", "hosts": ["db1:5432"]});
    let whole = json!({"name": "db/app", "kind": "automatic", "username": "app", "password": "p",
                       "rotation_interval_secs": 60, "target": target});
    for (field, value, reason) in [
        ("kind", json!("manual"), "rotation_interval_secs is for automatic secrets only"),
        ("password", Value::Null, "current username and password"),
        ("target", json!({"type": "oracle", "hosts": ["h"]}), "target.type must be one of"),
        ("target", json!({"type": "postgres", "hosts": []}), "target.hosts must name at least one"),
        (
            "target",
            json!({"type": "postgres", "hosts": ["h"], "strategy": "alternating", "roles": ["a", "b"]}),
            "username must be one of target.roles",
        ),
        ("generator", json!({"length": 8, "alphabet": "0123456789"}), "bits of entropy"),
    ] {
        let mut body = whole.clone();
        body[field] = value;
        let refused = vault.expect(Method::POST, "/v1/secrets", body, 400).await;
        assert!(refused["error"].as_str().unwrap().contains(reason), "{refused}");
    }
    vault.expect(Method::POST, "/v1/secrets", whole, 201).await;
    let read = until(&vault, "target set", |secret| secret["target"].is_object()).await;
    assert_eq!(
        read["target"],
        json!({"type": "postgres", "hosts": ["db1:5432"], "database": "postgres", "sslmode": "require"})
    );
    vault.expect(Method::PUT, SECRET, json!({"target": null}), 200).await;
    until(&vault, "target removed", |secret| secret["target"].is_null()).await;
}

/// Otherwise a caller with only `update` could make the server send the credentials to a host that they control.
#[tokio::test]
async fn setting_target_requires_read_on_credentials() {
    let vault = Vault::start(&[]);
    let changes = json!({"name": "changer", "permissions": [{"action": "create", "path": "db/*"},
                         {"action": "update", "path": "db/*"}, {"action": "read", "path": "db/app"}]});
    vault.expect(Method::POST, "/v1/roles", changes, 201).await;
    let issued = vault.expect(Method::POST, "/v1/tokens", json!({"name": "t", "role": "changer"}), 201).await;
    let token = issued["token"].as_str().unwrap();
    let put = async |target: Value, status: u16| {
        let pending = vault.request(Method::PUT, SECRET).bearer_auth(token).json(&json!({"target": target}));
        expect(pending, status).await
    };
    let body = json!({"name": "db/app", "kind": "automatic", "username": "app", "password": "p",
                      "rotation_interval_secs": 60});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    put(json!({"type": "postgres", "hosts": ["mine:1"], "login_secret": "db/admin"}), 403).await;
    put(json!({"type": "postgres", "hosts": ["mine:1"]}), 200).await;
}

/// Otherwise a caller with `update` could name any database role and obtain a password for it through `login_secret`.
#[tokio::test]
async fn login_secret_rotates_only_target_roles() {
    let vault = Vault::start(&[]);
    let target = json!({"type": "postgres", "hosts": ["db:1"], "login_secret": "db/rotator"});
    let rotator = json!({"name": "db/rotator", "kind": "manual", "username": "rotator", "password": "p"});
    vault.expect(Method::POST, "/v1/secrets", rotator, 201).await;
    let body = json!({"name": "db/app", "kind": "automatic", "username": "app", "password": "p",
                      "rotation_interval_secs": 86_400, "target": target});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let path = format!("{SECRET}?apply=false");
    vault.expect(Method::PUT, &path, json!({"username": "billing"}), 400).await;
    vault.expect(Method::PUT, &path, json!({"username": "billing", "target": target}), 200).await;
    vault.expect(Method::PUT, &path, json!({"password": "known to all"}), 200).await;
}

#[tokio::test]
async fn honors_generator_settings() {
    let vault = Vault::start(&[]);
    let body = json!({"name": "db/app", "kind": "automatic", "username": "app", "rotation_interval_secs": 60,
                      "generator": {"length": 30, "alphabet": "abcdef0123456789"}});
    for created in [
        vault.expect(Method::POST, "/v1/secrets", body, 201).await,
        vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await,
    ] {
        let password = created["password"].as_str().unwrap();
        assert!(
            password.len() == 30 && password.bytes().all(|byte| b"abcdef0123456789".contains(&byte)),
            "{password}"
        );
    }
}
