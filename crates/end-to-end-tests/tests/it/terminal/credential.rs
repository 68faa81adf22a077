//! The socket protocol of systemd's `LoadCredential=`.

use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::process::Stdio;
use std::sync::atomic::{AtomicU16, Ordering};

use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, bind, connect, socket_with};
use serde_json::json;

use super::layers::{create, role_token};
use super::{command, run_in_pty, run_piped};
use crate::vault::Vault;

/// The largest credential that systemd accepts.
const CREDENTIAL_BYTES_MAX: usize = 1 << 20;

/// Requests a credential as systemd does. Returns the bytes received and whether the command succeeded.
fn load(vault: &Vault, words: &[&str], unit: &str, id: &str) -> (Vec<u8>, bool) {
    static REQUESTS: AtomicU16 = AtomicU16::new(0);
    let path = vault.home().join("socket");
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path).unwrap();
    let client = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None).unwrap();
    // Another test's new child process may briefly hold the previous socket, so no name is reused.
    let request = REQUESTS.fetch_add(1, Ordering::Relaxed);
    let own = format!("{:x}{request:04x}/unit/{unit}/{id}", std::process::id());
    bind(&client, &SocketAddrUnix::new_abstract_name(own.as_bytes()).unwrap()).unwrap();
    connect(&client, &SocketAddrUnix::new(&path).unwrap()).unwrap();
    let (connection, from): (UnixStream, SocketAddr) = listener.accept().unwrap();
    assert_eq!(from.as_abstract_name(), Some(own.as_bytes()));
    let connection = OwnedFd::from(connection);
    let mut program = command(vault, words);
    program.stdin(Stdio::from(connection.try_clone().unwrap())).stdout(Stdio::from(connection));
    let mut child = program.stderr(Stdio::null()).spawn().unwrap();
    // Close our copies of the socket, so that the read ends when the child exits.
    drop(program);
    let mut read = Vec::new();
    UnixStream::from(client).read_to_end(&mut read).unwrap();
    (read, child.wait().unwrap().success())
}

#[tokio::test]
async fn serves_credential_or_fails_service() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "app/db"], "of the app");
    run_piped(&vault, &["secret", "put", "units/web.service/db"], "of the unit");
    run_piped(&vault, &["secret", "import", "-", "--into", "map", "--yes"], "db=of the map\n");
    let from = |name| ["credential", "--from", name];
    assert_eq!(load(&vault, &from("app"), "web.service", "db"), (b"of the app".to_vec(), true));
    assert_eq!(load(&vault, &from("map"), "web.service", "db"), (b"of the map".to_vec(), true));
    let by_unit = ["credential", "--from", "units", "--by-unit"];
    assert_eq!(load(&vault, &by_unit, "web.service", "db"), (b"of the unit".to_vec(), true));
    for (words, id) in [(&from("app")[..], "no-such"), (&from("map"), "no-such"), (&by_unit, "db")] {
        let (read, succeeded) = load(&vault, words, "other.service", id);
        assert!(read.len() > CREDENTIAL_BYTES_MAX && !succeeded, "{words:?}: {}", read.len());
    }
    let (code, transcript) = run_in_pty(&vault, &from("app"), &[]);
    assert!(code == Some(1) && transcript.contains("not a connection from systemd"), "{transcript}");
}

/// Regression test: a token for only the map was denied, because the folder was tried first.
#[tokio::test]
async fn needs_access_only_to_the_map() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    for name in ["shop", "other"] {
        create(&vault, name, json!({"db": "of the map"})).await;
    }
    let token = role_token(&vault, &["read:shop"]);
    run_piped(&vault, &["login", "--as", "limited"], token);
    let from = |name| ["credential", "--from", name, "--vault", "limited"];
    assert_eq!(load(&vault, &from("shop"), "shop.service", "db"), (b"of the map".to_vec(), true));
    assert!(!load(&vault, &from("other"), "shop.service", "db").1);
}
