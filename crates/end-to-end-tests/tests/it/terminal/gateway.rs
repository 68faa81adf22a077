//! Commands behind a reverse proxy.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use super::layers::{cli, cli_as, create, stdout};
use super::program::wait_for_text;
use super::{command, expect_code, run_piped};
use crate::callers::token_with_permissions;
use crate::vault::Vault;

/// Needs a runtime with a worker thread.
pub(super) struct Gateway {
    pub(super) address: String,
    /// Each entry fails one request whose first line contains the text.
    failures: Arc<Mutex<Vec<(&'static str, u16)>>>,
}

impl Gateway {
    /// Forwards writes one at a time, each after `write_delay`.
    pub(super) async fn start(vault: &Vault, write_delay: Duration) -> Gateway {
        let (listener, target) =
            (TcpListener::bind("127.0.0.1:0").await.unwrap(), vault.address().to_owned());
        let gateway = Gateway {
            address: format!("http://{}", listener.local_addr().unwrap()),
            failures: Arc::default(),
        };
        let (failures, turn) = (Arc::clone(&gateway.failures), Arc::new(tokio::sync::Mutex::new(())));
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let (target, failures, turn) = (target.clone(), Arc::clone(&failures), Arc::clone(&turn));
                tokio::spawn(async move {
                    let (mut client, mut line) = (BufReader::new(client), String::new());
                    client.read_line(&mut line).await?;
                    let failure = failures.lock().pop_if(|(text, _)| line.contains(*text));
                    if let Some((_, status)) = failure {
                        let reply = format!(
                            "HTTP/1.1 {status} Failed\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
                        );
                        client.write_all(reply.as_bytes()).await?;
                        return copy(&mut client, &mut sink()).await.map(drop);
                    }
                    if !line.starts_with("GET") {
                        let _turn = turn.lock().await;
                        sleep(write_delay).await;
                    }
                    let mut server = TcpStream::connect(target).await?;
                    server.write_all(format!("{line}connection: close\r\n").as_bytes()).await?;
                    copy_bidirectional(&mut client, &mut server).await.map(drop)
                });
            }
        });
        gateway
    }

    fn fail_twice(&self, text: &'static str) {
        *self.failures.lock() = vec![(text, 504), (text, 502)];
    }

    fn remaining(&self) -> usize {
        self.failures.lock().len()
    }
}

/// Regression test: a 502 ended `run` at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn retries_gateway_errors_only_where_safe() {
    let vault = Vault::start(&[]);
    create(&vault, "a", json!("one")).await;
    let gateway = Gateway::start(&vault, Duration::ZERO).await;
    let through = |line: &str| cli(&vault, &format!("--address {} {line}", gateway.address));
    gateway.fail_twice("GET");
    assert_eq!((stdout(through("run --env A=a -- printenv A")).as_str(), gateway.remaining()), ("one\n", 0));

    gateway.fail_twice("PUT");
    expect_code(
        &run_piped(&vault, &["secret", "put", "a", "--address", &gateway.address], "two"),
        0,
        "version 2",
    );
    assert_eq!(gateway.remaining(), 0);
    // The write is the command's first request.
    gateway.fail_twice("DELETE");
    expect_code(&through("secret delete a --yes"), 0, "deleted a");
    assert_eq!(gateway.remaining(), 0);

    gateway.fail_twice("/login");
    std::fs::write(vault.home().join("jwt"), "a.b.c").unwrap();
    let mut login = command(&vault, &["secret", "list", "--address", &gateway.address]);
    login.env_remove("VAULT_TOKEN").env("VAULT_JWT_FILE", "jwt").output().unwrap();
    assert_eq!(gateway.remaining(), 0);

    gateway.fail_twice("POST");
    expect_code(&through("token create t --role admin"), 5, "may or may not have been applied");
    assert_eq!(gateway.remaining(), 1);
}

/// Regression test: these failures counted as refusals. The token may read the folder, but no secret of that name.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cache_covers_failures_that_the_vault_did_not_decide() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    create(&vault, "app/key", json!("one")).await;
    let token = token_with_permissions(&vault, "app", &[("read", "app/*")]).await;
    let gateway = Gateway::start(&vault, Duration::ZERO).await;
    let line =
        format!("--address {} run --all app --cache 1h --cache-dir cache -- printenv KEY", gateway.address);
    assert_eq!(stdout(cli_as(&vault, &token, &line)), "one\n");
    for failure in [("app/key", 500), ("GET", 404), ("GET", 302)] {
        *gateway.failures.lock() = vec![failure; 1_000];
        expect_code(&cli_as(&vault, &token, &line), 0, "values that were cached");
    }
}

/// Regression test: `audit tail -f` exited once a request had failed.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn audit_tail_outlasts_an_outage() {
    let vault = Vault::start(&[]);
    create(&vault, "app/early", json!("one")).await;
    let (gateway, path) = (Gateway::start(&vault, Duration::ZERO).await, vault.home().join("tail"));
    let out = std::fs::File::create(&path).unwrap();
    let mut tail = command(&vault, &["audit", "tail", "-f", "--address", &gateway.address]);
    let mut tail = tail.stderr(out.try_clone().unwrap()).stdout(out).spawn().unwrap();
    wait_for_text(&path, "app/early").await;
    *gateway.failures.lock() = vec![("audit", 500); 1_000];
    wait_for_text(&path, "reconnecting").await;
    create(&vault, "app/late", json!("one")).await;
    gateway.failures.lock().clear();
    wait_for_text(&path, "app/late").await;
    tail.kill().unwrap();
    tail.wait().unwrap();
}
