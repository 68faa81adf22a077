//! Passwords must not appear in the PostgreSQL log, even with statement logging enabled.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::postgres_server::Server;
use hyperion_vault_sql::Verification;

use crate::fixture::{APP, FIRST_PASSWORD, ROTATOR, TestTarget, server};

const NEW: &str = "c0rrect-horse-battery-staple";

/// Creates the rotation function from the documentation and grants access to it.
fn create_function(server: &Server) {
    let document = include_str!("../../../../docs/reference/rotation.md");
    server.sql(document.split("```sql\n").nth(1).unwrap().split("```").next().unwrap());
    server.sql("GRANT USAGE ON SCHEMA replica TO rotator");
}

fn assert_is_not_logged(server: &Server, password: &str) {
    let log = server.log();
    let bytes = password.as_bytes();
    for form in
        [password.to_owned(), STANDARD.encode(bytes), URL_SAFE_NO_PAD.encode(bytes), hex::encode(bytes)]
    {
        assert!(!log.contains(&form), "found {form} in the log:\n{log}");
    }
}

fn replica(server: &Server) -> TestTarget {
    TestTarget { kind: "pg_replica", ..TestTarget::of(&[server]) }
}

#[tokio::test]
async fn alter_role_is_logged_with_a_verifier() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    database.apply(APP, NEW).await.unwrap();
    database.verify_password(APP, NEW).await.unwrap();
    assert!(server.log().contains("ALTER ROLE \"app\" PASSWORD 'SCRAM-SHA-256$4096:"));
    server.sql(&format!("ALTER ROLE {ROTATOR} NOCREATEROLE"));
    database.apply(APP, NEW).await.unwrap_err();
    assert_is_not_logged(&server, NEW);
}

#[tokio::test]
async fn calls_function_when_parameters_are_not_logged() {
    for setting in [
        "ALTER ROLE rotator SET log_parameter_max_length = 0",
        "GRANT SET ON PARAMETER log_parameter_max_length TO rotator",
        "ALTER ROLE rotator SET log_statement = 'none'",
        "ALTER ROLE rotator SUPERUSER",
    ] {
        let server = server();
        create_function(&server);
        server.sql(setting);
        let database = replica(&server);
        database.apply(APP, NEW).await.unwrap();
        assert_eq!(database.verify_password(APP, NEW).await, Ok(Verification::Accepted), "{setting}");
        assert!(server.can_log_in(APP, NEW), "{setting}");
        assert_is_not_logged(&server, NEW);
    }
}

#[tokio::test]
async fn refuses_function_when_parameters_are_logged() {
    let server = server();
    create_function(&server);
    let database = replica(&server);
    for setting in [
        "log_statement = 'all'",
        "log_statement = 'none'; ALTER ROLE rotator SET log_min_duration_statement = 0",
    ] {
        server.sql(&format!("ALTER ROLE rotator SET {setting}"));
        let fault = database.apply(APP, NEW).await.unwrap_err();
        assert_eq!(fault.fault, RotationFault::Refused);
        let expected = "logs statement parameters, which would expose the password";
        assert_eq!(fault.detail, format!("{} {expected}", server.host()));
        assert!(server.can_log_in(APP, FIRST_PASSWORD));
        assert_is_not_logged(&server, NEW);
    }
}

#[tokio::test]
async fn reports_function_errors_without_logging_password() {
    let server = server();
    server.sql("ALTER ROLE rotator SET log_parameter_max_length = 0");
    server.sql("ALTER SYSTEM SET log_parameter_max_length_on_error = -1");
    server.sql("SELECT pg_reload_conf()");
    let database = replica(&server);
    assert_eq!(database.apply(APP, NEW).await.unwrap_err().fault, RotationFault::NoSuchFunction);

    create_function(&server);
    server.sql("REVOKE EXECUTE ON FUNCTION replica.rotate_credential FROM PUBLIC");
    assert_eq!(database.apply(APP, NEW).await.unwrap_err().fault, RotationFault::NotPermitted);
    server.sql("GRANT EXECUTE ON FUNCTION replica.rotate_credential TO rotator");
    server.sql(
        "CREATE OR REPLACE FUNCTION replica.rotate_credential(role text, password text) RETURNS void \
         LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'no: %', length(password) USING ERRCODE = 'XX123'; END $$",
    );
    let fault = database.apply(APP, NEW).await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::Refused);
    assert_eq!(fault.detail, format!("{} returned SQLSTATE XX123", server.host()));
    assert!(server.can_log_in(APP, FIRST_PASSWORD));
    assert_is_not_logged(&server, NEW);
}

/// Regression: when a statement inside the function timed out, the server logged it with the password.
#[tokio::test]
async fn function_timeout_does_not_log_password() {
    let server = server();
    server.sql("ALTER ROLE rotator SET log_parameter_max_length = 0");
    create_function(&server);
    let held = server.hold("BEGIN; ALTER ROLE app CONNECTION LIMIT 5");
    assert_eq!(replica(&server).apply(APP, NEW).await.unwrap_err().fault, RotationFault::TimedOut);
    drop(held);
    assert_is_not_logged(&server, NEW);
}

/// Server messages can contain the password, as this one does.
#[tokio::test]
async fn errors_omit_server_message() {
    let server = server();
    server.sql("ALTER ROLE rotator SET log_parameter_max_length = 0");
    create_function(&server);
    server.sql(
        "CREATE OR REPLACE FUNCTION replica.rotate_credential(role text, password text) RETURNS void \
         LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'no: %', password; END $$",
    );
    let fault = replica(&server).apply(APP, NEW).await.unwrap_err();
    assert!(!format!("{fault} {fault:?}").contains(NEW), "{fault:?}");
}
