//! The socket protocol of systemd's `LoadCredential=`.

use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::process::Stdio;

use rustix::net::{AddressFamily, SocketAddrUnix, SocketType, bind, connect, socket};

use super::{command, piped, typed};
use crate::vault::Vault;

/// The largest credential that systemd accepts.
const CREDENTIAL_BYTES_MAX: usize = 1 << 20;

/// Requests a credential as systemd does. Returns the bytes received and whether the command succeeded.
fn load(vault: &Vault, words: &[&str], unit: &str, id: &str) -> (Vec<u8>, bool) {
    let path = vault.home().join("socket");
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path).unwrap();
    let asking = socket(AddressFamily::UNIX, SocketType::STREAM, None).unwrap();
    let own = format!("{:x}/unit/{unit}/{id}", std::process::id());
    bind(&asking, &SocketAddrUnix::new_abstract_name(own.as_bytes()).unwrap()).unwrap();
    connect(&asking, &SocketAddrUnix::new(&path).unwrap()).unwrap();
    let (connection, from): (UnixStream, SocketAddr) = listener.accept().unwrap();
    assert_eq!(from.as_abstract_name(), Some(own.as_bytes()));
    let connection = OwnedFd::from(connection);
    let mut program = command(vault, words);
    program.stdin(Stdio::from(connection.try_clone().unwrap())).stdout(Stdio::from(connection));
    let mut child = program.stderr(Stdio::null()).spawn().unwrap();
    // Close our copies of the socket, so that the read ends when the child exits.
    drop(program);
    let mut read = Vec::new();
    UnixStream::from(asking).read_to_end(&mut read).unwrap();
    (read, child.wait().unwrap().success())
}

#[tokio::test]
async fn a_service_gets_its_credential_or_does_not_start() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "app/db"], "of the app");
    piped(&vault, &["secret", "put", "units/web.service/db"], "of the unit");
    piped(&vault, &["secret", "import", "-", "--into", "map", "--yes"], "db=of the map\n");
    let from = |name| ["credential", "--from", name];
    assert_eq!(load(&vault, &from("app"), "web.service", "db"), (b"of the app".to_vec(), true));
    assert_eq!(load(&vault, &from("map"), "web.service", "db"), (b"of the map".to_vec(), true));
    let by_unit = ["credential", "--from", "units", "--by-unit"];
    assert_eq!(load(&vault, &by_unit, "web.service", "db"), (b"of the unit".to_vec(), true));
    for (words, id) in [(&from("app")[..], "no-such"), (&from("map"), "no-such"), (&by_unit, "db")] {
        let (read, is_well) = load(&vault, words, "other.service", id);
        assert!(read.len() > CREDENTIAL_BYTES_MAX && !is_well, "{words:?}: {}", read.len());
    }
    let (code, shown) = typed(&vault, &from("app"), &[]);
    assert!(code == Some(1) && shown.contains("no connection from systemd"), "{shown}");
}
