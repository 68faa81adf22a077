//! Backup and restore through the snapshot commands of Vault's clients.

use std::fs;
use std::process::{Command, Output};

use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::tools;
use reqwest::Method;
use serde_json::json;

use super::{content, put};
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault, expect};

const SNAPSHOT: &str = "/v1/sys/storage/raft/snapshot";
const FORCE: &str = "/v1/sys/storage/raft/snapshot-force";
/// Saved from a newly initialized server whose keys were discarded.
const FROM_OPENBAO: &[u8] =
    include_bytes!("../../../../backup-format/tests/vectors/refused-openbao-2.7.2.snap");

fn run_client(client: &mut Command, vault: &Vault, token: &str) -> Output {
    client.env_clear().env("HOME", vault.home()).current_dir(vault.home());
    client
        .env("VAULT_ADDR", format!("http://{}", vault.address()))
        .env("VAULT_TOKEN", token)
        .output()
        .unwrap()
}

fn bao(vault: &Vault, token: &str, words: &str) -> Output {
    let mut bao = Command::new(OpenBao::program());
    run_client(bao.args(["operator", "raft", "snapshot"]).args(words.split(' ')), vault, token)
}

async fn token_for(vault: &Vault, path: &str, capabilities: &[&str]) -> String {
    let policy = json!({"policy": format!("path {path:?} {{ capabilities = {capabilities:?} }}")});
    let written = vault.admin(Method::PUT, "/v1/sys/policies/acl/job").json(&policy).send().await.unwrap();
    assert!(written.status().is_success());
    let created =
        vault.expect(Method::POST, "/v1/auth/token/create", json!({"policies": ["job"]}), 200).await;
    created["auth"]["client_token"].as_str().unwrap().to_owned()
}

async fn value(vault: &Vault) -> String {
    expect(vault.request(Method::GET, "/v1/secrets/a"), 200).await["value"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn bao_saves_a_file_that_both_clis_restore() {
    let vault = Vault::start(&[]);
    // Large enough for several parts.
    let saved = "x".repeat(300_000);
    put(&vault, "a", &saved).await;
    let job = token_for(&vault, "sys/storage/raft/snapshot", &["read"]).await;
    expect_code(&bao(&vault, &job, "save file"), 0, "");
    expect_code(&run(&vault, &["backup", "verify", "file"]), 0, "secrets: 1");

    let new = Vault::start(&[]);
    fs::copy(vault.home().join("file"), new.home().join("file")).unwrap();
    expect_code(&run(&new, &["restore", "file", "--yes"]), 0, "restored");
    assert!(value(&new).await == saved);
    put(&new, "a", "later").await;
    expect_code(&bao(&new, ADMIN, "restore file"), 2, "restore with -force");
    assert_eq!(value(&new).await, "later");
    expect_code(&bao(&new, ADMIN, "restore -force file"), 0, "");
    assert!(value(&new).await == saved);
}

#[tokio::test]
async fn hvac_saves_and_restores() {
    const SCRIPT: &str = "
import hvac
client = hvac.Client()
file = client.sys.take_raft_snapshot().content
client.secrets.kv.v2.create_or_update_secret('a', {'value': 'later'})
client.sys.restore_raft_snapshot(file)
";
    let mut python = Command::new(tools::installed("vault-clients").join("bin/python"));
    let vault = Vault::start(&[]);
    put(&vault, "a", "saved").await;
    expect_code(&run_client(python.args(["-c", SCRIPT]), &vault, ADMIN), 0, "");
    assert_eq!(value(&vault).await, "saved");
}

#[tokio::test]
async fn refused_requests_change_nothing() {
    let vault = Vault::start(&[]);
    put(&vault, "a", "saved").await;
    let file = vault.admin(Method::GET, SNAPSHOT).send().await.unwrap().bytes().await.unwrap().to_vec();
    put(&vault, "a", "later").await;

    let auditor = token_for(&vault, "*", &["read", "list"]).await;
    let denied = expect(vault.request(Method::GET, SNAPSHOT).bearer_auth(auditor), 403).await;
    assert!(denied.to_string().contains("a rule without wildcards"), "{denied}");
    let operator = token_for(&vault, "sys/storage/raft/snapshot*", &["update", "sudo"]).await;
    let before = content(&vault).await;
    for path in [SNAPSHOT, FORCE] {
        expect(vault.request(Method::POST, path).bearer_auth(&operator).body(file.clone()), 403).await;
    }
    for (query, body, reason) in [
        ("", &file[..file.len() - 1], "truncated"),
        ("", FROM_OPENBAO, "hyperion-vault migrate"),
        ("?dry_run=true", file.as_slice(), "no query parameters"),
    ] {
        let error =
            expect(vault.admin(Method::POST, &format!("{FORCE}{query}")).body(body.to_vec()), 400).await;
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(content(&vault).await, before);

    let created = vault.expect(Method::POST, "/v1/auth/token/create", json!({"num_uses": 1}), 200).await;
    let single_use = created["auth"]["client_token"].as_str().unwrap();
    let denied =
        expect(vault.request(Method::POST, SNAPSHOT).bearer_auth(single_use).body(file.clone()), 403).await;
    assert!(denied.to_string().contains("no uses left"), "{denied}");

    // `curl --data-binary` labels any file as a form.
    let as_curl =
        vault.admin(Method::POST, SNAPSHOT).header("content-type", "application/x-www-form-urlencoded");
    expect(as_curl.body(file), 204).await;
    assert_eq!(value(&vault).await, "saved");
}

#[tokio::test]
async fn reviews_agree_on_who_saves_a_snapshot() {
    let vault = Vault::start(&[]);
    for (rule, status) in [("sys/*", 403), ("*", 200), ("sys/storage/raft/snapshot", 200)] {
        let token = token_for(&vault, rule, &["read", "update", "sudo"]).await;
        let response = vault.request(Method::GET, SNAPSHOT).bearer_auth(token).send().await.unwrap();
        assert_eq!(response.status(), status, "{rule}");
        let review = run(&vault, &["access", "who-can", "read", "/sys/storage/raft/snapshot"]);
        assert!(review.status.success(), "{review:?}");
        assert_eq!(String::from_utf8_lossy(&review.stdout).contains("job"), status == 200, "{review:?}");
    }
}
