//! `whoami` and `logout`.

use std::fs;
use std::process::Output;

use reqwest::Method;
use serde_json::{Value, json};

use super::{command, expect_code, run, run_with_input};
use crate::engines::send;
use crate::vault::{ADMIN, Vault};

/// Runs a command without a token in the environment.
fn cli(vault: &Vault, line: &str, input: &str) -> Output {
    run_with_input(
        command(vault, &Vec::from_iter(line.split(' '))).env_remove("VAULT_TOKEN"),
        input.as_bytes(),
    )
}

async fn with_user() -> Vault {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/auth/userpass/users/ada", json!({"password": "first"}), 204).await;
    vault
}

/// Returns the saved token.
fn log_in(vault: &Vault) -> String {
    expect_code(&cli(vault, "login --method userpass --username ada", "first"), 0, "token saved");
    let saved = fs::read_to_string(vault.home().join("config/hyperion-vault/token")).unwrap();
    saved.lines().next().unwrap().to_owned()
}

async fn expect_lookup(vault: &Vault, token: &str, status: u16) {
    send(vault, token, "GET auth/token/lookup-self", Value::Null, status).await;
}

#[tokio::test]
async fn whoami_shows_inherited_rights_and_no_token() {
    let vault = with_user().await;
    expect_code(&cli(&vault, "whoami", ""), 4, "not logged in");
    let token = log_in(&vault);
    let whoami = || serde_json::from_slice::<Value>(&cli(&vault, "whoami --json", "").stdout).unwrap();
    let group = json!({"name": "ops", "policies": ["shop"], "member_entity_ids": [whoami()["entity_id"]]});
    vault.expect(Method::POST, "/v1/identity/group", group, 200).await;
    let shown = whoami();
    assert_eq!(shown["policies"], json!(["default", "shop"]));
    assert!(shown["ttl"].as_u64() > Some(0) && !shown.to_string().contains(&token), "{shown}");
    expect_code(&cli(&vault, "whoami", ""), 0, "userpass-ada");
}

#[tokio::test]
async fn logout_revokes_only_a_token_that_it_obtained() {
    let vault = with_user().await;
    let token = log_in(&vault);
    expect_code(&cli(&vault, "login --as pasted", &token), 0, "token saved");
    expect_code(&cli(&vault, "logout --vault pasted", ""), 0, "not revoked");
    expect_code(&cli(&vault, "logout --vault pasted", ""), 0, "no saved token");
    expect_lookup(&vault, &token, 200).await;
    // Here VAULT_TOKEN has the admin's token.
    expect_code(&run(&vault, &["logout"]), 0, "token revoked");
    expect_lookup(&vault, &token, 403).await;
    expect_lookup(&vault, ADMIN, 200).await;
    expect_code(&cli(&vault, "logout", ""), 0, "no saved token");
}

#[tokio::test]
async fn logout_remembers_the_server_and_username_but_not_the_token() {
    let vault = with_user().await;
    let token = log_in(&vault);
    let ended = vault.home().join("config/hyperion-vault/token.ended");
    expect_code(&cli(&vault, "logout", ""), 0, "token revoked");
    assert!(!fs::read_to_string(&ended).unwrap().contains(&token));
    let mut login = command(&vault, &["login", "--method", "userpass"]);
    login.env_remove("VAULT_TOKEN").env_remove("VAULT_ADDR");
    expect_code(&run_with_input(&mut login, b"first"), 0, "token saved");
    expect_code(&cli(&vault, "whoami", ""), 0, "userpass-ada");
    expect_code(&cli(&vault, "logout", ""), 0, "token revoked");
    expect_code(&cli(&vault, "login --forget", ""), 0, "no saved token");
    assert!(!ended.exists());
}

#[tokio::test]
async fn logout_keeps_a_token_only_if_it_may_still_work() {
    let mut vault = with_user().await;
    vault.expect(Method::POST, "/v1/auth/token/revoke", json!({"token": log_in(&vault)}), 204).await;
    expect_code(&cli(&vault, "whoami", ""), 4, "not logged in");
    expect_code(&cli(&vault, "logout", ""), 0, "no longer accepts");
    log_in(&vault);
    let mut logout = command(&vault, &["logout"]);
    vault.kill();
    expect_code(&logout.output().unwrap(), 5, "not revoked and is still saved");
    assert!(vault.home().join("config/hyperion-vault/token").exists());
}

#[tokio::test]
async fn whoami_names_the_api_that_it_needs() {
    let vault = Vault::start(&[("VAULT_API_COMPAT", "false")]);
    expect_code(&run(&vault, &["whoami"]), 3, "VAULT_API_COMPAT");
}
