//! Logins leave no state behind once their tokens expire.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::CLIENTS;
use super::measure::{Counters, file_bytes, row_bytes};
use crate::test_env;
use crate::vault::{ADMIN, Vault, expect};

/// Default number of logins. `VAULT_TEST_LONG=1` selects [`LOGINS_LONG`].
const LOGINS: u64 = 1_000;
const LOGINS_LONG: u64 = 1_000_000;
const TOKEN_TTL: &str = "5s";
/// Allowance for counters and longer integer encodings.
const ROWS_SLACK_BYTES: u64 = 1_024;
/// Enough for five seconds of tokens at the maximum login rate, given that files grow by doubling.
const FILE_BYTES_MAX: u64 = 256 << 20;

async fn send(vault: &Vault, method: Method, path: &str, body: Value) -> Value {
    let request = vault.request(method, path).header("x-vault-token", ADMIN).json(&body);
    let response = request.send().await.unwrap();
    assert!(response.status().is_success(), "{path}: {response:?}");
    serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default()
}

/// Performs `logins` AppRole logins and waits until the tokens are purged.
async fn log_in(vault: &Vault, logins: u64) {
    send(vault, Method::POST, "/v1/sys/auth/approle", json!({"type": "approle"})).await;
    let role = json!({"token_ttl": TOKEN_TTL, "token_max_ttl": TOKEN_TTL});
    send(vault, Method::POST, "/v1/auth/approle/role/machine", role).await;
    let role_id = send(vault, Method::GET, "/v1/auth/approle/role/machine/role-id", Value::Null).await;
    let secret_id = send(vault, Method::POST, "/v1/auth/approle/role/machine/secret-id", json!({})).await;
    let credentials =
        json!({"role_id": role_id["data"]["role_id"], "secret_id": secret_id["data"]["secret_id"]});

    let started = Instant::now();
    join_all((0..CLIENTS).map(async |client| {
        for _ in (client..logins).step_by(usize::try_from(CLIENTS).unwrap()) {
            let login = vault.request(Method::POST, "/v1/auth/approle/login").json(&credentials);
            assert!(expect(login, 200).await["auth"]["client_token"].is_string());
        }
    }))
    .await;
    let files = file_bytes(&vault.data_dir());
    println!("{logins} logins in {:.1?}, {} KiB of files", started.elapsed(), files / 1_024);
    assert!(files < FILE_BYTES_MAX, "the files grow with the logins");
    until("all tokens have expired", async || {
        let list = vault.request(Method::GET, "/v1/auth/token/accessors?list=true");
        let response = list.header("x-vault-token", ADMIN).send().await.unwrap();
        let left: Value = response.json().await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        (left["data"]["keys"].as_array().is_none_or(|keys| keys.len() <= 1)).then_some(())
    })
    .await;
    // Expired tokens are purged every second in this test.
    let mut applied = 0;
    until("nothing is left to remove", async || {
        tokio::time::sleep(Duration::from_secs(3)).await;
        let before =
            std::mem::replace(&mut applied, Counters::fetch(vault).await.get("raft_entries_applied"));
        (before == applied).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak load"]
async fn expired_logins_leave_no_state() {
    let logins = if test_env::long() { LOGINS_LONG } else { LOGINS };
    let mut rows = Vec::new();
    for logins in [10, logins] {
        let mut vault = Vault::start(&[("VAULT_ROTATION_POLL_SECS", "1")]);
        log_in(&vault, logins).await;
        vault.terminate();
        rows.push(row_bytes(&vault).await);
    }
    let (few, many) = (rows[0], rows[1]);
    println!("{few} bytes of rows after 10 logins, {many} after {logins}");
    assert!(many <= few + ROWS_SLACK_BYTES, "{few} {many}");
}
