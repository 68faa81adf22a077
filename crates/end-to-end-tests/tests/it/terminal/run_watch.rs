//! `run --on-rotate` reacts to a watch, and polls where it cannot watch.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use super::program::{signal, start, wait_for_text};
use super::run_piped;
use crate::audit_log::records;
use crate::vault::Vault;

const SCRIPT: &str = "trap 'exit 0' TERM; echo \"has $KEY $DB\"; while :; do sleep 0.05; done";

#[tokio::test]
async fn restarts_without_waiting_for_a_poll() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "one");
    run_piped(&vault, &["secret", "put", "app/other"], "other");
    let mut program = start(&vault, &["--all", "app", "--on-rotate", "restart", "--poll", "1h"], SCRIPT);
    let out = vault.home().join("out");
    wait_for_text(&out, "has one").await;
    run_piped(&vault, &["secret", "put", "a"], "two");
    wait_for_text(&out, "has two").await;
    run_piped(&vault, &["secret", "put", "app/db"], "new");
    wait_for_text(&out, "has two new").await;
    signal(&program, "TERM");
    assert_eq!(program.wait().unwrap().code(), Some(0));
}

#[tokio::test]
async fn does_not_poll_while_watching() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "one");
    let mut program = start(&vault, &["--on-rotate", "restart", "--poll", "1s"], SCRIPT);
    wait_for_text(&vault.audit_path(), "secret.watch").await;
    let reads = || records(&vault).iter().filter(|record| record["action"] == "secret.read").count();
    let before = reads();
    sleep(Duration::from_millis(3_500)).await;
    assert!(reads() <= before + 1, "only the read that follows the start of the watch is expected");
    signal(&program, "TERM");
    program.wait().unwrap();
}

#[tokio::test]
async fn only_polls_with_no_watch() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "one");
    let mut program = start(&vault, &["--on-rotate", "restart", "--poll", "1s", "--no-watch"], SCRIPT);
    wait_for_text(&vault.home().join("out"), "has one").await;
    run_piped(&vault, &["secret", "put", "a"], "two");
    wait_for_text(&vault.home().join("out"), "has two").await;
    assert!(records(&vault).iter().all(|record| record["action"] != "secret.watch"));
    signal(&program, "TERM");
    program.wait().unwrap();
}

/// Forwards requests, except that it gives `reply` to a watch and then stays silent.
async fn proxy(vault: &Vault, reply: &'static str) -> String {
    let (listener, target) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), vault.address().to_owned());
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let target = target.clone();
            tokio::spawn(async move {
                let (mut client, mut line) = (BufReader::new(client), String::new());
                client.read_line(&mut line).await?;
                if line.contains("/v1/watch") {
                    client.write_all(reply.as_bytes()).await?;
                    return std::future::pending().await;
                }
                let mut server = TcpStream::connect(target).await?;
                server.write_all(format!("{line}connection: close\r\n").as_bytes()).await?;
                copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polls_behind_an_old_server_or_a_buffering_proxy() {
    let vault = Vault::start(&[]);
    for reply in ["HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n"] {
        run_piped(&vault, &["secret", "put", "a"], "one");
        let address = proxy(&vault, reply).await;
        let mut program =
            start(&vault, &["--address", &address, "--on-rotate", "restart", "--poll", "1s"], SCRIPT);
        wait_for_text(&vault.home().join("out"), "has one").await;
        run_piped(&vault, &["secret", "put", "a"], "two");
        wait_for_text(&vault.home().join("out"), "has two").await;
        signal(&program, "TERM");
        assert_eq!(program.wait().unwrap().code(), Some(0));
    }
}
