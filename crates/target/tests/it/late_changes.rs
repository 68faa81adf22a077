//! Password changes that are lost in a crash or delayed in transit.

use std::net::Ipv4Addr;
use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::fixture::{APP, TestTarget, server};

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
    let slow = delaying_proxy(server.port(), held).await;
    let late = TestTarget::at(vec![format!("localhost:{slow}")]).apply(APP, "late").await.unwrap_err();
    assert_eq!(late.fault, RotationFault::TimedOut);
    TestTarget::of(&[&server]).apply(APP, "later").await.unwrap();

    release.send(true).unwrap();
    while !server.log().contains("division by zero") {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(server.can_log_in(APP, "later") && !server.can_log_in(APP, "late"));
}

/// Starts a proxy that delays `ALTER ROLE` until `held` becomes true. Returns its port.
async fn delaying_proxy(server: u16, mut held: watch::Receiver<bool>) -> u16 {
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
            if buffer.windows(10).any(|word| word == b"ALTER ROLE") {
                held.wait_for(|released| *released).await.unwrap();
            }
            server_write.write_all(buffer).await.unwrap();
        }
    });
    port
}
