//! Rotation through a connection pool in transaction mode.

use std::net::Ipv4Addr;
use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::postgres_server::Identity;
use hyperion_vault_sql::accounts::{Accounts, Connection, Statements};
use hyperion_vault_sql::rotation::{is_in_effect, rotate_account};
use hyperion_vault_sql::{Login, Verification};
use rcgen::{CertificateParams, KeyPair};
use tokio::net::TcpStream;
use tokio_postgres::{Config, NoTls};

use crate::fixture::{APP, FIRST_PASSWORD, TestTarget, identifier, plaintext, server};
use crate::pgbouncer::Pool;
use crate::postgres_accounts::{admin_at, start};

/// Returns the session settings that earlier clients left on the pooled connection.
async fn session_settings(pool: &Pool, password: &str) -> Vec<(String, String)> {
    let mut application = Config::new();
    application.user(APP).password(password).dbname("postgres");
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, pool.port)).await.unwrap();
    let (client, connection) = application.connect_raw(stream, NoTls).await.unwrap();
    let connection = tokio::spawn(connection);
    let query = "SELECT name, setting FROM pg_settings WHERE source = 'session' ORDER BY name";
    let rows = client.simple_query(query).await.unwrap();
    drop(client);
    connection.await.unwrap().unwrap();
    let rows = rows.into_iter().filter_map(|message| match message {
        tokio_postgres::SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    });
    rows.map(|row| (row.get(0).unwrap().to_owned(), row.get(1).unwrap().to_owned())).collect()
}

/// Regression: the rotation's `search_path` stayed set, so the application could not find its tables.
#[tokio::test]
async fn leaves_pooled_session_unchanged() {
    let server = server();
    server.sql("GRANT SET ON PARAMETER log_parameter_max_length TO app");
    server.sql("CREATE SCHEMA replica; GRANT USAGE ON SCHEMA replica TO app");
    server.sql(
        "CREATE FUNCTION replica.rotate_credential(role text, password text) RETURNS void LANGUAGE plpgsql \
         SECURITY DEFINER AS $$ BEGIN EXECUTE format('ALTER ROLE %I PASSWORD %L', role, password); END $$",
    );
    let pool = Pool::start(&server, None);
    let (mut password, before) = (FIRST_PASSWORD, session_settings(&pool, FIRST_PASSWORD).await);
    for (kind, next) in [("postgres", "second"), ("pg_replica", "third")] {
        let database = TestTarget { kind, ..TestTarget::at(vec![pool.host()]) };
        database.apply_as((APP, password), APP, next).await.unwrap();
        assert_eq!(database.verify_password(APP, next).await, Ok(Verification::Accepted), "{kind}");
        assert!(server.can_log_in(APP, next), "{kind}");
        assert_eq!(session_settings(&pool, next).await, before, "{kind}");
        password = next;
    }
}

/// PgBouncer does not support channel binding and uses one SQLSTATE for all errors.
#[tokio::test]
async fn rotates_through_pool_with_tls() {
    let key = KeyPair::generate().unwrap();
    let certificate =
        CertificateParams::new(vec!["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    let server = server();
    let identity = Identity { certificate: &certificate.pem(), key: &key.serialize_pem() };
    let pool = Pool::start(&server, Some(identity));
    let database = TestTarget { sslmode: "require", ..TestTarget::at(vec![pool.host()]) };
    database.apply_as((APP, FIRST_PASSWORD), APP, "second").await.unwrap();
    assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));
    assert_eq!(database.verify_password(APP, FIRST_PASSWORD).await, Ok(Verification::Refused));
    let error = database.apply_as((APP, FIRST_PASSWORD), APP, "third").await.unwrap_err();
    assert_eq!(error.fault, RotationFault::LoginRefused);
}

#[tokio::test]
async fn a_trial_session_ends_with_its_server_process() {
    let (server, _) = start();
    let pool = Pool::start(&server, None);
    let admin = admin_at(&pool.host());
    let mut session = admin.servers.open_session(&admin.connection).await.unwrap();
    assert!(session.is_open().await);
    server.sql("SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename = 'vault'");
    assert!(!session.is_open().await);
}

/// Regression test: the pool still accepted the former password, so the vault discarded the one that the database had.
#[tokio::test]
async fn own_password_is_kept_if_only_the_pool_rejects_it() {
    let server = server();
    server.sql("CREATE ROLE staff ROLE app; ALTER ROLE app SET role = staff");
    let pool = Pool::with_users(&server, None, &format!("\"{APP}\" \"{FIRST_PASSWORD}\"\n"));
    let app = identifier(APP);
    let second = plaintext("second");
    let connect = |host: String| {
        let target = TestTarget { kind: "postgres_plaintext", ..TestTarget::at(vec![host]) };
        let login = Login { username: identifier(APP), password: plaintext(FIRST_PASSWORD) };
        (Connection::of_target(&target.target(), login), target.client)
    };
    let (direct, client) = connect(server.host());
    let (pooled, _) = connect(pool.host());
    // The pool has no open connection yet, so the database checks the former password in both cases.
    for connection in [&direct, &pooled] {
        assert_eq!(is_in_effect(&client, connection, &app, &second).await, Ok(false));
    }

    let rotated = rotate_account(&client, &pooled, &Statements::default(), &app, &second, false).await;
    assert_eq!(rotated.unwrap_err().fault, RotationFault::NotProven);
    assert!(server.can_log_in(APP, "second"));
    // Makes the pool's connection older than a response can be late.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let doubt = is_in_effect(&client, &pooled, &app, &second).await.unwrap_err();
    assert!(doubt.fault == RotationFault::NotProven && doubt.detail.contains("auth_query"), "{doubt}");
}
