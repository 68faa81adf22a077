//! Password changes that are lost in a crash or delayed in transit.

use std::net::Ipv4Addr;
use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_sql::accounts::CALL_SECONDS_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::fixture::{APP, TestTarget, server};
use crate::{mysql_accounts, postgres_accounts};

/// Regression: with `synchronous_commit = off`, a crash restored a password that the vault had already discarded.
#[tokio::test]
async fn password_change_survives_database_crash() {
    let mut server = server();
    for setting in ["synchronous_commit = off", "wal_writer_delay = '10s'"] {
        server.sql(&format!("ALTER SYSTEM SET {setting}"));
    }
    server.sql("SELECT pg_reload_conf()");
    TestTarget::of(&[&server]).apply(APP, "new").await.unwrap();
    server.kill();
    server.restart();
    assert!(server.can_log_in(APP, "new"));
}

/// Regression: a delayed statement from a closed connection overwrote a newer password.
#[tokio::test]
async fn delayed_statement_has_no_effect() {
    let server = server();
    let (release, held) = watch::channel(false);
    let slow = delaying_proxy(server.port(), b"ALTER ROLE", held).await;
    let late = TestTarget::at(vec![format!("localhost:{slow}")]).apply(APP, "late").await.unwrap_err();
    assert_eq!(late.fault, RotationFault::TimedOut);
    TestTarget::of(&[&server]).apply(APP, "later").await.unwrap();

    release.send(true).unwrap();
    while !server.log().contains("division by zero") {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(server.can_log_in(APP, "later") && !server.can_log_in(APP, "late"));
}

/// Takes as long as the call's timeout, so both servers are tested at once.
#[tokio::test]
async fn delayed_creation_has_no_effect() {
    let ((postgres, _), (mariadb, _)) = (postgres_accounts::start(), mysql_accounts::start());
    let (release, held) = watch::channel(false);
    let port = delaying_proxy(postgres.port(), b"; COMMIT", held.clone()).await;
    let first = postgres_accounts::admin_at(&format!("127.0.0.1:{port}"));
    let port = delaying_proxy(mariadb.port(), b"CREATE USER", held).await;
    let second = mysql_accounts::admin_at(&format!("127.0.0.1:{port}"));
    let release = async {
        // Statements must start one statement timeout before the deadline.
        tokio::time::sleep(Duration::from_secs(CALL_SECONDS_MAX - 4)).await;
        release.send(true).unwrap();
    };
    let (first, second, ()) = tokio::join!(
        first.create(postgres_accounts::CREATE, "v-1"),
        second.create(mysql_accounts::CREATE, "v-1"),
        release
    );
    assert_eq!([first, second].map(|late| late.unwrap_err().fault), [RotationFault::TimedOut; 2]);
    assert!(postgres.log().contains("division by zero") && mariadb.log().contains("UNIX_TIMESTAMP() >="));
    assert_eq!(
        [postgres_accounts::leased_roles(&postgres), mysql_accounts::leased_accounts(&mariadb)],
        ["0"; 2]
    );
}

/// Starts a proxy that delays `statement` until `held` becomes true. Returns its port.
async fn delaying_proxy(server: u16, statement: &'static [u8], mut held: watch::Receiver<bool>) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (client, _) = listener.accept().await.unwrap();
        let server = TcpStream::connect((Ipv4Addr::LOCALHOST, server)).await.unwrap();
        let ((mut client_read, mut client_write), (mut server_read, mut server_write)) =
            (client.into_split(), server.into_split());
        tokio::spawn(async move { copy(&mut server_read, &mut client_write).await });
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = client_read.read(&mut buffer).await {
            let buffer = &buffer[..length];
            if buffer.windows(statement.len()).any(|word| word == statement) {
                held.wait_for(|released| *released).await.unwrap();
            }
            server_write.write_all(buffer).await.unwrap();
        }
    });
    port
}
