//! Conditional writes: `--if-version`, and commands that write back a version that they read.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use hyperion_vault_fixtures::prerequisite;
use reqwest::Method;
use serde_json::json;

use super::{command, expect_code, policy_token, read_until, read_value, run, run_piped, shell_line};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn policy_token_writes_cas_required_secret() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let policy = r#"path "secret/*" { capabilities = ["create", "read", "update", "patch", "list"] }"#;
    let token = policy_token(&vault, policy).await;
    vault.expect(Method::POST, "/v1/secret/config", json!({"cas_required": true}), 204).await;
    fs::write(vault.home().join("v"), "KEY=old").unwrap();
    for (line, code, expected) in [
        ("put a --value-file v --if-version 0", 0, "created"),
        ("put a --value-file v", 1, "--if-version"),
        ("put a --value-file v --if-version 1", 0, "version 2"),
        ("rollback a --to 1 --if-version 2", 0, "version 3"),
        ("edit a", 0, "version 4"),
        ("put map --field A --value-file v", 0, "created"),
        ("put map --field B --value-file v", 0, "version 2"),
        ("import v --into map --yes", 0, "1 secret"),
        ("get map --field version", 0, "3"),
    ] {
        let mut cli = command(&vault, &["secret"]);
        cli.args(line.split(' ')).env("VAULT_TOKEN", &token).env("EDITOR", "sed -i s/old/new/");
        expect_code(&cli.output().unwrap(), code, expected);
    }
}

#[tokio::test]
async fn wrong_version_changes_nothing() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "f/a"], "first");
    run_piped(&vault, &["secret", "put", "f/a"], "second");
    run_piped(&vault, &["secret", "put", "map", "--field", "A"], "first");
    run(&vault, &["secret", "put", "auto", "--kind", "automatic", "--rotate-every", "1d"]);
    fs::write(vault.home().join("v"), "third").unwrap();
    let before = run(&vault, &["secret", "list", "--json"]).stdout;
    for (line, code, expected) in [
        ("put f/a --value-file v", 1, "--if-version does not match"),
        ("put f/a --value-file v --binary", 1, "--if-version does not match"),
        ("put map --value-file v --field A", 1, "--if-version does not match"),
        ("set f/a --keep 3", 1, "--if-version does not match"),
        ("rollback f/a --to 1", 1, "--if-version does not match"),
        ("rotate auto", 1, "--if-version does not match"),
        ("delete f/a --yes", 1, "--if-version does not match"),
        ("cp f/a b", 1, "--if-version does not match"),
        ("mv f/a b", 1, "--if-version does not match"),
        ("put new --value-file v --kind manual", 3, "no such secret"),
        ("put new --value-file v --binary", 3, "no such secret"),
        ("put new --value-file v --field A", 3, "no such secret"),
        ("delete f/ --yes", 1, "single secret"),
        ("mv f g", 1, "single secret"),
        ("delete f/a --version 1 --yes", 2, "cannot be used with"),
    ] {
        let mut cli = command(&vault, &["secret"]);
        expect_code(&cli.args(line.split(' ')).arg("--if-version=7").output().unwrap(), code, expected);
    }
    assert_eq!(run(&vault, &["secret", "list", "--json"]).stdout, before);
}

#[tokio::test]
async fn edit_detects_recreated_secret() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "old");
    let cli = format!("VAULT_TOKEN={ADMIN} {}", shell_line(&["secret"]));
    let editor = format!("{cli} delete a --yes; echo recreated | {cli} put a; echo mine >");
    let output = command(&vault, &["secret", "edit", "a"]).env("EDITOR", editor).output().unwrap();
    expect_code(&output, 1, "changed while you were editing");
    assert_eq!(read_value(&vault, "a").await, "recreated");
}

#[tokio::test]
async fn import_keeps_change_made_after_preview() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "app/KEY"], "old");
    fs::write(vault.home().join(".env"), "KEY=imported").unwrap();
    let import = shell_line(&["secret", "import", ".env", "--into", "app", "--each"]);
    let mut child = prerequisite::command("script")
        .args(["--quiet", "--return", "--flush", "--command", &import, "/dev/null"])
        .env_clear()
        .envs(command(&vault, &[]).get_envs().map(|(name, value)| (name, value.unwrap())))
        .current_dir(vault.home())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    read_until(child.stdout.as_mut().unwrap(), "Type 'yes'", &mut Vec::new());
    run_piped(&vault, &["secret", "put", "app/KEY"], "concurrent");
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"yes\n").unwrap();
    expect_code(&child.wait_with_output().unwrap(), 1, "changed after the preview");
    assert_eq!(read_value(&vault, "app/KEY").await, "concurrent");
}

#[tokio::test]
async fn import_names_the_missing_list_capability() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let policy = r#"path "secret/data/*" { capabilities = ["create", "read", "update"] }"#;
    let token = policy_token(&vault, policy).await;
    fs::write(vault.home().join("v"), "A=1\nB=2").unwrap();
    for (code, expected) in [(0, "imported 2 secrets"), (1, "needs `list`")] {
        let mut cli = command(&vault, &["secret", "import", "v", "--into", "app", "--each", "--yes"]);
        expect_code(&cli.env("VAULT_TOKEN", &token).output().unwrap(), code, expected);
    }
}
