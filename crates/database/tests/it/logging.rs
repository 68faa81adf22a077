//! What the engine says about PostgreSQL's log, compared with the log itself.

use std::time::Duration;

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::Verb::{Read, Write};
use hyperion_vault_engine::{OutsideService, PasswordLogging};
use hyperion_vault_fixtures::postgres_server::Server;
use serde_json::{Value, json};

use crate::fixture::{CREATE, Fault, Fixture, static_role};

/// Settings that the check does not report, and with which the server logs queries and waits.
const LOG_QUERIES_AND_WAITS: &str = "ALTER ROLE vault SET log_statement = 'none'; \
     ALTER ROLE vault SET log_lock_waits = on; ALTER ROLE vault SET deadlock_timeout = '100ms'; \
     ALTER ROLE vault SET session_preload_libraries = 'auto_explain'; \
     ALTER ROLE vault SET auto_explain.log_min_duration = 0";

async fn sending_plaintext() -> (Fixture, Server) {
    let (fixture, server) = Fixture::with_postgres().await;
    fixture.write("config/db", json!({"password_authentication": "password"})).await;
    (fixture, server)
}

/// Returns the passwords that the log shows for `role`, oldest first.
fn logged_passwords(server: &Server, role: &str) -> Vec<String> {
    let log = server.log();
    let statement = format!("ALTER ROLE \"{role}\" PASSWORD '");
    log.split(&statement).skip(1).map(|rest| rest.split('\'').next().unwrap().to_owned()).collect()
}

/// Regression test: the statement shared its query with a `SELECT`, was logged while it waited, and was repeated after
/// it had failed.
#[tokio::test]
async fn no_logged_password_ever_works() {
    let (fixture, server) = sending_plaintext().await;
    server.sql(LOG_QUERIES_AND_WAITS);
    fixture.write("static-roles/app", static_role("app")).await;
    for (role, rotation) in [("app", "rotate-role/app"), ("vault", "rotate-root/db")] {
        fixture.write(rotation, Value::Null).await;
        assert_eq!(logged_passwords(&server, role), [""; 0]);
        let held = server.hold(&format!("BEGIN; ALTER ROLE {role} CONNECTION LIMIT 50"));
        for _ in 0..2 {
            fixture.expect_error(Write, rotation, Value::Null, "will be retried").await;
        }
        drop(held);
        // Waits for the end of that transaction.
        server.sql(&format!("ALTER ROLE {role} CONNECTION LIMIT -1"));
        let verifier = verifier(&server, role);
        let logged = logged_passwords(&server, role);
        fixture.advance(0).await;
        assert_ne!(self::verifier(&server, role), verifier, "the retry needs no wait");
        assert_eq!(logged_passwords(&server, role), logged);
        assert!(logged.len() == 2 && logged[0] != logged[1], "{logged:?}");
        assert!(logged.iter().all(|password| !server.can_log_in(role, password)));
    }
    assert!(server.can_log_in("app", &fixture.credentials("static-creds/app").await.1));
    assert!(server.log().contains("Query Text") && !server.log().contains("still waiting"));

    server.sql("CREATE TABLE orders (); ALTER TABLE orders OWNER TO vault");
    let grant = r#"GRANT SELECT ON orders TO "{{name}}""#;
    let separate = format!("{CREATE}; {grant}");
    let joined = format!("DO $$ BEGIN {CREATE}; {grant}; END $$");
    fixture.write("roles/separate", json!({"db_name": "db", "creation_statements": separate})).await;
    fixture.write("roles/joined", json!({"db_name": "db", "creation_statements": joined})).await;
    let held = server.hold("BEGIN; GRANT SELECT ON orders TO app");
    fixture.expect_error(Read, "creds/joined", Value::Null, "timed out on a lock").await;
    let release = async {
        while !server.log().contains("STATEMENT:  GRANT") && !server.log().contains("STATEMENT:   GRANT") {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        drop(held);
    };
    let ((name, password), ()) = tokio::join!(fixture.credentials("creds/separate"), release);
    assert!(server.can_log_in(&name, &password) && !server.log().contains(&password));
    assert_eq!(server.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE '%joined%'"), "0");
}

fn verifier(server: &Server, role: &str) -> String {
    server.sql(&format!("SELECT rolpassword FROM pg_authid WHERE rolname = '{role}'"))
}

/// This server logs every statement, so its log shows what was sent.
#[tokio::test]
async fn unanswered_password_is_kept_if_in_effect_and_never_sent_again() {
    let (fixture, server) = sending_plaintext().await;
    fixture.write("static-roles/app", static_role("app")).await;
    for (role, rotation) in [("app", "rotate-role/app"), ("vault", "rotate-root/db")] {
        for fault in [Fault::CrashAfter, Fault::LostResponse] {
            for is_in_effect in [true, false] {
                let before = verifier(&server, role);
                fixture.interrupt(fault, Write, rotation, Value::Null).await;
                let sent = logged_passwords(&server, role);
                if !is_in_effect {
                    server.sql(&format!("ALTER ROLE {role} PASSWORD '{before}'"));
                }
                if !is_in_effect && fault == Fault::LostResponse {
                    fixture.expect_error(Write, rotation, Value::Null, "may still take effect").await;
                }
                fixture.advance(45).await;
                let all = logged_passwords(&server, role);
                assert_eq!(all.len(), sent.len() + usize::from(!is_in_effect), "{role} {fault:?}");
                assert_eq!(all.last() == sent.last(), is_in_effect, "{role} {fault:?}");
                assert!(server.can_log_in(role, all.last().unwrap()));
            }
        }
    }
    fixture.write("rotate-role/app", Value::Null).await;
    assert!(fixture.read("static-creds/app").await["warnings"].is_null());
}

async fn until(server: &Server, condition: &str) {
    while server.sql(&format!("SELECT {condition}")) != "t" {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Regression test: the vault discarded its own new password because a login with it failed, and so locked itself out.
#[tokio::test]
async fn own_password_is_kept_while_its_commit_waits_or_its_account_has_expired() {
    const WAITS: &str = "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')";
    let (fixture, server) = sending_plaintext().await;
    let require_standby = |name: &str| {
        server.sql(&format!("ALTER SYSTEM SET synchronous_standby_names = '{name}'"));
        server.sql("SELECT pg_reload_conf()");
    };
    let retry = async |cause: &str| {
        let failed = fixture.host.advance(&fixture.engine, Seconds::new(60)).await.unwrap_err();
        assert!(failed.to_string().contains(cause), "{failed}");
    };
    require_standby("absent");
    // Returns once the checkpointer, which announces this setting to the other processes, has read it.
    server.sql("CHECKPOINT");
    tokio::select! {
        _ = fixture.call(Write, "rotate-root/db", Value::Null) => panic!("the commit did not wait"),
        () = until(&server, WAITS) => {}
    }
    retry("check its synchronous standbys").await;
    require_standby("");
    until(&server, &format!("NOT {WAITS}")).await;

    server.sql("ALTER ROLE vault VALID UNTIL '2000-01-01'");
    retry("password authentication failed").await;
    server.sql("ALTER ROLE vault VALID UNTIL 'infinity'");
    fixture.advance(60).await;
    assert_eq!(logged_passwords(&server, "vault").len(), 1);
    fixture.write("static-roles/app", static_role("app")).await;
}

/// Regression test: the request failed, because its password could not be sent again.
#[tokio::test]
async fn creation_is_repeated_with_another_password_after_a_conflict() {
    let (fixture, server) = sending_plaintext().await;
    server.sql("CREATE TABLE orders (); ALTER TABLE orders OWNER TO vault");
    let joined = format!(r#"DO $$ BEGIN {CREATE}; GRANT SELECT ON orders TO "{{{{name}}}}"; END $$"#);
    fixture.write("roles/joined", json!({"db_name": "db", "creation_statements": joined})).await;
    server.sql("ALTER ROLE vault SET log_statement = 'none'");
    let mut held = server.hold("BEGIN; GRANT SELECT ON orders TO app");
    // Commits as soon as the vault waits for it.
    held.send(
        "DO $$ BEGIN FOR i IN 1..3000 LOOP EXIT WHEN EXISTS (SELECT FROM pg_locks WHERE NOT granted); \
         PERFORM pg_sleep(0.01); END LOOP; END $$; COMMIT;",
    );
    let (name, password) = fixture.credentials("creds/joined").await;
    assert!(server.can_log_in(&name, &password));
    assert!(server.log().contains("tuple concurrently updated") && !server.log().contains(&password));
}

#[tokio::test]
async fn passwords_are_reported_as_logged_until_either_side_changes() {
    let (fixture, mut server) = Fixture::with_postgres().await;
    fixture.write("roles/reader", json!({"db_name": "db", "creation_statements": CREATE})).await;
    let report = async || fixture.engine.password_logging(&fixture.host, "db").await.unwrap();
    let is_logged = async || {
        let (_, password) = fixture.credentials("creds/reader").await;
        server.log().contains(&password)
    };
    assert_eq!((report().await, is_logged().await), (PasswordLogging::Impossible, false));

    fixture.write("config/db", json!({"password_authentication": "password"})).await;
    for setting in [
        "log_statement=ddl",
        "log_min_duration_statement=0",
        "log_min_duration_sample=0",
        "log_transaction_sample_rate=1",
    ] {
        server.sql(&format!("ALTER ROLE vault SET {setting}"));
        let PasswordLogging::On { cause, advice, .. } = report().await else {
            panic!("{setting} is not reported")
        };
        assert!(cause.ends_with(&format!("because of {setting}")) && is_logged().await, "{cause}");
        server.sql(advice.split('`').nth(1).unwrap());
        assert_eq!((report().await, is_logged().await), (PasswordLogging::Off, false), "{setting}");
    }

    server.sql("ALTER ROLE vault PASSWORD 'another'");
    assert!(matches!(report().await, PasswordLogging::Unknown { is_login_refused: true, .. }));
    server.kill();
    assert!(matches!(report().await, PasswordLogging::Unknown { is_login_refused: false, .. }));
}

/// Regression test: a pooler can fail the test of a password that the database has, and that password was lost.
#[tokio::test]
async fn password_that_failed_its_test_is_still_tried_after_it_is_replaced() {
    let (fixture, server) = sending_plaintext().await;
    fixture.write("static-roles/app", static_role("app")).await;
    for (role, rotation) in [("app", "rotate-role/app"), ("vault", "rotate-root/db")] {
        let before = verifier(&server, role);
        fixture.interrupt(Fault::LostResponse, Write, rotation, Value::Null).await;
        let hidden = verifier(&server, role);
        let password = logged_passwords(&server, role).pop().unwrap();
        server.sql(&format!("ALTER ROLE {role} PASSWORD '{before}'"));
        fixture.advance(45).await;
        assert!(!server.can_log_in(role, &password));
        server.sql(&format!("ALTER ROLE {role} PASSWORD '{hidden}'"));
        if role == "app" {
            assert_eq!(fixture.credentials("static-creds/app").await.1, password);
        }
        fixture.write("reset/db", Value::Null).await;
        // Ends the rotation that the read has reopened.
        fixture.advance(45).await;
    }
}
