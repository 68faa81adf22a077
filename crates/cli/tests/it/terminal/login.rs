//! A saved token is sent only to the server for which it was saved.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread;

use super::{command, expect_code, fed};
use crate::vault::{ADMIN, Vault};

/// Starts a mock server for one request. Returns its address and a thread that yields the request head.
pub(super) fn stranger() -> (String, thread::JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let asked = thread::Builder::new().name("another vault".to_owned()).spawn(move || {
        let (mut connection, _) = listener.accept().unwrap();
        let (mut head, mut chunk) = (Vec::new(), [0; 1_024]);
        while !head.ends_with(b"\r\n\r\n") {
            let count = connection.read(&mut chunk).unwrap();
            head.extend_from_slice(&chunk[..count]);
        }
        connection.write_all(b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\n{}").unwrap();
        String::from_utf8(head).unwrap().to_lowercase()
    });
    (address, asked.unwrap())
}

/// Regression test: the token used to be sent to any `--address`.
#[tokio::test]
async fn a_kept_token_goes_to_no_other_vault() {
    let vault = Vault::start(&[]);
    let without = |words: &[&str]| {
        let mut command = command(&vault, words);
        command.env_remove("VAULT_TOKEN");
        command
    };
    expect_code(&fed(&mut without(&["login"]), ADMIN.as_bytes()), 0, "is kept");
    let file = vault.home().join("config/hyperion-vault/token");
    let own = format!("http://{}", vault.address());
    // Test the format written by `login` and a hand-written file without an address.
    for kept in [fs::read_to_string(&file).unwrap(), format!("{ADMIN}\n")] {
        fs::write(&file, kept).unwrap();
        expect_code(&without(&["role", "list"]).output().unwrap(), 0, "admin");
        expect_code(
            &without(&["--address", &format!("{own}/"), "role", "list"]).output().unwrap(),
            0,
            "admin",
        );
        let (address, asked) = stranger();
        let refused = without(&["--address", &address, "role", "list"]).output().unwrap();
        expect_code(&refused, 4, &format!("is for {own} alone"));
        let asked = asked.join().unwrap();
        assert!(asked.starts_with("get /v1/roles") && !asked.contains("authorization"), "{asked}");
    }
}
