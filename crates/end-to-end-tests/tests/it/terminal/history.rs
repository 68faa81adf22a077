//! The `secret history`, `diff`, `rollback`, `delete` and `undelete` commands.

use reqwest::Method;
use serde_json::Value;

use super::layers::{cli, create, stdout};
use super::{expect_code, read_value, run, run_in_pty, run_piped};
use crate::vault::Vault;

#[tokio::test]
async fn shows_history_diffs_and_rolls_back() {
    let vault = Vault::start(&[]);
    for value in ["first", "second", "third"] {
        run_piped(&vault, &["secret", "put", "a"], value);
    }
    let (code, transcript) = run_in_pty(&vault, &["secret", "history", "a"], &[]);
    assert!(
        code == Some(0) && transcript.contains("current") && transcript.contains("bootstrap-admin"),
        "{transcript}"
    );
    let history: Value =
        serde_json::from_slice(&run(&vault, &["secret", "history", "a", "--json"]).stdout).unwrap();
    assert_eq!(history.as_array().unwrap().len(), 3);

    let (code, transcript) = run_in_pty(&vault, &["secret", "diff", "a", "--version", "1"], &[]);
    assert!(code == Some(0) && transcript.contains("value") && !transcript.contains("first"), "{transcript}");
    expect_code(&run(&vault, &["secret", "diff", "a", "--reveal"]), 0, "second");
    run_piped(&vault, &["secret", "put", "lines"], "one\ntwo");
    run_piped(&vault, &["secret", "put", "lines", "--binary"], [0, 0xff]);
    let lines = run(&vault, &["secret", "diff", "lines", "--reveal"]);
    expect_code(&lines, 0, "~ value\n  - one\n  - two\n  + (2 bytes of binary data)\n");
    expect_code(
        &run(&vault, &["secret", "rollback", "a", "--to", "1"]),
        0,
        "rolled back a to version 1 (new version 4)",
    );
    assert_eq!(read_value(&vault, "a").await, "first");
    expect_code(&run(&vault, &["secret", "diff", "a", "--version", "1"]), 0, "no difference");
}

#[tokio::test]
async fn destroys_version_and_limits_retention() {
    let vault = Vault::start(&[]);
    for value in ["first", "pasted by mistake", "third"] {
        run_piped(&vault, &["secret", "put", "a"], value);
    }
    let remove = |version: &str| run(&vault, &["secret", "delete", "a", "--version", version, "--yes"]);
    expect_code(&remove("2"), 0, "destroyed version 2 of a");
    assert_ne!(run(&vault, &["secret", "get", "a", "--version", "2"]).status.code(), Some(0));
    for gone in ["2", "3", "9"] {
        assert_ne!(remove(gone).status.code(), Some(0), "{gone}");
    }
    assert_eq!(read_value(&vault, "a").await, "third");

    let set = run(&vault, &["secret", "set", "a", "--keep", "0", "--metadata", "owner=b"]);
    expect_code(&set, 0, "updated the settings of a");
    run_piped(&vault, &["secret", "put", "a"], "fourth");
    let history = run(&vault, &["secret", "history", "a", "--json"]);
    let history: Value = serde_json::from_slice(&history.stdout).unwrap();
    assert_eq!(history.as_array().unwrap().len(), 1, "{history}");
    assert_ne!(run(&vault, &["secret", "set", "a"]).status.code(), Some(0));
}

#[tokio::test]
async fn folder_diff_hides_values() {
    let vault = Vault::start(&[]);
    for (name, value) in [("a/x", "one"), ("a/y", "same"), ("b/x", "two"), ("b/y", "same"), ("b/z", "three")]
    {
        run_piped(&vault, &["secret", "put", name], value);
    }
    let output = run(&vault, &["secret", "diff", "a", "b"]);
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "~ x\n+ z\n");
}

#[tokio::test]
async fn undeletes_unless_permanently_deleted() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "kept");
    expect_code(&run(&vault, &["secret", "delete", "a", "--yes"]), 0, "deleted a");
    vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 404).await;
    expect_code(&run(&vault, &["secret", "list", "--deleted"]), 0, "a ");
    for command in ["get", "history"] {
        expect_code(&run(&vault, &["secret", command, "a"]), 3, "restore it with `secret undelete`");
    }
    run_piped(&vault, &["secret", "put", "a"], "another");
    expect_code(&run(&vault, &["secret", "undelete", "a"]), 1, "`secret mv a`");
    expect_code(&run(&vault, &["secret", "mv", "a", "b"]), 0, "moved a to b");
    let (code, transcript) = run_in_pty(&vault, &["secret", "undelete", "a"], &[]);
    assert!(code == Some(0) && transcript.contains("restored a (version"), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, "kept");
    expect_code(&run(&vault, &["secret", "delete", "a", "--forever", "--yes"]), 0, "deleted a");
    expect_code(&run(&vault, &["secret", "undelete", "a"]), 3, "");

    // The ID in the last column selects among deleted secrets with the same name.
    for value in ["one", "two"] {
        run_piped(&vault, &["secret", "put", "twice"], value);
        run(&vault, &["secret", "delete", "twice", "--yes"]);
    }
    let listed = String::from_utf8(run(&vault, &["secret", "list", "--deleted"]).stdout).unwrap();
    let id = listed.lines().nth(1).unwrap().rsplit(' ').next().unwrap();
    expect_code(&run(&vault, &["secret", "undelete", "twice", "--id", id]), 0, "restored twice (version");
}

#[tokio::test]
async fn deletes_and_undeletes_folder() {
    let vault = Vault::start(&[]);
    for name in ["a/x", "a/b/y", "ab"] {
        run_piped(&vault, &["secret", "put", name], "kept");
    }
    let (code, transcript) = run_in_pty(&vault, &["secret", "rm", "a/"], &[("to continue: ", "no")]);
    assert!(code == Some(1) && transcript.contains("2 secrets"), "{transcript}");
    expect_code(&run(&vault, &["secret", "rm", "a/", "--yes"]), 0, "deleted a/b/y\ndeleted a/x\n");
    expect_code(&run(&vault, &["secret", "rm", "a/", "--yes"]), 1, "no secrets found in a/");
    assert_eq!(read_value(&vault, "ab").await, "kept");
    run_piped(&vault, &["secret", "put", "a/x"], "new");
    let back = run(&vault, &["secret", "undelete", "a/"]);
    expect_code(&back, 0, "restored a/b/y (version 1)\na/x already exists\n");
    assert_eq!(read_value(&vault, "a/x").await, "new");
}

/// Regression test: undeleting a folder also restored secrets that had been deleted before it.
#[tokio::test]
async fn folder_undelete_leaves_older_deletions() {
    let vault = Vault::start(&[]);
    for name in ["a/leaked", "a/x", "a/y", "a/z"] {
        create(&vault, name, "kept".into()).await;
    }
    for name in ["a/z", "a/leaked", "a/"] {
        stdout(cli(&vault, &format!("secret delete {name} --yes")));
    }
    let restored = cli(&vault, "secret undelete a/");
    expect_code(&restored, 0, "did not restore 2 secrets deleted earlier");
    assert_eq!(stdout(restored), "restored a/x (version 1)\nrestored a/y (version 1)\n");
    let rest = stdout(cli(&vault, "secret undelete a/ --all"));
    assert_eq!(rest, "restored a/leaked (version 1)\nrestored a/z (version 1)\n");
}
