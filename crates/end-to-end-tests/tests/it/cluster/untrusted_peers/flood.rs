//! Floods of idle and slow connections.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::wait::until;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::dialler::{IO_TIMEOUT, call_over, call_without_body, connect_tcp};
use super::fixture::LoadedCluster;
use super::frames::{self, Anything, Rejection, RpcResult};
use super::{CALLS, OUTSIDER, dialler_for, newcomer};

/// Idle connections per node. This exceeds the node's connection limit.
const SILENT: usize = 300;
const RECONNECT_DELAY: Duration = Duration::from_millis(400);
const SLOW: usize = 30;
/// The delay between bytes on a slow connection.
const BYTE_INTERVAL: Duration = Duration::from_millis(100);
/// The 2 s handshake timeout, plus slack for a busy machine.
const HANDSHAKE_MAX: Duration = Duration::from_secs(4);
/// The start of a TLS record with a 500-byte ClientHello.
const HELLO: &[u8] = &[22, 3, 1, 1, 0xf8, 1, 0, 1, 0xf4, 3, 3];

/// Opens an idle connection and returns how long the node took to close it.
async fn silent(to: SocketAddr) -> Duration {
    let started = Instant::now();
    // The node closes excess connections immediately, possibly before `connect` returns.
    if let Ok(mut stream) = connect_tcp(to).await {
        let mut response = Vec::new();
        let _ = timeout(IO_TIMEOUT, stream.read_to_end(&mut response)).await.expect("closed");
        assert_eq!(response, b"");
    }
    started.elapsed()
}

/// Sends one byte at a time and returns how long the node took to close the connection.
async fn slow(to: SocketAddr) -> Duration {
    let started = Instant::now();
    let Ok(mut stream) = connect_tcp(to).await else { return started.elapsed() };
    let drops = HELLO.iter().copied().chain(std::iter::repeat(0));
    for byte in drops {
        let closed = async {
            let _ = stream.write_all(&[byte]).await;
            stream.read(&mut [0; 64]).await
        };
        if let Ok(Ok(0) | Err(_)) = timeout(BYTE_INTERVAL, closed).await {
            break;
        }
        assert!(started.elapsed() < IO_TIMEOUT, "slow connection was not closed");
    }
    started.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closes_idle_and_slow_connections() {
    let fixture = LoadedCluster::begin().await;
    let ports = fixture.leader_and_follower().map(|id| fixture.port(id));
    let before = fixture.memory();
    let silent = join_all((0..2 * SILENT).map(|number| silent(ports[number % 2])));
    let slow = join_all((0..SLOW).map(|number| slow(ports[number % 2])));
    let check_memory = async {
        sleep(Duration::from_secs(1)).await;
        fixture.expect_no_growth("with silent connections", &before);
    };
    let (silent, slow, ()) = tokio::join!(silent, slow, check_memory);
    let longest = silent.into_iter().chain(slow).max().unwrap();
    assert!(longest < HANDSHAKE_MAX, "{longest:?}");
    fixture.expect_no_growth("after silent connections", &before);
    fixture.end().await;
}

/// The timeout applies even to peers with a valid certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rpc_without_body_times_out() {
    const CALLERS: usize = 40;
    let fixture = LoadedCluster::begin().await;
    let ports = fixture.leader_and_follower().map(|id| fixture.port(id));
    let (peer, before) = (dialler_for(OUTSIDER), fixture.memory());
    let waiting = (0..CALLERS).map(async |number| {
        let stream = peer.connect(ports[number % 2]).await.unwrap();
        let response = call_without_body(stream, CALLS[number % CALLS.len()]).await.unwrap();
        let response = frames::read::<Anything>(&response);
        assert!(matches!(response, RpcResult::Rejected(Rejection::Malformed(_))), "{response:?}");
    });
    join_all(waiting).await;
    fixture.expect_no_growth("with calls that never begin", &before);
    fixture.end().await;
}

/// Occupies as many handshake slots as possible until it is dropped.
struct Flood(Vec<JoinHandle<()>>);

impl Flood {
    fn begin(to: SocketAddr) -> Flood {
        let reconnect_loop = || {
            tokio::spawn(async move {
                loop {
                    silent(to).await;
                    sleep(RECONNECT_DELAY).await;
                }
            })
        };
        Flood((0..SILENT).map(|_| reconnect_loop()).collect())
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_rejoins_during_connection_flood() {
    let mut fixture = LoadedCluster::begin().await;
    let [leader, follower] = fixture.leader_and_follower();
    let floods = [leader, follower].map(|id| Flood::begin(fixture.port(id)));
    sleep(Duration::from_millis(500)).await;
    fixture.cluster.terminate(follower).await;
    sleep(Duration::from_millis(500)).await;
    fixture.cluster.start_node(follower).await;
    fixture.cluster.wait_voter(follower).await;
    drop(floods);
    let heartbeat = frames::heartbeat(&newcomer(OUTSIDER, leader));
    // The flood's tasks end asynchronously, and the node has yet to see their connections close.
    let (outsider, port) = (dialler_for(OUTSIDER), fixture.port(leader));
    let stream = until("a handshake slot is released", async || outsider.connect(port).await.ok()).await;
    assert!(call_over(stream, &heartbeat).await.is_ok(), "handshake slots were not released");
    let others = fixture.cluster.others(&[follower]);
    fixture.end_with(&others).await;
}
