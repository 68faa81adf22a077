//! The database engine in a real server: tokens, the rotation worker and restores.

mod faults;
mod restored;
mod safety;

use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};

use super::{mount, send, token_with, wait_until};
use crate::backup::{backup, restore};
use crate::postgres_server::Server;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

const NONE: Value = Value::Null;
const INITIAL_PASSWORD: &str = "initial-password";
/// As many as Terraform creates at once.
const STATIC_ROLES: usize = 10;
/// Several scans of the worker.
const PAUSE_OBSERVED_FOR: Duration = Duration::from_millis(700);
/// Between the logins of a long wait. Each starts `psql` and hashes a password.
const LOGIN_INTERVAL: Duration = Duration::from_millis(500);

async fn start(server: &Server) -> Vault {
    server.sql(&format!("CREATE ROLE vault LOGIN CREATEROLE PASSWORD '{INITIAL_PASSWORD}'"));
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    mount(&vault, "db", "database").await;
    let connection = json!({
        "plugin_name": "postgresql-database-plugin",
        "connection_url": format!("postgresql://{}/postgres?sslmode=disable", server.host()),
        "username": "vault",
        "password": INITIAL_PASSWORD,
        "allowed_roles": "app*",
    });
    send(&vault, ADMIN, "POST db/config/pg", connection, 204).await;
    vault
}

async fn create_static_role(vault: &Vault, name: &str) {
    let role = json!({"db_name": "pg", "username": name, "rotation_period": "1h"});
    send(vault, ADMIN, &format!("POST db/static-roles/{name}"), role, 204).await;
}

async fn password(vault: &Vault) -> String {
    let response = send(vault, ADMIN, "GET db/static-creds/app", NONE, 200).await;
    response["data"]["password"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn revoking_a_token_removes_its_account_and_sessions() {
    let server = Server::start();
    let vault = start(&server).await;
    let role = json!({"db_name": "pg", "creation_statements": r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#});
    send(&vault, ADMIN, "POST db/roles/app", role, 204).await;
    let token = token_with(&vault, "app", &[("db/creds/app", "read")]).await;
    let rule = json!({"action": "read", "path": "/db/creds/app"});
    vault
        .expect(reqwest::Method::POST, "/v1/roles", json!({"name": "app", "path_permissions": [rule]}), 201)
        .await;
    let by_role = crate::callers::issue_token(&vault, json!({"name": "app", "role": "app"})).await;
    send(&vault, &by_role, "GET db/creds/app", NONE, 200).await;
    send(&vault, &by_role, "GET db/config/pg", NONE, 403).await;
    send(&vault, &token, "GET db/config/pg", NONE, 403).await;
    let issued = send(&vault, &token, "GET db/creds/app", NONE, 200).await["data"].take();
    let (username, password) = (issued["username"].as_str().unwrap(), issued["password"].as_str().unwrap());
    let _session = server.hold_as(username, password);

    send(&vault, ADMIN, "POST db/rotate-root/pg", NONE, 204).await;
    send(&vault, ADMIN, "DELETE db/roles/app", NONE, 204).await;
    send(&vault, ADMIN, "DELETE db/config/pg", NONE, 400).await;
    send(&vault, &token, "POST auth/token/revoke-self", NONE, 204).await;
    let remains = format!(
        "SELECT rolname FROM pg_roles WHERE rolname = '{username}' UNION ALL \
         SELECT state FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename IS NULL"
    );
    wait_until("the account and its session are gone", async || server.sql(&remains).is_empty()).await;
    let logs = [vault.log(), server.log(), std::fs::read_to_string(vault.audit_path()).unwrap()];
    assert!(!logs.iter().any(|log| log.contains(password)));

    let names: Vec<String> = (0..STATIC_ROLES).map(|number| format!("app{number}")).collect();
    server.sql(&names.iter().map(|name| format!("CREATE ROLE {name} LOGIN;")).collect::<String>());
    join_all(names.iter().map(|name| create_static_role(&vault, name))).await;
}

#[tokio::test]
async fn a_role_whose_statements_fail_is_listed_until_it_issues() {
    let server = Server::start();
    let vault = start(&server).await;
    let statement = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' IN ROLE readers"#;
    let role = json!({"db_name": "pg", "creation_statements": statement});
    send(&vault, ADMIN, "POST db/roles/app", role, 204).await;
    let is_listed = async || {
        let list = vault.expect(reqwest::Method::GET, "/v1/admin/problems", NONE, 200).await;
        list["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == "issuing_refused")
    };
    send(&vault, ADMIN, "GET db/creds/app", NONE, 500).await;
    wait_until("the role is listed", async || is_listed().await).await;
    server.sql("CREATE ROLE readers ADMIN vault");
    send(&vault, ADMIN, "GET db/creds/app", NONE, 200).await;
    wait_until("the problem ends", async || !is_listed().await).await;

    server.sql("ALTER ROLE vault SET default_transaction_read_only = on");
    let refusal = send(&vault, ADMIN, "GET db/creds/app", NONE, 500).await;
    assert!(refusal.to_string().contains("is read-only"), "{refusal}");
    wait_until("the read-only database is noticed", async || is_listed().await).await;
    server.sql("ALTER ROLE vault RESET ALL");
    send(&vault, ADMIN, "GET db/creds/app", NONE, 200).await;
    wait_until("the problem ends again", async || !is_listed().await).await;
}

#[tokio::test]
async fn logged_passwords_are_listed_with_a_fix_that_follows_the_mount() {
    let server = Server::start();
    let vault = start(&server).await;
    let fix = async || {
        let list = vault.expect(reqwest::Method::GET, "/v1/admin/problems", NONE, 200).await;
        let found =
            list["problems"].as_array().unwrap().iter().find(|problem| problem["code"] == "passwords_logged");
        found.map(|problem| problem["command"].as_str().unwrap().to_owned())
    };
    send(&vault, ADMIN, "POST db/config/pg", json!({"password_authentication": "password"}), 200).await;
    wait_until("the connection is listed", async || fix().await.is_some()).await;
    send(&vault, ADMIN, "POST sys/remount", json!({"from": "db", "to": "moved"}), 200).await;
    let line = fix().await.unwrap();
    expect_code(&run(&vault, &Vec::from_iter(line.split(' ').skip(1))), 0, "moved/config/pg");
    wait_until("the problem ends", async || fix().await.is_none()).await;
}

#[tokio::test]
async fn restore_keeps_passwords_and_pauses_rotation_in_a_copy() {
    let mut server = Server::start();
    server.sql("CREATE ROLE app LOGIN");
    let mut vault = start(&server).await;
    create_static_role(&vault, "app").await;
    let old = backup(&vault).await;
    send(&vault, ADMIN, "POST db/rotate-root/pg", NONE, 204).await;
    send(&vault, ADMIN, "POST db/rotate-role/app", NONE, 204).await;
    let rotated = password(&vault).await;
    assert!(restore(&vault, "", old).await.status().is_success());
    assert_eq!(password(&vault).await, rotated);
    send(&vault, ADMIN, "POST db/reset/pg", NONE, 204).await;

    // The outage leaves a rotation that is due at once.
    server.kill();
    send(&vault, ADMIN, "POST db/rotate-role/app", NONE, 500).await;
    let latest = backup(&vault).await;
    vault.kill();
    server.restart();
    let copy = Vault::start(&[]);
    assert!(restore(&copy, "", latest).await.status().is_success());
    assert_eq!(send(&copy, ADMIN, "GET sys/leases/status", NONE, 200).await["data"]["paused"], true);
    tokio::time::sleep(PAUSE_OBSERVED_FOR).await;
    assert!(server.can_log_in("app", &rotated));
    assert_eq!(password(&copy).await, rotated);

    send(&copy, ADMIN, "POST sys/leases/resume", NONE, 204).await;
    wait_until("the copy rotates the password", async || {
        tokio::time::sleep(LOGIN_INTERVAL).await;
        !server.can_log_in("app", &rotated)
    })
    .await;
    assert!(server.can_log_in("app", &password(&copy).await));
}
