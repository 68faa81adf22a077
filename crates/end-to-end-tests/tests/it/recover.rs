//! `hyperion-vault cluster recover` on the files of one node.

mod check;

use std::path::Path;
use std::process::{Command, Output};

use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::audit_log::records;
use crate::vault::{MASTER_KEY, Vault, expect};

fn recover(data_dir: &Path, more: &[&str]) -> Output {
    Command::new(executable::path())
        .env_clear()
        .args(["cluster", "recover", "--data-dir"])
        .arg(data_dir)
        .args(more)
        .output()
        .unwrap()
}

fn error_output(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr.clone()).unwrap()
}

async fn cluster_id(vault: &Vault) -> String {
    let cluster = vault.expect(Method::GET, "/v1/admin/cluster", Value::Null, 200).await;
    cluster["cluster_id"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn recovery_keeps_data_and_changes_cluster_id() {
    let mut vault = Vault::start(&[]);
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "x"}), 201)
        .await;
    let formed = cluster_id(&vault).await;
    vault.kill();
    let output = recover(&vault.data_dir(), &["--yes"]);
    assert!(output.status.success(), "{output:?}");
    let message = String::from_utf8(output.stdout).unwrap();
    assert!(
        message.starts_with("node 1 is now a single-node cluster; its log is kept up to entry "),
        "{message}"
    );
    vault.resume();
    assert_eq!(expect(vault.request(Method::GET, "/v1/secrets/a"), 200).await["value"], "x");
    assert_ne!(cluster_id(&vault).await, formed);
}

#[tokio::test]
async fn requires_confirmation_and_stopped_node() {
    let mut vault = Vault::start(&[]);
    let formed = cluster_id(&vault).await;
    let in_use = error_output(&recover(&vault.data_dir(), &["--yes"]));
    assert!(
        in_use.contains("nothing was changed") && in_use.contains("in use by another process"),
        "{in_use}"
    );
    vault.terminate();
    let unconfirmed = error_output(&recover(&vault.data_dir(), &[]));
    assert!(unconfirmed.contains("pass --yes to proceed"), "{unconfirmed}");
    vault.resume();
    assert_eq!(cluster_id(&vault).await, formed);
}

#[test]
fn missing_vault_is_not_created() {
    let home = TempDir::new().unwrap();
    let data_dir = home.path().join("data");
    let message = error_output(&recover(&data_dir, &["--yes"]));
    assert!(
        message.contains(&format!("there is no vault at {}", data_dir.join("vault.redb").display())),
        "{message}"
    );
    assert!(!data_dir.exists());
}

/// Runs the admin recovery command with the server's settings and the given master key.
pub(crate) fn recover_admin(vault: &Vault, master_key: &str) -> Output {
    Command::new(executable::path())
        .env_clear()
        .envs([("VAULT_KMS_MODE", "local"), ("VAULT_LOCAL_MASTER_KEY", master_key)])
        .args(["cluster", "recover-admin", "--yes", "--data-dir"])
        .arg(vault.data_dir())
        .output()
        .unwrap()
}

/// Regression test: losing the last admin token used to require a new vault.
#[tokio::test]
async fn recovers_admin_token_offline() {
    let mut vault = Vault::start(&[]);
    let in_use = error_output(&recover_admin(&vault, MASTER_KEY));
    assert!(in_use.contains("in use by another process"), "{in_use}");
    vault.terminate();
    let other_key = MASTER_KEY.replace("dG", "dH");
    assert!(
        error_output(&recover_admin(&vault, &other_key))
            .contains("failed to unwrap the cluster's integrity key")
    );

    let output = recover_admin(&vault, MASTER_KEY);
    let token = String::from_utf8(output.stdout).unwrap().trim().to_owned();
    assert!(token.starts_with("hvt_"), "{:?}", String::from_utf8(output.stderr));
    let order = vault.data_dir().join("vault.admin-order");
    let kept = std::fs::read_to_string(&order).unwrap();
    assert!(!kept.contains(&token));
    vault.resume();
    let with_token = |vault: &Vault, method, path: &str| vault.request(method, path).bearer_auth(&token);
    expect(with_token(&vault, Method::DELETE, "/v1/tokens/bootstrap-admin"), 204).await;
    assert!(!order.exists());
    let audit_record =
        records(&vault).into_iter().find(|record| record["action"] == "token.recover").unwrap();
    assert_eq!((&audit_record["name"], &audit_record["outcome"]), (&json!("recovered-admin"), &json!("ok")));

    // Replayed and forged recovery files must not grant access.
    expect(with_token(&vault, Method::DELETE, "/v1/tokens/recovered-admin"), 204).await;
    let forged = format!("{}{}\n", &kept[..kept.len() - 65], "0".repeat(64));
    for old in [kept, forged] {
        vault.terminate();
        std::fs::write(&order, old).unwrap();
        vault.resume();
        expect(with_token(&vault, Method::GET, "/v1/tokens"), 401).await;
    }
}
