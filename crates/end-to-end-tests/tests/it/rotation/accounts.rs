//! Rotation through a login secret or a database function, and its setup from the CLI.

use reqwest::Method;
use serde_json::{Value, json};

use super::{FIRST, SECRET, password, secret, server, until};
use crate::postgres_server::Server;
use crate::terminal::command;
use crate::vault::Vault;

/// Extracts the recommended SQL function from the documentation.
fn function() -> &'static str {
    let document = include_str!("../../../../../docs/reference/rotation.md");
    document.split("```sql\n").nth(1).unwrap().split("```").next().unwrap()
}

/// Installs the rotation function and grants `app` access to it.
pub(super) fn create_function(server: &Server) {
    server.sql(function());
    server.sql("GRANT USAGE ON SCHEMA replica TO app");
}

pub(super) fn keep_parameters_out_of_the_log(server: &Server) {
    server.sql("ALTER ROLE app SET log_parameter_max_length = 0");
}

#[tokio::test]
async fn reports_wrong_login_secret_until_fixed() {
    let (server, vault) = (server(), Vault::start(&[]));
    let rotator =
        json!({"name": "db/rotator", "kind": "manual", "username": "rotator", "password": "of nobody"});
    vault.expect(Method::POST, "/v1/secrets", rotator, 201).await;
    let mut body = secret(&server, 86_400);
    body["target"]["login_secret"] = json!("db/rotator");
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;

    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    let reason = "the database rejected the login; store the correct password with ?apply=false or update the \
                  login_secret";
    assert!(refused["error"].as_str().unwrap().ends_with(reason), "{refused}");
    let failing = until(&vault, "failing", |secret| secret["rotation"]["state"] == "failing").await;
    assert_eq!(failing["rotation"]["last_error"], reason);
    assert_eq!(password(&vault).await, FIRST);
    assert!(server.can_log_in("app", FIRST));

    let right = json!({"password": "of the rotator"});
    vault.expect(Method::PUT, "/v1/secrets/db/rotator", right, 200).await;
    let done = until(&vault, "rotated", |secret| secret["version"] == 2).await;
    assert_eq!(
        (&done["rotation"]["state"], &done["rotation"]["last_error"]),
        (&json!("scheduled"), &Value::Null)
    );
    assert!(server.can_log_in("app", &password(&vault).await));
}

#[tokio::test]
async fn rotates_through_database_function() {
    let (server, vault) = (server(), Vault::start(&[]));
    let mut body = secret(&server, 86_400);
    body["target"]["type"] = json!("pg_replica");
    keep_parameters_out_of_the_log(&server);
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(
        refused["error"].as_str().unwrap().contains("no function replica.rotate_credential"),
        "{refused}"
    );

    create_function(&server);
    vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    let new = password(&vault).await;
    assert!(server.can_log_in("app", &new) && !server.can_log_in("app", FIRST));
    assert!(server.log().contains("SELECT replica.rotate_credential($1, $2)"));
}

#[tokio::test]
async fn cli_sets_target_and_current_password() {
    let (server, vault) = (server(), Vault::start(&[]));
    let file = |name: &str, text: &str| std::fs::write(vault.home().join(name), text).unwrap();
    file("target", &json!({"type": "postgres", "hosts": [server.host()], "sslmode": "disable"}).to_string());
    file("first", FIRST);
    file("by hand", "by hand");
    let run = |words: &str| {
        let words: Vec<_> = words.split(", ").collect();
        let output = command(&vault, &words).output().unwrap();
        let combined = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&combined));
        String::from_utf8(combined).unwrap()
    };
    run("secret, put, db/app, --kind, automatic, --rotate-every, 1d, --username, app, --value-file, first, \
         --target, target, --generator, 24:abcdef0123456789");
    run("secret, rotate, db/app");
    let new = password(&vault).await;
    assert!(
        new.len() == 24 && new.bytes().all(|byte| byte.is_ascii_hexdigit()) && server.can_log_in("app", &new)
    );
    server.sql("ALTER ROLE app PASSWORD 'by hand'");
    run("secret, put, db/app, --username, app, --value-file, by hand, --applied");
    run("secret, rotate, db/app");
    assert!(server.can_log_in("app", &password(&vault).await));
    assert!(run("secret, list").contains("scheduled"));
}
