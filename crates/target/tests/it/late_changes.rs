//! Changes of a password that the database forgets, or is told of when it has another one already.

use std::net::Ipv4Addr;
use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::fixture::{APP, Described, server};

/// A database with `synchronous_commit = off` answered, crashed, and came back with the old password, which the vault had
/// let go of by then.
#[tokio::test]
async fn a_password_that_was_set_outlives_a_crash_of_the_database() {
    let mut server = server();
    for setting in ["synchronous_commit = off", "wal_writer_delay = '10s'"] {
        server.sql(&format!("ALTER SYSTEM SET {setting}"));
    }
    server.sql("SELECT pg_reload_conf()");
    Described::of(&[&server]).apply(APP, "new").await.unwrap();
    server.kill();
    server.restart();
    assert!(server.lets_in(APP, "new"));
}

/// What a closed connection had sent still arrived, seconds later, and set a password that had been replaced meanwhile.
#[tokio::test]
async fn a_statement_that_arrives_late_changes_nothing() {
    let server = server();
    let (let_go, held) = watch::channel(false);
    let slow = passing_on(server.port(), held).await;
    let late = Described::at(vec![format!("localhost:{slow}")]).apply(APP, "late").await.unwrap_err();
    assert_eq!(late.fault, RotationFault::TimedOut);
    Described::of(&[&server]).apply(APP, "later").await.unwrap();

    let_go.send(true).unwrap();
    while !server.log().contains("division by zero") {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(server.lets_in(APP, "later") && !server.lets_in(APP, "late"));
}

/// Passes on what is said to the server of this port, but holds back the change of a password.
async fn passing_on(server: u16, mut held: watch::Receiver<bool>) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (client, _) = listener.accept().await.unwrap();
        let server = TcpStream::connect((Ipv4Addr::LOCALHOST, server)).await.unwrap();
        let ((mut asks, mut hears), (mut answers, mut is_asked)) = (client.into_split(), server.into_split());
        tokio::spawn(async move { copy(&mut answers, &mut hears).await });
        let mut said = [0; 4096];
        while let Ok(length @ 1..) = asks.read(&mut said).await {
            let said = &said[..length];
            if said.windows(10).any(|word| word == b"ALTER ROLE") {
                held.wait_for(|is_over| *is_over).await.unwrap();
            }
            is_asked.write_all(said).await.unwrap();
        }
    });
    port
}
