//! Edge cases of `secret put`.

use std::fs;
use std::process::Stdio;

use super::{VALUE, command, expect_code, read_value, run, run_in_pty, run_piped};
use crate::vault::Vault;

#[tokio::test]
async fn rejects_empty_pipe() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let empty = command(&vault, &["secret", "put", "a"]).stdin(Stdio::null()).output().unwrap();
    let printed = String::from_utf8_lossy(&empty.stderr).into_owned();
    assert!(!empty.status.success() && printed.contains("standard input is empty"), "{printed}");
    assert!(run(&vault, &["secret", "put", "b", "--value-file", "/dev/null"]).status.success());
}

/// Regression test: the command used to ignore the value and report success.
#[tokio::test]
async fn rejects_unused_input() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let automatic = ["secret", "put", "a", "--kind", "automatic", "--rotate-every", "1d"];
    expect_code(&run(&vault, &automatic), 1, "is manual; to change that");
    expect_code(&run_piped(&vault, &automatic, "new"), 1, "would be ignored");
    expect_code(
        &run_piped(&vault, &["secret", "put", "a", "--keep-value", "--grace", "1h"], "new"),
        1,
        "would be ignored",
    );
    assert_eq!(read_value(&vault, "a").await, VALUE);
    let taken = ["secret", "put", "b", "--kind", "automatic", "--rotate-every", "1d", "--value-file", "-"];
    expect_code(&run_piped(&vault, &taken, "the first"), 0, "created b");
    assert_eq!(read_value(&vault, "b").await, "the first");
}

/// `put` may try both an update and a create, and must report the error of the relevant one.
#[tokio::test]
async fn reports_relevant_error() {
    let vault = Vault::start(&[]);
    expect_code(
        &run(&vault, &["secret", "put", "new", "--kind", "automatic"]),
        1,
        "--rotate-every is required",
    );
    run(&vault, &["role", "create", "maker", "--allow", "create:made/*"]);
    run(&vault, &["token", "create", "maker", "--role", "maker", "--out", "maker.token"]);
    let put = || {
        let mut command = command(&vault, &["secret", "put", "made/a", "--value-file", "value"]);
        command.env_remove("VAULT_TOKEN").env("VAULT_TOKEN_FILE", "maker.token").stdout(Stdio::piped());
        command.output().unwrap()
    };
    fs::write(vault.home().join("value"), VALUE).unwrap();
    expect_code(&put(), 0, "created made/a");
    expect_code(&put(), 4, "the token needs update on");
}

/// The username does not have to be repeated.
#[tokio::test]
async fn value_updates_password() {
    let vault = Vault::start(&[]);
    expect_code(&run_piped(&vault, &["secret", "put", "db", "--username", "app"], "one"), 0, "created db");
    expect_code(&run_piped(&vault, &["secret", "put", "db"], "two"), 0, "updated db (version 2)");
    let read = run(&vault, &["secret", "get", "db", "--json"]);
    let read: serde_json::Value = serde_json::from_slice(&read.stdout).unwrap();
    assert_eq!((&read["username"], &read["password"]), (&"app".into(), &"two".into()));
}

#[tokio::test]
async fn binary_value_round_trips() {
    let vault = Vault::start(&[]);
    let bytes = [0, 0xff, b'\n', 0xfe];
    expect_code(&run_piped(&vault, &["secret", "put", "a", "--binary"], bytes), 0, "created a");
    assert_eq!(run(&vault, &["secret", "get", "a"]).stdout, bytes);
    expect_code(&run_piped(&vault, &["secret", "put", "a", "--binary"], [0xff]), 0, "updated a (version 2)");
    let (code, transcript) = run_in_pty(&vault, &["secret", "get", "a", "--reveal"], &[]);
    assert!(code == Some(0) && transcript.contains("redirect standard output"), "{transcript}");
}

#[tokio::test]
async fn rotation_never_loses_a_supplied_value() {
    let vault = Vault::start(&[]);
    let secret = |line: &str| run(&vault, &["secret"].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    let put = ["secret", "put", "a", "--kind", "automatic", "--rotate-every", "1d", "--value-file", "-"];
    expect_code(&run_piped(&vault, &put, "first"), 0, "rotation will replace this value");
    expect_code(&run_piped(&vault, &put[..3], "second "), 0, "ends with a space");
    for _ in 0..3 {
        expect_code(&secret("rotate a"), 0, "");
    }
    expect_code(&secret("get a --version 2"), 0, "second");
    expect_code(&secret("get a --version 3"), 3, "");

    expect_code(&secret("set a --no-rotation"), 0, "updated");
    expect_code(&secret("rotate a"), 1, "automatic secrets only");
    expect_code(&secret("rollback a --to 1"), 0, "");
    expect_code(&secret("set a --rotate-every 1d --keep 1"), 0, "rotation will replace this value");
    expect_code(&secret("rotate a"), 0, "");
    expect_code(&secret("get a --version 6"), 0, "first");

    // Only an explicit limit of zero drops it.
    expect_code(&secret("set a --keep 0"), 0, "updated");
    expect_code(&secret("rotate a"), 0, "");
    expect_code(&secret("get a --version 6"), 3, "");
}
