//! `hyperion-vault cluster recover` on the files of one node.

mod check;

use std::path::Path;
use std::process::{Command, Output};

use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::trail::records;
use crate::vault::{MASTER_KEY, Vault, expect};

fn recover(data_dir: &Path, more: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_hyperion-vault"))
        .env_clear()
        .args(["cluster", "recover", "--data-dir"])
        .arg(data_dir)
        .args(more)
        .output()
        .unwrap()
}

fn complaint(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr.clone()).unwrap()
}

async fn cluster_id(vault: &Vault) -> String {
    let cluster = vault.expect(Method::GET, "/v1/admin/cluster", Value::Null, 200).await;
    cluster["cluster_id"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_recovered_node_has_what_it_had_and_is_another_cluster() {
    let mut vault = Vault::start(&[]);
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "x"}), 201)
        .await;
    let formed = cluster_id(&vault).await;
    vault.kill();
    let output = recover(&vault.data_dir(), &["--yes"]);
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said.starts_with("node 1 is now a single-node cluster; its log is kept up to entry "), "{said}");
    vault.resume();
    assert_eq!(expect(vault.request(Method::GET, "/v1/secrets/a"), 200).await["value"], "x");
    assert_ne!(cluster_id(&vault).await, formed);
}

#[tokio::test]
async fn nothing_is_done_unasked_or_to_a_node_that_runs() {
    let mut vault = Vault::start(&[]);
    let formed = cluster_id(&vault).await;
    let in_use = complaint(&recover(&vault.data_dir(), &["--yes"]));
    assert!(
        in_use.contains("nothing was changed") && in_use.contains("in use by another process"),
        "{in_use}"
    );
    vault.terminate();
    let unasked = complaint(&recover(&vault.data_dir(), &[]));
    assert!(unasked.contains("pass --yes to proceed"), "{unasked}");
    vault.resume();
    assert_eq!(cluster_id(&vault).await, formed);
}

#[test]
fn where_there_is_no_vault_none_is_made() {
    let home = TempDir::new().unwrap();
    let data_dir = home.path().join("data");
    let said = complaint(&recover(&data_dir, &["--yes"]));
    assert!(
        said.contains(&format!("there is no vault at {}", data_dir.join("vault.redb").display())),
        "{said}"
    );
    assert!(!data_dir.exists());
}

/// The command as an operator has it, beside the vault's own settings.
pub(crate) fn recover_admin(vault: &Vault, master_key: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_hyperion-vault"))
        .env_clear()
        .envs([("VAULT_KMS_MODE", "local"), ("VAULT_LOCAL_MASTER_KEY", master_key)])
        .args(["cluster", "recover-admin", "--yes", "--data-dir"])
        .arg(vault.data_dir())
        .output()
        .unwrap()
}

/// There was no way back in but to begin anew.
#[tokio::test]
async fn who_lost_the_last_admin_token_makes_another_on_a_stopped_node() {
    let mut vault = Vault::start(&[]);
    let in_use = complaint(&recover_admin(&vault, MASTER_KEY));
    assert!(in_use.contains("in use by another process"), "{in_use}");
    vault.terminate();
    let other_key = MASTER_KEY.replace("dG", "dH");
    assert!(
        complaint(&recover_admin(&vault, &other_key))
            .contains("failed to unwrap the cluster's integrity key")
    );

    let output = recover_admin(&vault, MASTER_KEY);
    let token = String::from_utf8(output.stdout).unwrap().trim().to_owned();
    assert!(token.starts_with("hvt_"), "{:?}", String::from_utf8(output.stderr));
    let order = vault.data_dir().join("vault.admin-order");
    let kept = std::fs::read_to_string(&order).unwrap();
    assert!(!kept.contains(&token));
    vault.resume();
    let with_it = |vault: &Vault, method, path: &str| vault.request(method, path).bearer_auth(&token);
    expect(with_it(&vault, Method::DELETE, "/v1/tokens/bootstrap-admin"), 204).await;
    assert!(!order.exists());
    let told = records(&vault).into_iter().find(|record| record["action"] == "token.recover").unwrap();
    assert_eq!((&told["name"], &told["outcome"]), (&json!("recovered-admin"), &json!("ok")));

    // The order itself is worth nothing to who finds it, nor is one that somebody else wrote.
    expect(with_it(&vault, Method::DELETE, "/v1/tokens/recovered-admin"), 204).await;
    let forged = format!("{}{}\n", &kept[..kept.len() - 65], "0".repeat(64));
    for old in [kept, forged] {
        vault.terminate();
        std::fs::write(&order, old).unwrap();
        vault.resume();
        expect(with_it(&vault, Method::GET, "/v1/tokens"), 401).await;
    }
}
