//! Long-running commands across a server restart on an empty disk.

use std::fs;
use std::process::Stdio;

use reqwest::Method;
use serde_json::{Value, json};

use super::program::{signal, start, wait_for_text};
use super::{VALUE, command, run_piped};
use crate::vault::Vault;

/// The log index and audit sequence start over, so `run` and `audit tail -f` must reset their cursors.
#[tokio::test]
async fn polling_resumes_after_cluster_reset() {
    let mut vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    for number in 0..20 {
        let body = json!({"name": format!("b/{number}"), "kind": "manual", "value": "v"});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    }
    let script = "trap 'exit 0' TERM; echo \"has $KEY\"; while :; do sleep 0.05; done";
    let mut program = start(&vault, &["--on-rotate", "restart", "--poll", "1s"], script);
    let (stdout_path, trail) = (vault.home().join("out"), vault.home().join("trail"));
    let mut tail = command(&vault, &["audit", "tail", "-f", "--action", "secret.create"]);
    let mut tail = tail.stdout(fs::File::create(&trail).unwrap()).stderr(Stdio::null()).spawn().unwrap();
    wait_for_text(&stdout_path, VALUE).await;
    wait_for_text(&trail, "b/19").await;

    let address = vault.address().to_owned();
    vault.kill();
    fs::remove_dir_all(vault.data_dir()).unwrap();
    vault.set("VAULT_API_LISTEN", &address);
    vault.resume();
    // Drop pooled connections to the killed process.
    vault.http = reqwest::Client::new();
    let body = json!({"name": "a", "kind": "manual", "value": "recreated"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    wait_for_text(&stdout_path, "has recreated").await;
    let body = json!({"name": "the/last", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let records = wait_for_text(&trail, "the/last").await;
    let names: Vec<_> = records
        .lines()
        .map(|record| serde_json::from_str::<Value>(record).unwrap()["name"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(names[names.len() - 3..], ["b/19", "a", "the/last"], "{records}");
    signal(&program, "TERM");
    assert_eq!(program.wait().unwrap().code(), Some(0));
    tail.kill().unwrap();
    tail.wait().unwrap();
}
