//! The `secret history`, `diff`, `rollback`, `delete` and `undelete` commands.

use reqwest::Method;
use serde_json::Value;

use super::{expect_code, piped, run, typed, value_of};
use crate::vault::Vault;

#[tokio::test]
async fn an_older_value_is_seen_compared_and_brought_back() {
    let vault = Vault::start(&[]);
    for value in ["first", "second", "third"] {
        piped(&vault, &["secret", "put", "a"], value);
    }
    let (code, shown) = typed(&vault, &["secret", "history", "a"], &[]);
    assert!(code == Some(0) && shown.contains("current") && shown.contains("bootstrap-admin"), "{shown}");
    let history: Value =
        serde_json::from_slice(&run(&vault, &["secret", "history", "a", "--json"]).stdout).unwrap();
    assert_eq!(history.as_array().unwrap().len(), 3);

    let (code, shown) = typed(&vault, &["secret", "diff", "a", "--version", "1"], &[]);
    assert!(code == Some(0) && shown.contains("value") && !shown.contains("first"), "{shown}");
    expect_code(&run(&vault, &["secret", "diff", "a", "--reveal"]), 0, "second");
    piped(&vault, &["secret", "put", "lines"], "one\ntwo");
    piped(&vault, &["secret", "put", "lines", "--binary"], [0, 0xff]);
    let lines = run(&vault, &["secret", "diff", "lines", "--reveal"]);
    expect_code(&lines, 0, "~ value\n  - one\n  - two\n  + (2 bytes that are no text)\n");
    expect_code(&run(&vault, &["secret", "rollback", "a", "--to", "1"]), 0, "a is at version 4");
    assert_eq!(value_of(&vault, "a").await, "first");
    expect_code(&run(&vault, &["secret", "diff", "a", "--version", "1"]), 0, "no difference");
}

#[tokio::test]
async fn one_old_version_can_be_removed_and_fewer_kept() {
    let vault = Vault::start(&[]);
    for value in ["first", "pasted by mistake", "third"] {
        piped(&vault, &["secret", "put", "a"], value);
    }
    let remove = |version: &str| run(&vault, &["secret", "delete", "a", "--version", version, "--yes"]);
    expect_code(&remove("2"), 0, "version 2 of a is deleted");
    assert_ne!(run(&vault, &["secret", "get", "a", "--version", "2"]).status.code(), Some(0));
    for gone in ["2", "3", "9"] {
        assert_ne!(remove(gone).status.code(), Some(0), "{gone}");
    }
    assert_eq!(value_of(&vault, "a").await, "third");

    let set = run(&vault, &["secret", "set", "a", "--keep", "0", "--metadata", "owner=b"]);
    expect_code(&set, 0, "a is changed; its value stays");
    piped(&vault, &["secret", "put", "a"], "fourth");
    let history = run(&vault, &["secret", "history", "a", "--json"]);
    let history: Value = serde_json::from_slice(&history.stdout).unwrap();
    assert_eq!(history.as_array().unwrap().len(), 1, "{history}");
    assert_ne!(run(&vault, &["secret", "set", "a"]).status.code(), Some(0));
}

#[tokio::test]
async fn two_folders_are_compared_without_their_values() {
    let vault = Vault::start(&[]);
    for (name, value) in [("a/x", "one"), ("a/y", "same"), ("b/x", "two"), ("b/y", "same"), ("b/z", "three")]
    {
        piped(&vault, &["secret", "put", name], value);
    }
    let output = run(&vault, &["secret", "diff", "a", "b"]);
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "~ x\n+ z\n");
}

#[tokio::test]
async fn what_was_deleted_is_brought_back_unless_it_was_for_ever() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a"], "kept");
    expect_code(&run(&vault, &["secret", "delete", "a", "--yes"]), 0, "a is deleted");
    vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 404).await;
    expect_code(&run(&vault, &["secret", "list", "--deleted"]), 0, "a ");
    for command in ["get", "history"] {
        expect_code(&run(&vault, &["secret", command, "a"]), 3, "`secret undelete` brings it back");
    }
    piped(&vault, &["secret", "put", "a"], "another");
    expect_code(&run(&vault, &["secret", "undelete", "a"]), 1, "`secret mv a`");
    expect_code(&run(&vault, &["secret", "mv", "a", "b"]), 0, "a is now b");
    let (code, shown) = typed(&vault, &["secret", "undelete", "a"], &[]);
    assert!(code == Some(0) && shown.contains("a is back"), "{shown}");
    assert_eq!(value_of(&vault, "a").await, "kept");
    expect_code(&run(&vault, &["secret", "delete", "a", "--forever", "--yes"]), 0, "a is deleted");
    expect_code(&run(&vault, &["secret", "undelete", "a"]), 3, "");

    // The ID in the last column selects among deleted secrets with the same name.
    for value in ["one", "two"] {
        piped(&vault, &["secret", "put", "twice"], value);
        run(&vault, &["secret", "delete", "twice", "--yes"]);
    }
    let listed = String::from_utf8(run(&vault, &["secret", "list", "--deleted"]).stdout).unwrap();
    let id = listed.lines().nth(1).unwrap().rsplit(' ').next().unwrap();
    expect_code(&run(&vault, &["secret", "undelete", "twice", "--id", id]), 0, "twice is back");
}

#[tokio::test]
async fn a_folder_is_deleted_and_brought_back_as_a_whole() {
    let vault = Vault::start(&[]);
    for name in ["a/x", "a/b/y", "ab"] {
        piped(&vault, &["secret", "put", name], "kept");
    }
    let (code, shown) = typed(&vault, &["secret", "rm", "a/"], &[("to go on: ", "no")]);
    assert!(code == Some(1) && shown.contains("2 secrets"), "{shown}");
    expect_code(&run(&vault, &["secret", "rm", "a/", "--yes"]), 0, "a/b/y is deleted\na/x is deleted\n");
    expect_code(&run(&vault, &["secret", "rm", "a/", "--yes"]), 1, "a/ is an empty folder");
    assert_eq!(value_of(&vault, "ab").await, "kept");
    piped(&vault, &["secret", "put", "a/x"], "new");
    let back = run(&vault, &["secret", "undelete", "a/"]);
    expect_code(&back, 0, "a/b/y is back, at version 1\na/x is there already\n");
    assert_eq!(value_of(&vault, "a/x").await, "new");
}
