//! Rotation on servers with a password policy.

use hyperion_vault_fixtures::mariadb_server;
use reqwest::Method;
use serde_json::{Value, json};

use super::{FIRST, SECRET, password, until};
use crate::postgres_server::Server;
use crate::vault::Vault;

/// Creates a secret whose passwords lack digits, corrects its generator after the refusal, and waits for the retry.
async fn recover_from_a_refusal(vault: &Vault, kind: &str, host: &str) -> String {
    let body = json!({
        "name": "db/app", "kind": "automatic", "rotation_interval_secs": 86_400, "username": "app", "password": FIRST,
        "target": {"type": kind, "hosts": [host], "sslmode": "disable"},
        "generator": {"length": 32, "alphabet": "abcdefgh"},
    });
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(refused["error"].as_str().unwrap().contains("policy refused the new password"), "{refused}");
    assert_eq!(password(vault).await, FIRST);
    let generator =
        json!({"length": 32, "alphabet": "abcDEF12'\\", "require": ["abc", "DEF", "12", "'", "\\"]});
    vault.expect(Method::PUT, SECRET, json!({"generator": generator}), 200).await;
    until(vault, "rotated", |secret| secret["version"] == 2).await;
    password(vault).await
}

/// Regression test: the refused password was retried forever, and a quarter of the default ones were refused.
#[tokio::test]
async fn replaces_a_password_that_mariadb_refuses() {
    let server = mariadb_server::Server::start();
    server.sql(&format!("CREATE USER app IDENTIFIED BY '{FIRST}'; INSTALL SONAME 'simple_password_check'"));
    let vault = Vault::start(&[]);
    assert!(server.can_log_in("app", &recover_from_a_refusal(&vault, "mysql", &server.host()).await));

    vault.expect(Method::PUT, SECRET, json!({"generator": null}), 200).await;
    for _ in 0..16 {
        vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    }
    let last = password(&vault).await;
    assert!(last.len() == 43 && server.can_log_in("app", &last));
}

/// `passwordcheck` can't judge a hash, so its refusal also shows that it received the password.
#[tokio::test]
async fn replaces_a_plaintext_password_that_postgresql_refuses_and_logs_none() {
    let server = Server::with("shared_preload_libraries = 'passwordcheck'", None);
    server.sql(&format!("CREATE ROLE app LOGIN PASSWORD '{FIRST}'"));
    let vault = Vault::start(&[("VAULT_LOG", "trace")]);
    let new = recover_from_a_refusal(&vault, "postgres_plaintext", &server.host()).await;
    assert!(server.can_log_in("app", &new));
    assert!(!server.log().contains("password authentication failed"), "failed logins can lock an account");
    assert!(!vault.log().contains("ALTER ROLE"));
}

/// Regression test: PostgreSQL logged the statement that failed, and a retry then set that password.
#[tokio::test]
async fn plaintext_password_of_a_failed_statement_is_never_set() {
    let server =
        Server::with("log_statement = 'none'\nlog_lock_waits = on\ndeadlock_timeout = '100ms'", None);
    server.sql(&format!("CREATE ROLE app LOGIN PASSWORD '{FIRST}'"));
    let vault = Vault::start(&[]);
    let mut body = super::secret(&server, 86_400);
    body["target"]["type"] = json!("postgres_plaintext");
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let held = server.hold("BEGIN; ALTER ROLE app CONNECTION LIMIT 50");
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(refused["error"].as_str().unwrap().contains("timed out"), "{refused}");
    drop(held);
    // Waits for the end of that transaction.
    server.sql("ALTER ROLE app CONNECTION LIMIT -1");
    vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    let new = password(&vault).await;
    let log = server.log();
    assert!(server.can_log_in("app", &new));
    assert!(log.contains("ALTER ROLE \"app\" PASSWORD") && !log.contains(&new), "{log}");
}
