//! `hyperion-vault cluster check`, and the repair at the next start.

use std::fs;

use hyperion_vault_fixtures::executable;

use super::*;
use crate::backup::{backup, restore};

fn check(data_dir: &Path) -> Output {
    let mut command = Command::new(executable::path());
    command.env_clear().args(["cluster", "check", "--data-dir"]).arg(data_dir).output().unwrap()
}

fn assert_intact(vault: &Vault) {
    let output = check(&vault.data_dir());
    assert!(output.status.success() && output.stdout.starts_with(b"no damage found"), "{output:?}");
}

/// Regression: listing and backup failed permanently, and the secret couldn't be deleted.
#[tokio::test]
async fn reports_and_repairs_corrupt_row() {
    let mut vault = Vault::start(&[]);
    let secret = json!({"name": "db/victim", "kind": "manual", "value": "x", "description": "find-me"});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    // A restore moves the rows to the second slot, where their stored keys differ.
    assert!(restore(&vault, "", backup(&vault).await).await.status().is_success());
    assert!(error_output(&check(&vault.data_dir())).contains("in use by another process"));
    vault.terminate();
    assert_intact(&vault);

    let path = vault.data_dir().join("vault.redb");
    let mut state = fs::read(&path).unwrap();
    while let Some(at) = state.windows(7).position(|bytes| bytes == b"find-me") {
        state[at] ^= 1;
    }
    fs::write(&path, state).unwrap();
    let output = check(&vault.data_dir());
    assert!(error_output(&output).contains("no data was lost"), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains(r#"secret "db/victim""#), "{output:?}");

    vault.resume();
    assert_eq!(vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await[0]["description"], "find-me");
    backup(&vault).await;
    vault.expect(Method::DELETE, "/v1/secrets/db/victim", Value::Null, 204).await;
    vault.terminate();
    assert!(vault.log().contains("rebuilding the state"));
    assert_intact(&vault);
}

#[test]
fn missing_vault_is_not_created_by_check() {
    let home = TempDir::new().unwrap();
    assert!(error_output(&check(home.path())).contains("there is no vault at"));
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 0);
}
