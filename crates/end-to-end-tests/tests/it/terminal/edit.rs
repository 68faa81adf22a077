//! `secret edit`, which opens an editor on an in-memory file.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;

use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::prerequisite::has;
use serde_json::{Value, json};

use super::{command, expect_code, read_value, run, run_piped, shell_in_pty};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn edits_secret_and_removes_temp_file() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "the old value");
    // The editor prints the file's path and any token that it inherited.
    let editor = "f() { echo \"at $1 ${VAULT_TOKEN:-none}\"; sed -i s/old/new/ \"$1\"; }; f";
    let line = format!("EDITOR='{editor}' {} secret edit a", executable::path());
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
async fn edit_keeps_a_stored_nul_or_byte_order_mark() {
    let vault = Vault::start(&[]);
    for value in ["old\0value", "\u{feff}old value"] {
        expect_code(&run_piped(&vault, &["secret", "put", "a", "--exact"], value), 0, "");
        let edited = command(&vault, &["secret", "edit", "a"]).env("EDITOR", "sed -i s/old/new/").output();
        expect_code(&edited.unwrap(), 0, "updated a");
        assert_eq!(read_value(&vault, "a").await, value.replace("old", "new"));
    }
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
    expect_code(&edit("sed -i 's/\"other\"/#abc/'"), 1, "quote a value that starts with #");
}

/// Regression test: Vim kept the value if it was called `vi`, or if a vimrc enabled undo or backup files.
#[tokio::test]
async fn editors_leave_no_copy_in_home() {
    if !["vim", "nvim", "nano"].into_iter().all(has) {
        return;
    }
    let vault = Vault::start(&[]);
    let (home, wrapper) = (vault.home().join("user"), vault.home().join("wrapper"));
    fs::create_dir_all(home.join(".config/nvim")).unwrap();
    let vimrc = "set nocompatible undofile undodir=~ backup backupdir=~ backupskip= directory=~\n";
    fs::write(home.join(".vimrc"), vimrc).unwrap();
    fs::write(home.join(".config/nvim/init.vim"), vimrc).unwrap();
    fs::write(home.join(".nanorc"), format!("set backup\nset backupdir {}\n", home.display())).unwrap();
    let vim = Command::new("sh").args(["-c", "command -v vim"]).output().unwrap().stdout;
    symlink(String::from_utf8(vim).unwrap().trim(), vault.home().join("vi")).unwrap();
    fs::write(&wrapper, "#!/bin/sh\nexec vim \"$@\"\n").unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o700)).unwrap();
    let (vim_keys, nano_keys) = ("ccnew\x1b:wq", "\x0bnew\x13\x18");
    for (editor, keys) in
        [("", vim_keys), ("vim", vim_keys), ("nvim", vim_keys), ("./wrapper", vim_keys), ("nano", nano_keys)]
    {
        run_piped(&vault, &["secret", "put", "a"], "walnut");
        let program = executable::path();
        let line = format!(
            "HOME=$PWD/user XDG_CONFIG_HOME=$PWD/user/.config PATH=$PWD:$PATH TERM=vt100 EDITOR={editor} {program} secret edit a"
        );
        let (code, transcript) = shell_in_pty(&vault, &line, &[("walnut", keys)]);
        assert_eq!((code, read_value(&vault, "a").await), (Some(0), json!("new")), "{editor}: {transcript}");
        let found = Command::new("grep").args(["-rl", "walnut"]).arg(&home).output().unwrap();
        assert_eq!(found.status.code(), Some(1), "{editor}: {}", String::from_utf8_lossy(&found.stdout));
    }
}

/// Regression test: every retry after a conflict used to fail too.
#[tokio::test]
async fn second_save_overwrites_conflict() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "old");
    let program = executable::path();
    let other = format!("printf other | VAULT_TOKEN={ADMIN} {program} secret put a");
    let script = format!("[ -e once ] || {{ touch once; {other}; }}\necho mine > \"$1\"\n");
    fs::write(vault.home().join("editor"), script).unwrap();
    let line = format!("EDITOR='sh ./editor' {program} secret edit a");
    let (code, transcript) = shell_in_pty(&vault, &line, &[("to cancel: ", "")]);
    assert!(code == Some(0) && transcript.contains("changed while you were editing"), "{transcript}");
    assert!(transcript.contains("updated a (version 3)"), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, "mine");
}
