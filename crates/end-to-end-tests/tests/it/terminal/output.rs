//! CLI input and output: broken pipes, terminal state, node selection and output files.

use std::net::TcpListener;
use std::time::Duration;

use tokio::time::Instant;

use super::{VALUE, command, expect_code, run, run_in_pty, run_piped, shell_in_pty, shell_line};
use crate::vault::Vault;

/// Regression test: `completions bash | head -1` panicked and `secret list | true` failed.
#[tokio::test]
async fn ignores_broken_pipe() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let commands = [["completions", "bash"], ["secret", "list"], ["audit", "tail"], ["role", "list"]];
    for words in commands.iter().map(<[&str; 2]>::as_slice).chain([["secret", "get", "a"].as_slice()]) {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = command(&vault, words).stdout(writer).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{words:?}: {output:?}");
    }
}

/// Regression test: a successful restore exited with 1, and a failed verification with 0.
#[tokio::test]
async fn broken_pipe_preserves_exit_code() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    expect_code(&run(&vault, &["backup", "backup"]), 0, ": OK");
    std::fs::write(vault.home().join("guess"), "a guess").unwrap();
    for (words, code) in [
        (["restore", "backup", "--yes"].as_slice(), 0),
        (&["backup", "verify", "backup"], 0),
        (&["audit", "verify", "--path", "data/audit/audit.jsonl"], 0),
        (&["secret", "verify", "a", "--value-file", "guess"], 1),
    ] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = command(&vault, words).stdout(writer).output().unwrap();
        assert!(output.status.code() == Some(code) && output.stderr.is_empty(), "{words:?}: {output:?}");
    }
}

/// The underlying TLS error, "corrupt message", does not explain the mistake.
#[tokio::test]
async fn explains_wrong_scheme() {
    let vault = Vault::start(&[]);
    let address = format!("https://{}", vault.address());
    expect_code(
        &run(&vault, &["--address", &address, "secret", "list"]),
        5,
        "did not respond with TLS; try http://",
    );
}

/// Echo must be restored on exit, because not every shell does so.
#[tokio::test]
async fn ctrl_c_restores_echo() {
    let vault = Vault::start(&[]);
    let line = format!("trap : INT; {}; echo \"code $?\"; stty -a", shell_line(&["secret", "put", "a"]));
    let (_, transcript) = shell_in_pty(&vault, &line, &[(": ", "\u{3}")]);
    assert!(transcript.contains("code 130") && transcript.contains(" echo "), "{transcript}");
}

#[tokio::test]
async fn escapes_control_characters_in_username() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a", "--username", "root\u{1b}[2J"], VALUE);
    let (code, transcript) = run_in_pty(&vault, &["secret", "get", "a"], &[]);
    assert!(code == Some(0) && transcript.contains("root\\u{1b}[2J"), "{transcript}");
}

/// An HTTP proxy would see the token in plaintext.
#[tokio::test]
async fn plain_http_bypasses_proxy() {
    let vault = Vault::start(&[]);
    let mut listed = command(&vault, &["secret", "list"]);
    listed.env("http_proxy", "http://127.0.0.1:9").env("ALL_PROXY", "http://127.0.0.1:9");
    expect_code(&listed.output().unwrap(), 0, "NAME");
}

/// Regression test: the CLI used to wait two minutes.
#[tokio::test]
async fn skips_hung_node() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    // The kernel accepts the connection, but nothing responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = format!("http://{},http://{}", silent.local_addr().unwrap(), vault.address());
    let started = Instant::now();
    let got = command(&vault, &["--address", &addresses, "secret", "get", "a"]).output().unwrap();
    expect_code(&got, 0, VALUE);
    assert!(started.elapsed() < Duration::from_secs(9), "{:?}", started.elapsed());
}

#[tokio::test]
async fn accepts_address_in_any_position() {
    let vault = Vault::start(&[]);
    let address = format!("http://{}", vault.address());
    for words in [
        ["--address", &address, "secret", "list"],
        ["secret", "--address", &address, "list"],
        ["secret", "list", "--address", &address],
        ["--address", &address, "cluster", "status"],
    ] {
        let mut command = command(&vault, &words);
        expect_code(&command.env("VAULT_ADDR", "http://127.0.0.1:9").output().unwrap(), 0, "");
    }
    expect_code(
        &run(&vault, &["--address", &address, "completions", "bash"]),
        1,
        "does not connect to a server",
    );
}

/// A leftover empty file would make the next attempt fail.
#[tokio::test]
async fn failed_token_create_leaves_no_file() {
    let vault = Vault::start(&[]);
    let create = ["token", "create", "t", "--role", "shop", "--out", "t.token"];
    expect_code(&run(&vault, &create), 1, "role does not exist");
    assert!(!vault.home().join("t.token").exists());
    run(&vault, &["role", "create", "shop"]);
    expect_code(&run(&vault, &create), 0, "issued");
}
