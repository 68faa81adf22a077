//! Rotations through a pool that lends its connections for a transaction.

use std::net::Ipv4Addr;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::postgres_server::Identity;
use hyperion_vault_target::Proof;
use rcgen::{CertificateParams, KeyPair};
use tokio::net::TcpStream;
use tokio_postgres::{Config, NoTls};

use crate::fixture::{APP, Described, FIRST_PASSWORD, server};
use crate::pgbouncer::Pool;

/// What clients before this one set in the connection that the pool lends to the application: name and value.
async fn left_behind(pool: &Pool, password: &str) -> Vec<(String, String)> {
    let mut application = Config::new();
    application.user(APP).password(password).dbname("postgres");
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, pool.port)).await.unwrap();
    let (client, connection) = application.connect_raw(stream, NoTls).await.unwrap();
    let connection = tokio::spawn(connection);
    let asked = "SELECT name, setting FROM pg_settings WHERE source = 'session' ORDER BY name";
    let rows = client.simple_query(asked).await.unwrap();
    drop(client);
    connection.await.unwrap().unwrap();
    let rows = rows.into_iter().filter_map(|message| match message {
        tokio_postgres::SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    });
    rows.map(|row| (row.get(0).unwrap().to_owned(), row.get(1).unwrap().to_owned())).collect()
}

/// The application's next statements found no table: the search path of the rotation was still set.
#[tokio::test]
async fn the_application_finds_its_connection_as_it_was() {
    let server = server();
    server.sql("GRANT SET ON PARAMETER log_parameter_max_length TO app");
    server.sql("CREATE SCHEMA replica; GRANT USAGE ON SCHEMA replica TO app");
    server.sql(
        "CREATE FUNCTION replica.rotate_credential(role text, password text) RETURNS void LANGUAGE plpgsql \
         SECURITY DEFINER AS $$ BEGIN EXECUTE format('ALTER ROLE %I PASSWORD %L', role, password); END $$",
    );
    let pool = Pool::before(&server, None);
    let (mut password, before) = (FIRST_PASSWORD, left_behind(&pool, FIRST_PASSWORD).await);
    for (kind, next) in [("postgres", "second"), ("pg_replica", "third")] {
        let database = Described { kind, ..Described::at(vec![pool.host()]) };
        database.apply_as((APP, password), APP, next).await.unwrap();
        assert_eq!(database.prove(APP, next).await, Ok(Proof::Accepted), "{kind}");
        assert!(server.lets_in(APP, next), "{kind}");
        assert_eq!(left_behind(&pool, next).await, before, "{kind}");
        password = next;
    }
}

/// PgBouncer can't bind a login to its certificate, and has one SQLSTATE for all that goes wrong.
#[tokio::test]
async fn a_pool_with_tls_is_as_good_as_the_server() {
    let key = KeyPair::generate().unwrap();
    let certificate =
        CertificateParams::new(vec!["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    let server = server();
    let identity = Identity { certificate: &certificate.pem(), key: &key.serialize_pem() };
    let pool = Pool::before(&server, Some(identity));
    let database = Described { sslmode: "require", ..Described::at(vec![pool.host()]) };
    database.apply_as((APP, FIRST_PASSWORD), APP, "second").await.unwrap();
    assert_eq!(database.prove(APP, "second").await, Ok(Proof::Accepted));
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Refused));
    let refused = database.apply_as((APP, FIRST_PASSWORD), APP, "third").await.unwrap_err();
    assert_eq!(refused.fault, RotationFault::LoginRefused);
}
