//! Loopback addresses that are stored in a recording, so that a replay cannot choose others.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::thread::sleep;
use std::time::Duration;

use reqwest::Url;
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Eight minutes, which is within nextest's limit for a test.
const POLLS_MAX: u32 = 9_600;

/// Waits until no other test on this machine uses `address`, and listens on it.
#[expect(clippy::disallowed_methods, reason = "waits for another test to release the address")]
pub(super) fn claim(address: &str) -> TcpListener {
    for _ in 0..POLLS_MAX {
        match TcpListener::bind(address) {
            Ok(listener) => return listener,
            Err(error) if error.kind() == ErrorKind::AddrInUse => sleep(POLL_INTERVAL),
            Err(error) => panic!("{address}: {error}"),
        }
    }
    panic!("the replay needs {address}; stop the program that listens on this port");
}

/// Forwards the connections to a fixed address until it is dropped. It needs a multi-threaded runtime.
pub(super) struct Relay(JoinHandle<()>);

impl Relay {
    pub(super) fn start(address: &str, target_url: &str) -> Relay {
        let target = Url::parse(target_url).unwrap().socket_addrs(|| None).unwrap()[0];
        let listener = claim(address);
        listener.set_nonblocking(true).unwrap();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        Relay(tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                tokio::spawn(async move {
                    copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
                });
            }
        }))
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.0.abort();
    }
}
