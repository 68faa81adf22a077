//! Static roles: settings, schedules and the passwords that a read returns.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_database_schema::tables::STATIC_ROLES;
use hyperion_vault_engine::Verb::{List, Read, Write};
use hyperion_vault_engine::{Engine, Host};
use serde_json::{Value, json};

use crate::fixture::{Fault, Fixture, static_role, with};

const ROLE: &str = "static-roles/app";
const CREDS: &str = "static-creds/app";

fn overdue_secs(fixture: &Fixture) -> u64 {
    let due_at = fixture.engine.due_since(&fixture.host, &STATIC_ROLES, "app").unwrap();
    fixture.host.now().since(due_at.unwrap()).get()
}

#[tokio::test]
async fn refuses_roles_that_cannot_work() {
    let (fixture, mut server) = Fixture::with_postgres().await;
    for (change, message) in [
        (json!({"username": "vault"}), "use rotate-root"),
        (json!({"username": "absent"}), "does not exist"),
        (json!({"username": ""}), "username is a required field"),
        (json!({"db_name": "absent"}), "failed to find entry for connection"),
        (json!({"rotation_statements": "SELECT 1 / 0"}), "the password is unchanged"),
        (json!({"rotation_period": 4}), "5 seconds or more"),
        (json!({"rotation_period": null}), "is required"),
        (json!({"rotation_schedule": "0 0 * * *"}), "not both"),
        (json!({"rotation_window": "2h"}), "requires rotation_schedule"),
        (json!({"rotation_period": null, "rotation_schedule": "0 24 * * *"}), "the hour must be"),
        (json!({"skip_import_rotation": true}), "skip_import_rotation is not supported"),
    ] {
        fixture.expect_error(Write, ROLE, with(static_role("app"), &change), message).await;
    }
    server.kill();
    fixture.expect_error(Write, ROLE, static_role("app"), "failed to connect").await;
    server.restart();
    fixture.expect_error(List, "static-roles", Value::Null, "not found").await;

    fixture.write(ROLE, static_role("app")).await;
    fixture.expect_error(Write, "static-roles/twin", static_role("app"), "already manages").await;
    fixture.expect_error(Write, ROLE, static_role("other"), "cannot update static account username").await;
    fixture.write("config/db", json!({"allowed_roles": "twin"})).await;
    fixture.expect_error(Read, CREDS, Value::Null, "not an allowed role").await;
    fixture.delete(ROLE).await;
    fixture.write("static-roles/twin", static_role("app")).await;
}

#[tokio::test]
async fn rotates_on_time_and_reports_unusable_passwords() {
    let (fixture, mut server) = Fixture::with_postgres().await;
    fixture.write(ROLE, static_role("app")).await;
    let (_, first) = fixture.credentials(CREDS).await;
    fixture.advance(3_599).await;
    // Writing the same settings does not start the period again.
    fixture.write(ROLE, static_role("app")).await;
    let expected = json!({
        "username": "app",
        "password": first,
        "ttl": 1,
        "rotation_period": 3_600,
        "last_vault_rotation": "2096-10-02T07:06:40Z",
    });
    assert_eq!(fixture.read(CREDS).await, expected);
    fixture.advance(1).await;
    let (_, second) = fixture.credentials(CREDS).await;
    assert!(server.can_log_in("app", &second) && !server.can_log_in("app", &first));

    server.kill();
    assert!(fixture.host.advance(&fixture.engine, Seconds::new(3_600)).await.is_err());
    let unverified = fixture.read(CREDS).await;
    assert_eq!((&unverified["password"], &unverified["ttl"]), (&json!(second), &json!(0)));
    assert!(unverified["warnings"].as_str().unwrap().contains("could not be verified"));
    server.restart();
    fixture.advance(20).await;
    assert_eq!(fixture.read(CREDS).await["ttl"], 3_600);

    server.sql("ALTER ROLE app PASSWORD 'changed by hand'");
    fixture.expect_error(Read, CREDS, Value::Null, "call rotate-role/app").await;
    fixture.write("rotate-role/app", Value::Null).await;

    // It is 09:07. The rotation at 10:00 misses its window, and the one on the next day does not.
    fixture.write(ROLE, json!({"rotation_schedule": "0 10 * * *", "rotation_window": "1h"})).await;
    let expected = json!({
        "credential_type": "password",
        "db_name": "db",
        "username": "app",
        "rotation_statements": [],
        "rotation_schedule": "0 10 * * *",
        "rotation_window": 3_600,
        "last_vault_rotation": "2096-10-02T09:07:00.001Z",
    });
    assert_eq!(fixture.read(ROLE).await, expected);
    fixture.advance(2 * 3_600).await;
    assert_eq!(overdue_secs(&fixture), 67 * 60, "a postponed rotation stays overdue");
    assert_eq!(fixture.read(ROLE).await, expected);
    fixture.advance(23 * 3_600).await;
    assert_eq!(overdue_secs(&fixture), 0);
    assert_eq!(fixture.read(ROLE).await["last_vault_rotation"], "2096-10-03T10:07:00Z");
}

/// Regression test: each attempt moved the deadline, from which `lease status` and the metrics read what is overdue.
#[tokio::test]
async fn late_rotation_keeps_its_deadline_until_it_succeeds() {
    let (fixture, mut server) = Fixture::with_postgres().await;
    fixture.write(ROLE, static_role("app")).await;
    let deadline = || fixture.host.get(&STATIC_ROLES, "app").unwrap().unwrap().deadline.unwrap();
    let due_at = deadline();
    server.kill();
    assert!(fixture.host.advance(&fixture.engine, Seconds::new(3 * 86_400)).await.is_err());
    assert_eq!(deadline(), due_at);
    fixture.write(ROLE, static_role("app")).await;
    fixture.interrupt(Fault::CrashBefore, Write, "rotate-role/app", Value::Null).await;
    assert_eq!(deadline(), due_at);

    server.restart();
    let early = fixture.host.advance(&fixture.engine, Seconds::new(1)).await.unwrap_err();
    assert!(early.to_string().contains("in progress"), "{early}");
    fixture.advance(45).await;
    assert!(deadline() > fixture.host.now() && server.can_log_in("app", &fixture.credentials(CREDS).await.1));
}
