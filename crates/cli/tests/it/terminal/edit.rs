//! `secret edit`, which opens an editor on an in-memory file.

use serde_json::{Value, json};

use super::{command, expect_code, piped, run, typed_line, value_of};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn an_editor_changes_a_secret_and_leaves_nothing_behind() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a"], "the old value");
    // The editor prints the file's path and any token that it inherited.
    let editor = "f() { echo \"at $1 ${VAULT_TOKEN:-none}\"; sed -i s/old/new/ \"$1\"; }; f";
    let line = format!("EDITOR='{editor}' {} secret edit a", env!("CARGO_BIN_EXE_hyperion-vault"));
    let (code, shown) = typed_line(&vault, &line, &[]);
    assert!(code == Some(0) && shown.contains("a is at version 2"), "{shown}");
    assert_eq!(value_of(&vault, "a").await, "the new value");
    let at = shown.lines().find_map(|line| line.strip_prefix("at ")).unwrap();
    let (path, token) = at.trim().rsplit_once(' ').unwrap();
    assert!(token == "none" && !std::path::Path::new(path).exists(), "{at}");

    let edit = |editor: &str, name: &str| {
        command(&vault, &["secret", "edit", name]).env("EDITOR", editor).output().unwrap()
    };
    expect_code(&edit("true", "a"), 0, "nothing was changed");
    expect_code(&edit("false", "a"), 1, "the editor");
    expect_code(&edit("true", "no/such"), 3, "no such secret");
    expect_code(&edit("truncate -s 0", "a"), 1, "the editor left nothing");
    assert_eq!(value_of(&vault, "a").await, "the new value");
}

#[tokio::test]
async fn a_map_is_edited_as_yaml_and_keeps_what_is_no_text() {
    let vault = Vault::start(&[]);
    let map = r#"{"PORT": 5432, "HOST": "db"}"#;
    piped(&vault, &["secret", "import", "-", "--into", "app", "--yes"], map);
    let edit =
        |editor: &str| command(&vault, &["secret", "edit", "app"]).env("EDITOR", editor).output().unwrap();
    expect_code(&edit("sed -i s/db/other/"), 0, "app is at version 2");
    let read: Value = serde_json::from_slice(&run(&vault, &["secret", "get", "app"]).stdout).unwrap();
    assert_eq!(read, json!({"PORT": 5432, "HOST": "other"}));
    expect_code(&edit("sed -i 1s/^/[/"), 1, "YAML");
}

/// Regression test: every retry after a conflict used to fail too.
#[tokio::test]
async fn what_somebody_else_changed_meanwhile_is_replaced_once_it_was_told() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a"], "old");
    let program = env!("CARGO_BIN_EXE_hyperion-vault");
    let other = format!("printf other | VAULT_TOKEN={ADMIN} {program} secret put a");
    let script = format!("[ -e once ] || {{ touch once; {other}; }}\necho mine > \"$1\"\n");
    std::fs::write(vault.home().join("editor"), script).unwrap();
    let line = format!("EDITOR='sh ./editor' {program} secret edit a");
    let (code, shown) = typed_line(&vault, &line, &[("gives up: ", "")]);
    assert!(code == Some(0) && shown.contains("changed while you were editing"), "{shown}");
    assert!(shown.contains("a is at version 3"), "{shown}");
    assert_eq!(value_of(&vault, "a").await, "mine");
}
