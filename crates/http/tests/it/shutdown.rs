//! Graceful shutdown.

use std::io;
use std::time::Duration;

use hyperion_vault_fixtures::socket::{TIMEOUT, read_to_close, read_until};
use hyperion_vault_http::serve::{ConnectionLimits, Drained};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::harness::{TestServer, get_request, get_until, short_limits};

/// Sends a request to `/held` and waits until it reaches the handler.
async fn hold(server: &TestServer) -> TcpStream {
    let mut stream = server.connect().await;
    stream.write_all(get_request("/held").as_bytes()).await.unwrap();
    server.held.notified().await;
    stream
}

#[tokio::test]
async fn drains_requests_and_refuses_new_connections() {
    let server = TestServer::start(ConnectionLimits::default(), None).await;
    let mut in_flight = hold(&server).await;
    server.stop.cancel();

    while TcpStream::connect(server.address).await.is_ok() {
        sleep(Duration::from_millis(5)).await;
    }
    server.release.notify_one();
    let response = read_to_close(&mut in_flight).await;
    assert!(response.starts_with("HTTP/1.1 200 ") && response.ends_with("released"), "{response}");
    assert_eq!(server.join().await, Drained::Complete);
}

/// Regression: connections in the accept backlog were reset at shutdown, so rolling restarts lost requests.
#[tokio::test]
async fn serves_accept_backlog() {
    let server = TestServer::start(short_limits(), None).await;
    get_until(&mut server.connect().await, "/peer", "127.0.0.1").await;

    // Do not await before cancelling, so that the connection stays in the backlog.
    let client = std::net::TcpStream::connect(server.address).unwrap();
    server.stop.cancel();
    client.set_nonblocking(true).unwrap();
    get_until(&mut TcpStream::from_std(client).unwrap(), "/peer", "127.0.0.1").await;
}

/// Disconnected clients reconnect immediately. A half-closed listener would delay them by a second.
#[tokio::test]
async fn refuses_reconnect_immediately() {
    let server = TestServer::start(ConnectionLimits::default(), None).await;
    let mut used = server.connect().await;
    get_until(&mut used, "/peer", "127.0.0.1").await;
    server.stop.cancel();
    assert_eq!(read_to_close(&mut used).await, "");
    let again = timeout(Duration::from_millis(500), TcpStream::connect(server.address)).await;
    assert_eq!(
        again.expect("connecting should fail immediately").unwrap_err().kind(),
        io::ErrorKind::ConnectionRefused
    );
}

#[tokio::test]
async fn closes_idle_connections_immediately() {
    let server = TestServer::start(ConnectionLimits::default(), None).await;
    let mut used = server.connect().await;
    get_until(&mut used, "/peer", "127.0.0.1").await;
    let mut untouched = server.connect().await;

    server.stop.cancel();
    assert_eq!(read_to_close(&mut used).await, "");
    assert_eq!(read_to_close(&mut untouched).await, "");
    assert_eq!(server.join().await, Drained::Complete);
}

#[tokio::test]
async fn aborts_requests_after_drain_timeout() {
    let limits = ConnectionLimits { drain_max: Duration::from_millis(200), ..ConnectionLimits::default() };
    let server = TestServer::start(limits, None).await;
    let mut endless = hold(&server).await;
    server.stop.cancel();
    assert_eq!(read_to_close(&mut endless).await, "");
    assert_eq!(server.join().await, Drained::TimedOut { requests: 1 });
}

#[tokio::test]
async fn completes_request_of_disconnected_client() {
    let server = TestServer::start(ConnectionLimits::default(), None).await;
    drop(hold(&server).await);
    // Give the server time to notice the disconnect.
    sleep(Duration::from_millis(50)).await;
    server.stop.cancel();
    server.release.notify_one();
    let completed = timeout(TIMEOUT, server.completed.notified());
    completed.await.expect("the request should complete");
    assert_eq!(server.join().await, Drained::Complete);
}

#[tokio::test]
async fn does_not_start_pipelined_request() {
    let server = TestServer::start(short_limits(), None).await;
    let mut stream = hold(&server).await;
    stream.write_all(get_request("/peer").as_bytes()).await.unwrap();
    server.stop.cancel();
    // Let shutdown begin before the first response unblocks the second request.
    sleep(Duration::from_millis(50)).await;
    server.release.notify_one();
    let responses = read_until(&mut stream, "released").await;
    assert_eq!(responses.matches("HTTP/1.1 ").count(), 1, "{responses}");
    assert_eq!(read_to_close(&mut stream).await, "");
}
