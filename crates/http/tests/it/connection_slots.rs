//! One client cannot exhaust the connection slots.

use std::time::Duration;

use axum::body::Body;
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::client_address::ProxyTrust;
use hyperion_vault_fixtures::socket::{TIMEOUT, read_to_close};
use hyperion_vault_http::listen::{Listen, bind};
use hyperion_vault_http::serve::{ConnectionLimits, HTTP2_STREAMS_MAX};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::harness::{TestServer, get_request, get_until};

const IDLE_MAX: Duration = Duration::from_millis(400);

/// Returns limits with a short idle timeout and frequent pings.
fn short_idle_limits() -> ConnectionLimits {
    ConnectionLimits {
        idle_max: IDLE_MAX,
        ping_interval: Duration::from_millis(50),
        ..ConnectionLimits::default()
    }
}

type Http2 = (SendRequest<Body>, JoinHandle<hyper::Result<()>>);

/// Connects a client that responds to pings. The task finishes when the connection closes.
async fn http2(server: &TestServer) -> Http2 {
    let stream = TokioIo::new(server.connect().await);
    let (sender, connection) = Builder::new(TokioExecutor::new()).handshake(stream).await.unwrap();
    (sender, tokio::spawn(connection))
}

fn get(path: &str) -> Request<Body> {
    Request::get(format!("http://vault{path}")).body(Body::empty()).unwrap()
}

/// A request keeps running after its stream is reset, so resets could otherwise bypass the concurrency limit.
#[tokio::test]
async fn reset_streams_count_until_handlers_finish() {
    let server = TestServer::start(ConnectionLimits::default(), None).await;
    let (mut sender, _connection) = http2(&server).await;
    for _ in 0..HTTP2_STREAMS_MAX {
        tokio::select! {
            response = sender.send_request(get("/held")) => panic!("{response:?}"),
            () = server.held.notified() => {}
        }
    }
    let response = sender.send_request(get("/peer")).await.unwrap();
    assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    server.release.notify_waiters();
    let done = async { while sender.send_request(get("/peer")).await.unwrap().status() != StatusCode::OK {} };
    timeout(TIMEOUT, done).await.expect("requests should be accepted again");
}

/// Regression: an idle HTTP/2 connection stayed open as long as the client responded to pings.
#[tokio::test]
async fn closes_idle_http2_connection() {
    let server = TestServer::start(short_idle_limits(), None).await;
    for requests in [0, 2] {
        let (mut sender, connection) = http2(&server).await;
        let mut start = Instant::now();
        for _ in 0..requests {
            sleep(IDLE_MAX / 4).await;
            start = Instant::now();
            assert_eq!(sender.send_request(get("/peer")).await.unwrap().status(), StatusCode::OK);
        }
        let result = timeout(TIMEOUT, connection).await.expect("the connection should be closed").unwrap();
        assert!(result.is_ok(), "the connection did not close gracefully: {result:?}");
        assert!(start.elapsed() >= IDLE_MAX, "closed too early, after {:?}", start.elapsed());
    }
}

#[tokio::test]
async fn active_request_keeps_http2_connection_open() {
    let server = TestServer::start(short_idle_limits(), None).await;
    let (mut sender, connection) = http2(&server).await;
    let response = tokio::spawn(sender.send_request(get("/held")));
    server.held.notified().await;
    sleep(IDLE_MAX * 3).await;
    assert!(!connection.is_finished());

    server.release.notify_one();
    let response = response.await.unwrap().expect("the request should succeed");
    assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "released");
}

#[tokio::test]
async fn closes_http2_connection_with_unread_response() {
    let server = TestServer::start(short_idle_limits(), None).await;
    let (mut sender, connection) = http2(&server).await;
    // The response exceeds the stream's flow control window and is never read.
    let _unread = sender.send_request(get("/big")).await.unwrap();
    let start = Instant::now();
    let _ = timeout(TIMEOUT, connection).await.expect("the connection should be closed");
    assert!(start.elapsed() >= IDLE_MAX, "closed too early, after {:?}", start.elapsed());
}

/// The last quarter of the slots is for other addresses.
fn three_per_address() -> ConnectionLimits {
    ConnectionLimits { connections_max: 4, connections_per_address_max: 1, ..ConnectionLimits::default() }
}

async fn hold(server: &TestServer, client: [u8; 4], count: usize) -> Vec<TcpStream> {
    let mut connections = Vec::new();
    for _ in 0..count {
        let mut stream = server.connect_from(client).await;
        get_until(&mut stream, "/peer", "127.0.0.").await;
        connections.push(stream);
    }
    connections
}

#[tokio::test]
async fn limits_connections_per_address() {
    let limits = three_per_address();
    let server = TestServer::start(limits.clone(), None).await;
    let (greedy, other) = ([127, 0, 0, 1], [127, 0, 0, 2]);
    let mut connections = hold(&server, greedy, 3).await;
    let start = Instant::now();
    let mut excess = server.connect_from(greedy).await;
    excess.write_all(get_request("/peer").as_bytes()).await.unwrap();
    assert!(read_to_close(&mut excess).await.starts_with("HTTP/1.1 503 "));
    assert!(start.elapsed() < limits.slot_wait_max, "closed late");
    get_until(&mut server.connect_from(other).await, "/peer", "127.0.0.2").await;

    for stream in &mut connections {
        get_until(stream, "/peer", "127.0.0.1").await;
    }
    drop(connections);
    timeout(TIMEOUT, until_served(greedy, &server)).await.expect("the slots should be released");
}

/// Reconnects from `client` until a request succeeds.
async fn until_served(client: [u8; 4], server: &TestServer) {
    while !is_served(client, server).await {
        sleep(Duration::from_millis(5)).await;
    }
}

/// Whether a request on a new connection succeeds.
async fn is_served(client: [u8; 4], server: &TestServer) -> bool {
    let mut stream = server.connect_from(client).await;
    stream.write_all(get_request("/peer").as_bytes()).await.unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.unwrap();
    &status == b"HTTP/1.1 200"
}

/// Regression test: clients behind a load balancer used up its connections, so its health checks failed.
#[tokio::test]
async fn serves_health_checks_over_either_limit() {
    for (connections_max, connections_per_address_max) in [(3, 10), (4, 1)] {
        let limits = ConnectionLimits {
            connections_max,
            connections_per_address_max,
            spare_connections_max: 2,
            ..ConnectionLimits::default()
        };
        let server = TestServer::start(limits.clone(), None).await;
        let mut regular = hold(&server, [127, 0, 0, 1], 3).await;
        let start = Instant::now();
        let mut silent = Vec::new();
        for _ in 0..20 {
            silent.push(server.connect().await);
        }
        let mut check = server.connect().await;
        check.write_all(get_request("/health").as_bytes()).await.unwrap();
        assert!(read_to_close(&mut check).await.ends_with("healthy"));
        for evicted in &mut silent[..19] {
            assert_eq!(read_to_close(evicted).await, "");
        }
        assert!(start.elapsed() < limits.headers_max, "the silent connections were not evicted");
        get_until(&mut regular[0], "/peer", "127.0.0.1").await;
    }
}

#[tokio::test]
async fn health_check_does_not_unlock_an_http2_connection() {
    let server = TestServer::start(three_per_address(), None).await;
    let regular = hold(&server, [127, 0, 0, 1], 3).await;
    let (mut sender, _connection) = http2(&server).await;
    for (path, status) in [("/health", 200), ("/peer", 503)] {
        assert_eq!(sender.send_request(get(path)).await.unwrap().status(), status);
    }
    drop(regular);
    let done = async { while sender.send_request(get("/peer")).await.unwrap().status() != StatusCode::OK {} };
    timeout(TIMEOUT, done).await.expect("the connection should take the free slot");
}

/// Regression test: a list of trusted proxies lifted the limit for every address.
#[tokio::test]
async fn only_trusted_proxies_exceed_per_address_limit() {
    let listed = ProxyTrust::Proxies(Allowlist::parse("127.0.0.2").unwrap());
    for (proxies, client, is_exempt) in
        [(listed.clone(), 2, true), (listed, 3, false), (ProxyTrust::Peer, 3, true)]
    {
        let server = TestServer::start(ConnectionLimits { proxies, ..three_per_address() }, None).await;
        let _held = hold(&server, [127, 0, 0, client], 3).await;
        assert_eq!(is_served([127, 0, 0, client], &server).await, is_exempt, "127.0.0.{client}");
    }
}

/// Regression test: the accept queue held 128 connections, so the rest of a burst stalled for a second or more.
#[tokio::test]
async fn queues_a_burst_of_connections() {
    let listener = bind(&Listen::Address { host: "127.0.0.1".into(), port: 0 }).await.unwrap();
    // A closed connection stays in the queue until it is accepted.
    for queued in 0..1_000 {
        let connected = timeout(TIMEOUT, TcpStream::connect(listener.local_addr().unwrap())).await;
        assert!(matches!(connected, Ok(Ok(_))), "the queue holds {queued}; is net.core.somaxconn that low?");
    }
}
