//! Logins leave no state behind once their tokens expire.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::CLIENTS;
use super::measure::{Counters, file_bytes, row_bytes};
use crate::knob;
use crate::vault::{ADMIN, Vault, expect};

/// Of every run, and with `VAULT_TEST_LONG=1`.
const LOGINS: u64 = 2_000;
const LOGINS_LONG: u64 = 1_000_000;
const TOKEN_TTL: &str = "5s";
/// Allowance for counters and longer integer encodings.
const ROWS_SLACK_BYTES: u64 = 1_024;
/// Enough for five seconds of tokens at the maximum login rate, given that files grow by doubling.
const FILE_BYTES_MAX: u64 = 256 << 20;

async fn ask(vault: &Vault, method: Method, path: &str, body: Value) -> Value {
    let request = vault.request(method, path).header("x-vault-token", ADMIN).json(&body);
    let answer = request.send().await.unwrap();
    assert!(answer.status().is_success(), "{path}: {answer:?}");
    serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap_or_default()
}

/// Performs `logins` AppRole logins and waits until the tokens are purged.
async fn log_in(vault: &Vault, logins: u64) {
    ask(vault, Method::POST, "/v1/sys/auth/approle", json!({"type": "approle"})).await;
    let role = json!({"token_ttl": TOKEN_TTL, "token_max_ttl": TOKEN_TTL});
    ask(vault, Method::POST, "/v1/auth/approle/role/machine", role).await;
    let role_id = ask(vault, Method::GET, "/v1/auth/approle/role/machine/role-id", Value::Null).await;
    let secret_id = ask(vault, Method::POST, "/v1/auth/approle/role/machine/secret-id", json!({})).await;
    let credentials =
        json!({"role_id": role_id["data"]["role_id"], "secret_id": secret_id["data"]["secret_id"]});

    let begun = Instant::now();
    join_all((0..CLIENTS).map(async |client| {
        for _ in (client..logins).step_by(usize::try_from(CLIENTS).unwrap()) {
            let login = vault.request(Method::POST, "/v1/auth/approle/login").json(&credentials);
            assert!(expect(login, 200).await["auth"]["client_token"].is_string());
        }
    }))
    .await;
    println!("{logins} logins in {:.1?}, {} KiB of files", begun.elapsed(), file_bytes(vault.home()) / 1_024);
    assert!(file_bytes(vault.home()) < FILE_BYTES_MAX, "the files grow with the logins");
    until("no token counts any more", async || {
        let list = vault.request(Method::GET, "/v1/auth/token/accessors?list=true");
        let answer = list.header("x-vault-token", ADMIN).send().await.unwrap();
        let left: Value = answer.json().await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        (left["data"]["keys"].as_array().is_none_or(|keys| keys.len() <= 1)).then_some(())
    })
    .await;
    // Expired tokens are purged every second in this test.
    let mut applied = 0;
    until("nothing is left to remove", async || {
        tokio::time::sleep(Duration::from_secs(3)).await;
        let before = std::mem::replace(&mut applied, Counters::of(vault).await.get("raft_entries_applied"));
        (before == applied).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logins_leave_the_state_as_large_as_it_was() {
    let logins = if knob::long() { LOGINS_LONG } else { LOGINS };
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
