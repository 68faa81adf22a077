//! `env history`, `env rollback` and `env edit`.

use std::fs;

use reqwest::Method;
use serde_json::{Value, json};

use super::{command, expect_code, run, shell_in_pty, shell_line};
use crate::callers::token_with_permissions;
use crate::vault::Vault;

const MAP: &str = "/v1/secrets/shop/prod";

async fn with_project(variables: Value) -> Vault {
    let vault = Vault::start(&[]);
    let project = json!({"environments": [{"name": "prod", "variables": variables.to_string()}]});
    vault.expect(Method::PUT, "/v1/admin/projects/shop", project, 200).await;
    fs::write(vault.home().join(".hyperion-vault.toml"), "project = \"shop\"\nenvironment = \"prod\"\n")
        .unwrap();
    vault
}

async fn data(vault: &Vault) -> Value {
    vault.expect(Method::GET, MAP, Value::Null, 200).await["data"].take()
}

/// Regression test: twelve changes to other variables erased a key's only previous value.
#[tokio::test]
async fn recovers_one_variable_after_other_changes() {
    let vault = with_project(json!({"signing.key": "the only copy"})).await;
    for number in 0..13 {
        vault.expect(Method::PUT, MAP, json!({"data": {"signing.key": "mistake", "N": number}}), 200).await;
    }
    for (line, code, expected) in [
        ("env history SIGNING_KEY", 0, "changed signing.key"),
        ("secret history shop/prod", 0, "changed N"),
        ("env rollback SIGNING_KEY", 0, "SIGNING_KEY in shop/prod (new version 15)"),
        ("env rollback SIGNING_KEY --to 1", 0, "already up to date"),
        ("env rollback TYPO", 1, "has no variable TYPO"),
        ("env rollback TYPO --to 1", 1, "has no variable TYPO"),
    ] {
        expect_code(&run(&vault, &Vec::from_iter(line.split(' '))), code, expected);
    }
    assert_eq!(data(&vault).await, json!({"signing.key": "the only copy", "N": 12}));
    expect_code(
        &run(&vault, &["secret", "rollback", "shop/prod", "--to=1", "--field=N"]),
        1,
        "that version has no such key",
    );
    expect_code(
        &run(&vault, &["secret", "rollback", "shop/prod", "--to=2", "--field=N"]),
        0,
        "N in shop/prod",
    );
    assert_eq!(data(&vault).await, json!({"signing.key": "the only copy", "N": 0}));
}

#[tokio::test]
async fn edit_merges_other_keys_and_names_the_author_of_a_conflict() {
    let vault = with_project(json!({"A": "a", "B": "b", "PORT": 1})).await;
    let ada = token_with_permissions(&vault, "ada", &[("update", "shop/prod")]).await;
    let put = format!("VAULT_TOKEN={ada} {}", shell_line(&["secret", "put", "shop/prod", "--field"]));
    let edit = |editor: &str| command(&vault, &["env", "edit"]).env("EDITOR", editor).output().unwrap();
    expect_code(&edit(&format!("echo hers | {put} B; sed -i 's/^A=.*/NEW=x/'")), 0, "version 3");
    assert_eq!(data(&vault).await, json!({"B": "hers", "NEW": "x", "PORT": 1}));
    expect_code(&edit("echo 'C=pass #word' >>"), 1, "quote the value");

    let script = format!(
        "[ -e once ] && exit\ntouch once; echo 2 | {put} B; echo 2 | {put} NEW; sed -i s/^B=hers/B=mine/ \"$1\"\n"
    );
    fs::write(vault.home().join("editor"), script).unwrap();
    let line = format!("EDITOR='sh ./editor' {}", shell_line(&["env", "edit"]));
    let (code, transcript) = shell_in_pty(&vault, &line, &[("to cancel: ", "")]);
    assert!(code == Some(0) && transcript.contains("ada changed B (see"), "{transcript}");
    assert_eq!(data(&vault).await, json!({"B": "mine", "NEW": "2", "PORT": 1}));
}
