//! Input files: byte-order marks, UTF-16 and line endings.

use std::fs;
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::has;

use super::{command, expect_code, read_value, run, run_piped, run_with_input};
use crate::vault::{ADMIN, Vault};

/// Encodes `text` as Notepad (UTF-8) and PowerShell (UTF-16) do, with a BOM and CRLF.
fn saved(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

/// A BOM must not become part of a value, or invalidate a token, target or backup.
#[tokio::test]
async fn accepts_windows_encodings() {
    let vault = Vault::start(&[]);
    let keep = |name: &str, bytes: &[u8]| fs::write(vault.home().join(name), bytes).unwrap();
    for (number, bytes) in saved("hunter2\n").iter().enumerate() {
        let name = format!("value/{number}");
        keep("value", bytes);
        expect_code(&run(&vault, &["secret", "put", &name, "--value-file", "value"]), 0, "created ");
        assert_eq!(read_value(&vault, &name).await, "hunter2");
        expect_code(&run_piped(&vault, &["secret", "verify", &name], bytes), 0, "valid");
    }
    for bytes in saved(&format!("{ADMIN}\n")) {
        keep("token", &bytes);
        let mut list = command(&vault, &["role", "list"]);
        list.env_remove("VAULT_TOKEN").env("VAULT_TOKEN_FILE", "token");
        expect_code(&list.output().unwrap(), 0, "admin");
        let mut login = command(&vault, &["login"]);
        expect_code(&run_with_input(login.env_remove("VAULT_TOKEN"), &bytes), 0, "token saved");
    }
    let mut copied = command(&vault, &["role", "list"]);
    expect_code(&copied.env("VAULT_TOKEN", format!("\u{feff}{ADMIN}")).output().unwrap(), 0, "admin");
    let target = "{\"type\": \"postgres\",\n\"hosts\": [\"127.0.0.1:1\"], \"sslmode\": \"disable\"}\n";
    for (number, bytes) in saved(target).iter().enumerate() {
        keep("target", bytes);
        let name = format!("target/{number}");
        let put = ["secret", "put", &name, "--kind", "automatic", "--rotate-every", "30d", "--username", "a"];
        expect_code(
            &run_piped(&vault, &[&put[..], &["--target", "target"]].concat(), "first"),
            0,
            "created ",
        );
    }
    assert!(run(&vault, &["backup", "backup"]).status.success());
    let [utf_8, utf_16] = saved(&fs::read_to_string(vault.home().join("backup")).unwrap());
    keep("backup.txt", &utf_8);
    expect_code(&run(&vault, &["backup", "verify", "backup.txt"]), 0, ": OK");
    expect_code(&run(&vault, &["restore", "backup.txt", "--yes"]), 0, "restored");
    keep("backup.txt", &utf_16);
    expect_code(&run(&vault, &["restore", "backup.txt", "--yes"]), 1, "encoded as UTF-16");
}

#[tokio::test]
async fn exact_preserves_every_byte() {
    let vault = Vault::start(&[]);
    let exact = "\u{feff}two\r\nlines\r\n";
    expect_code(&run_piped(&vault, &["secret", "put", "a", "--exact"], exact), 0, "created ");
    assert_eq!(run(&vault, &["secret", "get", "a"]).stdout, exact.as_bytes());
    expect_code(&run_piped(&vault, &["secret", "verify", "a", "--exact"], exact), 0, "valid");
    expect_code(&run_piped(&vault, &["secret", "verify", "a"], exact), 1, "not valid");
}

#[tokio::test]
async fn verifies_multiline_value_stored_without_final_newline() {
    let vault = Vault::start(&[]);
    expect_code(&run_piped(&vault, &["secret", "put", "a"], b"one\ntwo"), 0, "created");
    expect_code(&run_piped(&vault, &["secret", "verify", "a"], b"one\ntwo\n"), 0, "matches version 1");
    expect_code(&run_piped(&vault, &["secret", "verify", "a", "--exact"], b"one\ntwo\n"), 1, "not valid");
}

/// Regression test: OpenSSH rejected a stored key, because its final newline was dropped.
#[tokio::test]
async fn ssh_key_survives_put_and_get() {
    if !has("ssh-keygen") {
        return;
    }
    let vault = Vault::start(&[]);
    let keygen = |words: &[&str]| {
        Command::new("ssh-keygen").args(words).args(["-f", "key"]).current_dir(vault.home()).output().unwrap()
    };
    assert!(keygen(&["-t", "ed25519", "-N", ""]).status.success());
    let public_key = fs::read(vault.home().join("key.pub")).unwrap();
    for secret in [&["text"][..], &["map", "--field", "KEY"]] {
        expect_code(
            &run(&vault, &[&["secret", "put", "--value-file", "key"], secret].concat()),
            0,
            "created",
        );
        fs::write(vault.home().join("key"), run(&vault, &[&["secret", "get"], secret].concat()).stdout)
            .unwrap();
        assert_eq!(keygen(&["-y"]).stdout, public_key);
    }
    expect_code(&run(&vault, &["secret", "verify", "text", "--value-file", "key"]), 0, "valid");
}
