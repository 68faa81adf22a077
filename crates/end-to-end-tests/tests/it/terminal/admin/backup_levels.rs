//! The feature level that a backup states, and backups that are newer than the CLI.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use hyperion_vault_core::state::FEATURE_LEVEL;
use sha2::{Digest, Sha256};

use super::{Cli, command, expect_code, start};

/// Returns the address of a server that answers one request with `file`.
fn serve(file: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{file}", file.len());
    let respond = move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(BufReader::new(&stream).lines().any(|line| line.unwrap().is_empty()));
        stream.write_all(response.as_bytes()).unwrap();
    };
    std::thread::Builder::new().name("backup server".to_owned()).spawn(respond).unwrap();
    address
}

#[test]
fn keeps_a_newer_backup_if_its_checksum_is_valid() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let path = vault.home().join("new.jsonl");
    let download = |file: &str, code: i32, words: &str| {
        let output = command(&vault, &["backup", "new.jsonl"]).env("VAULT_ADDR", serve(file)).output();
        expect_code(&output.unwrap(), code, words);
        fs::read_to_string(&path).ok()
    };
    let whole = admin.ok("backup -");
    assert_eq!(crate::backup::stated_level(&whole), FEATURE_LEVEL);
    let current = whole.replacen('\n', "\n{\"type\":\"unknown\"}\n", 1);
    for field in ["\"feature_level\":", "\"hyperion_vault_backup\":"] {
        let body = current.rsplit_once(",\"sha256\"").unwrap().0.replacen(field, &format!("{field}9"), 1);
        let newer = format!("{body},\"sha256\":\"{}\"}}\n", hex::encode(Sha256::digest(&body)));
        assert_eq!(download(&body, 1, "truncated or damaged"), None);
        assert_eq!(download(&newer.replace("unknown", "altered"), 1, "truncated or damaged"), None);
        assert_eq!(download(&newer, 0, "only its checksum").as_ref(), Some(&newer));
        admin.expect("backup verify new.jsonl", 1, "use a newer version");
        fs::remove_file(&path).unwrap();
    }
}
