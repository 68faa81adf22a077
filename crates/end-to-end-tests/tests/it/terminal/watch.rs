//! The `watch` command.

use std::fs::File;

use serde_json::Value;

use super::program::wait_for_text;
use super::{command, expect_code, run};
use crate::callers::{revoke_token, token_with_permissions};
use crate::vault::Vault;
use crate::watch::put;

#[tokio::test]
async fn prints_changes_across_restart_until_access_ends() {
    let mut vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let token = token_with_permissions(&vault, "app", &[("read", "app/*")]).await;
    let start = |vault: &Vault, file: &str, words: &[&str]| {
        let out = File::create(vault.home().join(file)).unwrap();
        let mut watch = command(vault, words);
        watch.env("VAULT_TOKEN", &token).stderr(out.try_clone().unwrap()).stdout(out).spawn().unwrap()
    };
    let mut json = start(&vault, "json", &["watch", "--json", "app/"]);
    wait_for_text(&vault.home().join("json"), "watching").await;
    put(&vault, "app/a").await;
    let printed = wait_for_text(&vault.home().join("json"), "\"created\"}\n").await;
    let first: Value = serde_json::from_str(printed.lines().nth(1).unwrap()).unwrap();

    let address = vault.address().to_owned();
    vault.kill();
    vault.set("VAULT_API_LISTEN", &address);
    vault.resume();
    vault.http = reqwest::Client::new();
    put(&vault, "app/a").await;
    let printed = wait_for_text(&vault.home().join("json"), "updated").await;
    assert_eq!(printed.matches("app/a").count(), 2, "{printed}");
    let mut text = start(&vault, "text", &["watch", "--after", first["cursor"].as_str().unwrap()]);
    let printed = wait_for_text(&vault.home().join("text"), "Z  updated      2  app/a\n").await;
    assert_eq!(printed.lines().count(), 2, "{printed}");

    revoke_token(&vault, "app").await;
    put(&vault, "app/a").await;
    assert_eq!([json.wait().unwrap().code(), text.wait().unwrap().code()], [Some(4); 2]);
    expect_code(&run(&vault, &["watch", "--after", "x"]), 1, "invalid cursor");
}

/// Regression test: `watch` exited at its token's first TTL, which this waits for.
#[tokio::test]
async fn long_running_commands_renew_their_token() {
    let vault = Vault::start(&[]);
    let mut children = Vec::new();
    for words in [["watch", "--json", "app/"], ["audit", "tail", "-f"]] {
        let request = serde_json::json!({"ttl": "5s"});
        let created = vault.expect(reqwest::Method::POST, "/v1/auth/token/create", request, 200).await;
        let (mut command, path) = (command(&vault, &words), vault.home().join(words[0]));
        command.env("VAULT_TOKEN", created["auth"]["client_token"].as_str().unwrap());
        children.push((command.stdout(File::create(&path).unwrap()).spawn().unwrap(), path));
    }
    tokio::time::sleep(std::time::Duration::from_secs(6)).await;
    put(&vault, "app/late").await;
    for (mut child, path) in children {
        wait_for_text(&path, "app/late").await;
        child.kill().unwrap();
        child.wait().unwrap();
    }
}

/// Regression test: the renewer read the pipe a second time, and found it empty.
#[tokio::test]
async fn renewing_commands_take_a_token_from_a_pipe() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    put(&vault, "app/a").await;
    for line in ["secret export app/", "run --all app/ --cache 1h --cache-dir cache -- env"] {
        let mut command = command(&vault, &Vec::from_iter(line.split(' ')));
        command.env_remove("VAULT_TOKEN").env("VAULT_TOKEN_FILE", "/dev/stdin");
        expect_code(&super::run_with_input(&mut command, crate::vault::ADMIN.as_bytes()), 0, "a=b");
    }
}

/// Regression test: after a second, a command renewed its token, which spent its uses and undid an extension.
#[tokio::test]
async fn token_with_time_left_is_not_renewed() {
    let vault = Vault::start(&[]);
    let post = async |action: &str, body: Value| {
        vault.expect(reqwest::Method::POST, &format!("/v1/auth/token/{action}"), body, 200).await
    };
    let mut children = Vec::new();
    for (line, uses_left) in [("watch", 7), ("secret import - --into app --yes", 9)] {
        let created = post("create", serde_json::json!({"ttl": "1m", "num_uses": 9})).await;
        let token = created["auth"]["client_token"].as_str().unwrap().to_owned();
        post("renew", serde_json::json!({"token": token, "increment": "2h"})).await;
        let mut command = command(&vault, &Vec::from_iter(line.split(' ')));
        command.env("VAULT_TOKEN", &token).stdin(std::process::Stdio::piped());
        children.push((command.spawn().unwrap(), token, uses_left));
    }
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    for (mut child, token, uses_left) in children {
        child.kill().unwrap();
        child.wait().unwrap();
        let found = post("lookup", serde_json::json!({"token": token})).await;
        let left = |field: &str| found["data"][field].as_u64().unwrap();
        assert!(left("ttl") > 3_600 && left("num_uses") >= uses_left, "{found}");
    }
}
