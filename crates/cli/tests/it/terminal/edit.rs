//! `secret edit`, which opens an editor on an in-memory file.

use serde_json::{Value, json};

use super::{command, expect_code, read_value, run, run_piped, shell_in_pty};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn edits_secret_and_removes_temp_file() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "the old value");
    // The editor prints the file's path and any token that it inherited.
    let editor = "f() { echo \"at $1 ${VAULT_TOKEN:-none}\"; sed -i s/old/new/ \"$1\"; }; f";
    let line = format!("EDITOR='{editor}' {} secret edit a", env!("CARGO_BIN_EXE_hyperion-vault"));
    let (code, transcript) = shell_in_pty(&vault, &line, &[]);
    assert!(code == Some(0) && transcript.contains("updated a (version 2)"), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, "the new value");
    let at = transcript.lines().find_map(|line| line.strip_prefix("at ")).unwrap();
    let (path, token) = at.trim().rsplit_once(' ').unwrap();
    assert!(token == "none" && !std::path::Path::new(path).exists(), "{at}");

    let edit = |editor: &str, name: &str| {
        command(&vault, &["secret", "edit", name]).env("EDITOR", editor).output().unwrap()
    };
    expect_code(&edit("true", "a"), 0, "nothing was changed");
    expect_code(&edit("false", "a"), 1, "the editor");
    expect_code(&edit("true", "no/such"), 3, "no such secret");
    expect_code(&edit("truncate -s 0", "a"), 1, "the edited file is empty");
    assert_eq!(read_value(&vault, "a").await, "the new value");
}

#[tokio::test]
async fn edits_map_as_yaml_preserving_types() {
    let vault = Vault::start(&[]);
    let map = r#"{"PORT": 5432, "HOST": "db"}"#;
    run_piped(&vault, &["secret", "import", "-", "--into", "app", "--yes"], map);
    let edit =
        |editor: &str| command(&vault, &["secret", "edit", "app"]).env("EDITOR", editor).output().unwrap();
    expect_code(&edit("sed -i s/db/other/"), 0, "updated app (version 2)");
    let read: Value = serde_json::from_slice(&run(&vault, &["secret", "get", "app"]).stdout).unwrap();
    assert_eq!(read, json!({"PORT": 5432, "HOST": "other"}));
    expect_code(&edit("sed -i 1s/^/[/"), 1, "YAML");
}

/// Regression test: every retry after a conflict used to fail too.
#[tokio::test]
async fn second_save_overwrites_conflict() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "old");
    let program = env!("CARGO_BIN_EXE_hyperion-vault");
    let other = format!("printf other | VAULT_TOKEN={ADMIN} {program} secret put a");
    let script = format!("[ -e once ] || {{ touch once; {other}; }}\necho mine > \"$1\"\n");
    std::fs::write(vault.home().join("editor"), script).unwrap();
    let line = format!("EDITOR='sh ./editor' {program} secret edit a");
    let (code, transcript) = shell_in_pty(&vault, &line, &[("to cancel: ", "")]);
    assert!(code == Some(0) && transcript.contains("changed while you were editing"), "{transcript}");
    assert!(transcript.contains("updated a (version 3)"), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, "mine");
}
