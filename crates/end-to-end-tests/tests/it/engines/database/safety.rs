//! What static roles, leases and rotation targets share: the pause for copies, the registry and the rotation procedure.

use std::time::Duration;

use hyperion_vault_fixtures::mariadb_server;
use reqwest::Method;
use serde_json::{Value, json};

use super::{INITIAL_PASSWORD, NONE, create_static_role, password, start};
use crate::backup::{backup, restore};
use crate::engines::{mount, send, token_with, wait_until};
use crate::postgres_server::Server;
use crate::vault::{ADMIN, Vault};

const CREATE: &str = "CREATE ROLE {{name}} LOGIN PASSWORD '{{password}}'";
const CATALOG: &str = "SELECT a::text FROM pg_authid a ORDER BY rolname";

fn rotated_secret(username: &str, target: &Value) -> Value {
    json!({"name": username, "kind": "automatic", "username": username, "password": "old",
        "rotation_interval_secs": 86_400, "target": target})
}

fn target(host: &str) -> Value {
    json!({"type": "postgres", "hosts": [host], "sslmode": "disable"})
}

async fn set_role(vault: &Vault) {
    send(vault, ADMIN, "POST db/roles/apps", json!({"db_name": "pg", "creation_statements": CREATE}), 204)
        .await;
}

/// Regression test: a copy changed a static password, dropped a live account and locked the original out. It waits 5 s,
/// the shortest period of a static role.
#[tokio::test]
async fn neither_kind_of_copy_contacts_the_database() {
    let server = Server::start();
    server.sql("CREATE ROLE app LOGIN; CREATE ROLE shop LOGIN PASSWORD 'old'");
    let mut vault = start(&server).await;
    create_static_role(&vault, "app").await;
    set_role(&vault).await;
    let lease = send(&vault, ADMIN, "GET db/creds/apps", NONE, 200).await["lease_id"].take();
    vault.expect(Method::POST, "/v1/secrets", rotated_secret("shop", &target(&server.host())), 201).await;
    let restored = Vault::start(&[("VAULT_ROTATION_POLL_SECS", "1")]);
    assert!(restore(&restored, "", backup(&vault).await).await.status().is_success());
    vault.kill();
    vault.set("VAULT_ROTATION_ENABLED", "false");
    vault.resume();

    let observed = || (server.sql(CATALOG), server.log().matches("host=127.0.0.1").count());
    let before = observed();
    for copy in [&vault, &restored] {
        for line in [
            "POST db/rotate-root/pg",
            "POST db/rotate-role/app",
            "GET db/creds/apps",
            "POST db/roles/apps/check",
        ] {
            assert!(send(copy, ADMIN, line, NONE, 400).await.to_string().contains("paused"), "{line}");
        }
        for line in ["POST sys/leases/renew", "POST sys/leases/revoke"] {
            send(copy, ADMIN, line, json!({"lease_id": lease}), 400).await;
        }
        copy.expect(Method::POST, "/v1/secrets/shop/rotate", NONE, 409).await;
        copy.expect(Method::PUT, "/v1/secrets/shop", json!({"rotation_interval_secs": 1}), 200).await;
        send(copy, ADMIN, "POST db/static-roles/app", json!({"rotation_period": 5}), 204).await;
        password(copy).await;
    }
    tokio::time::sleep(Duration::from_millis(5_500)).await;
    assert_eq!(observed(), before);
    send(&restored, ADMIN, "POST sys/leases/resume", NONE, 204).await;
    wait_until("the target is rotated", async || !server.can_log_in("shop", "old")).await;
}

#[tokio::test]
async fn an_account_has_one_manager() {
    let server = Server::start();
    server.sql("CREATE ROLE app LOGIN PASSWORD 'old'");
    let (vault, target) = (start(&server).await, target(&format!("localhost:{}", server.port())));
    let role = json!({"db_name": "pg", "username": "app", "rotation_period": "1h"});
    vault.expect(Method::POST, "/v1/secrets", rotated_secret("app", &target), 201).await;
    let limited = token_with(&vault, "roles", &[("db/static-roles/*", "create")]).await;
    for (token, manager) in [(ADMIN, "secret \"/secret/app\""), (&limited, "a secret of a rotation target")] {
        let refused = send(&vault, token, "POST db/static-roles/app", role.clone(), 400).await;
        assert_eq!(refused["errors"][0], format!("{manager} already manages this account"));
    }
    assert!(server.can_log_in("app", "old"));

    let with_target = backup(&vault).await;
    vault.expect(Method::PUT, "/v1/secrets/app", json!({"target": null}), 200).await;
    create_static_role(&vault, "app").await;
    vault.expect(Method::PUT, "/v1/secrets/app", json!({"target": target}), 409).await;
    let mut twin = rotated_secret("app", &target);
    twin["name"] = "twin".into();
    vault.expect(Method::POST, "/v1/secrets", twin, 409).await;

    mount(&vault, "second", "database").await;
    let connection = json!({"plugin_name": "postgresql-database-plugin", "username": "vault", "password": INITIAL_PASSWORD,
        "connection_url": format!("postgresql://{}/postgres", server.host()), "allowed_roles": "*"});
    send(&vault, ADMIN, "POST second/config/pg", connection, 204).await;
    for (line, body) in [("POST second/static-roles/app", role), ("POST second/rotate-root/pg", NONE)] {
        assert!(send(&vault, ADMIN, line, body, 400).await.to_string().contains("in mount db"));
    }

    // A restore stores a duplicate, as earlier releases could.
    assert!(restore(&vault, "", with_target).await.status().is_success());
    let read = send(&vault, ADMIN, "GET db/static-roles/app", NONE, 200).await;
    assert!(
        read["warnings"][0].as_str().unwrap().starts_with("secret \"/secret/app\" uses the same account"),
        "{read}"
    );
    vault.expect(Method::PUT, "/v1/secrets/app", json!({"target": target}), 200).await;
}

/// Regression test: each account that could not be dropped delayed the next lock by 5 s.
#[tokio::test]
async fn accounts_that_cannot_be_dropped_are_locked_at_once() {
    let server = Server::start();
    let vault = start(&server).await;
    set_role(&vault).await;
    let mut names = Vec::new();
    for _ in 0..20 {
        names.push(send(&vault, ADMIN, "GET db/creds/apps", NONE, 200).await["data"]["username"].to_string());
    }
    server.sql(&format!(
        "CREATE TABLE foreign_owned (); GRANT SELECT ON foreign_owned TO {}",
        names.join(", ")
    ));
    send(&vault, ADMIN, "POST sys/leases/revoke-prefix/db", json!({"sync": false}), 202).await;
    let locked = "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'v-%' AND NOT rolcanlogin";
    tokio::time::timeout(
        Duration::from_secs(20),
        wait_until("all are locked", async || server.sql(locked) == "20"),
    )
    .await
    .unwrap();
}

#[tokio::test]
async fn passwords_follow_the_connections_policy() {
    let server = Server::start();
    server.sql("CREATE ROLE app LOGIN");
    let (vault, charset) = (start(&server).await, r#"'"\$ é;"#);
    let policy = format!("length = 40\nrule \"charset\" {{ charset = {} }}", json!(charset));
    send(&vault, ADMIN, "POST sys/policies/password/odd", json!({"policy": policy}), 204).await;
    send(&vault, ADMIN, "POST db/config/pg", json!({"password_policy": "odd"}), 204).await;
    send(&vault, ADMIN, "POST db/rotate-root/pg", NONE, 204).await;
    create_static_role(&vault, "app").await;
    set_role(&vault).await;
    for line in ["GET db/creds/apps", "GET db/static-creds/app"] {
        let account = send(&vault, ADMIN, line, NONE, 200).await["data"].take();
        let password = account["password"].as_str().unwrap();
        assert!(
            password.chars().count() == 40 && password.chars().all(|character| charset.contains(character))
        );
        assert!(server.can_log_in(account["username"].as_str().unwrap(), password));
    }
    // Deleting the policy would stop every rotation. Only a caller who may see the mount learns which one uses it.
    let delete = "DELETE sys/policies/password/odd";
    let refusal = send(&vault, ADMIN, delete, NONE, 400).await.to_string();
    assert!(refusal.contains(r#"connection \"pg\" in mount db"#), "{refusal}");
    let token = token_with(&vault, "tidy", &[("sys/policies/password/odd", "delete")]).await;
    assert!(send(&vault, &token, delete, NONE, 400).await.to_string().contains("in use by another mount"));
    send(&vault, ADMIN, "POST db/rotate-role/app", NONE, 204).await;
    assert!(server.can_log_in("app", &password(&vault).await));
    send(&vault, ADMIN, "POST db/config/pg", json!({"password_policy": ""}), 204).await;
    send(&vault, &token, delete, NONE, 204).await;
}

#[tokio::test]
async fn a_target_rotates_chosen_hosts_that_the_vault_cannot_log_in_from() {
    let (server, vault) = (mariadb_server::Server::start(), Vault::start(&[]));
    server.sql("CREATE USER a@'10.%', b@'10.%', a IDENTIFIED BY 'old'");
    let admin = json!({"name": "admin", "kind": "manual", "username": mariadb_server::SUPERUSER,
        "password": mariadb_server::SUPERUSER_PASSWORD});
    vault.expect(Method::POST, "/v1/secrets", admin, 201).await;
    let target = json!({"type": "mysql", "hosts": [server.host()], "sslmode": "disable", "login_secret": "admin",
        "strategy": "alternating", "roles": ["'a'@'10.%'", "'b'@'10.%'"]});
    vault.expect(Method::POST, "/v1/secrets", rotated_secret("a", &target), 201).await;
    for name in ["b", "a"] {
        let rotated = vault.expect(Method::POST, "/v1/secrets/a/rotate", NONE, 200).await;
        assert_eq!(rotated["username"], name);
        server.sql(&format!("RENAME USER {name}@'10.%' TO lifted_{name}"));
        assert!(server.can_log_in(&format!("lifted_{name}"), rotated["password"].as_str().unwrap()));
    }
    assert!(server.can_log_in("a", "old"));
}

/// Regression test: without a lease in the backup, a copy could change the original's root password.
#[tokio::test]
async fn copy_of_an_idle_vault_is_paused() {
    let server = Server::start();
    let vault = start(&server).await;
    let copy = Vault::start(&[]);
    assert!(restore(&copy, "", backup(&vault).await).await.status().is_success());
    assert!(send(&copy, ADMIN, "POST db/rotate-root/pg", NONE, 400).await.to_string().contains("paused"));
}
