//! A stalled log consumer must not block the server.

use std::io::pipe;
use std::time::Duration;

use hyperion_vault_fixtures::signal;
use reqwest::Method;
use tokio::process::Command;
use tokio::time::timeout;

use crate::vault::{ADMIN, Vault};

/// Maximum shutdown time, including the wait to flush the log.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// The value of a metric without labels.
async fn metric(http: &reqwest::Client, address: &str, name: &str) -> u64 {
    let metrics = http.get(format!("http://{address}/metrics")).bearer_auth(ADMIN).send().await.unwrap();
    let text = metrics.text().await.unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_else(|| panic!("{text}"));
    line.trim().parse().unwrap()
}

/// Regression test: a full pipe used to block shutdown and every request, including `/healthz`.
#[tokio::test]
async fn full_output_pipe_does_not_block_server() {
    let mut vault = Vault::start(&[("VAULT_AUDIT_STDOUT", "true")]);
    let address = vault.address().to_owned();
    vault.terminate();
    vault.set("VAULT_API_LISTEN", &address);
    vault.set("VAULT_LOG", "trace");
    let ((_unread_out, out), (_unread_err, err)) = (pipe().unwrap(), pipe().unwrap());
    let mut command = Command::from(vault.command());
    let mut process = command.stdout(out).stderr(err).kill_on_drop(true).spawn().unwrap();
    // Close our copies of the pipes' write ends.
    drop(command);

    let http = &vault.http;
    let get = |path: &str| http.request(Method::GET, format!("http://{address}{path}")).send();
    while get("/healthz").await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    while metric(http, &address, "hyperion_vault_log_lines_dropped_total").await == 0 {
        for _ in 0..50 {
            assert_eq!(get("/v1/secrets/none").await.unwrap().status(), 404);
        }
    }
    assert_eq!(get("/healthz").await.unwrap().status(), 200);
    signal::send(process.id().unwrap(), "TERM");
    let ended = timeout(STOP_TIMEOUT, process.wait()).await.expect("the vault should stop").unwrap();
    assert_eq!(ended.code(), Some(0));
}
