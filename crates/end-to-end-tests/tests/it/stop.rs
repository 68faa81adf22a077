//! Graceful shutdown under load. On SIGTERM the server stops accepting connections, completes in-flight requests and
//! exits with 0. After a restart, exactly the acknowledged writes are present.

#![allow(clippy::print_stdout, reason = "prints measurements and how to reproduce them")]

use std::collections::BTreeSet;
use std::time::Duration;

use hyperion_vault_fixtures::socket::{read_to_close, read_until};
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::connection::Connection;
use crate::small_disk::SmallDisk;
use crate::vault::{ADMIN, Vault, expect};

/// Maximum total shutdown time.
const STOP_MAX: Duration = Duration::from_secs(10);
const CLIENTS: usize = 16;

/// The outcomes of one client's writes.
#[derive(Default)]
struct Outcomes {
    acknowledged: BTreeSet<String>,
    /// Writes whose connection failed before a response arrived.
    unanswered: BTreeSet<String>,
}

/// Creates secrets until it can't connect any more.
async fn create_until_refused(client: usize, url: String, http: reqwest::Client) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for number in 0.. {
        let name = format!("load/{client}/{number}");
        let body = json!({"name": name, "kind": "manual", "value": name});
        let request = http.post(format!("{url}/v1/secrets")).bearer_auth(ADMIN).json(&body);
        match request.send().await {
            Ok(response) if response.status() == 201 => outcomes.acknowledged.insert(name),
            Ok(response) => panic!("{name}: {}", response.status()),
            Err(error) if error.is_connect() => return outcomes,
            Err(_) => outcomes.unanswered.insert(name),
        };
    }
    outcomes
}

/// A create request whose last byte has not been sent.
struct PartialRequest {
    stream: TcpStream,
    rest: u8,
}

impl PartialRequest {
    async fn begin(vault: &Vault, name: &str) -> PartialRequest {
        let body = json!({"name": name, "kind": "manual", "value": name}).to_string();
        let (last, most) = body.as_bytes().split_last().unwrap();
        let head = format!(
            "POST /v1/secrets HTTP/1.1\r\nhost: vault\r\nauthorization: Bearer {ADMIN}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        let mut stream = TcpStream::connect(vault.address()).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.write_all(most).await.unwrap();
        PartialRequest { stream, rest: *last }
    }

    /// Sends the last byte and reads until the connection closes.
    async fn finish(mut self) -> String {
        self.stream.write_all(&[self.rest]).await.unwrap();
        let mut response = String::new();
        self.stream.read_to_string(&mut response).await.unwrap();
        response
    }
}

/// Waits until the server refuses new connections.
async fn wait_until_refused(address: &str) {
    let started = Instant::now();
    while TcpStream::connect(address).await.is_ok() {
        assert!(started.elapsed() < STOP_MAX, "server still accepts connections");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn names(vault: &Vault) -> BTreeSet<String> {
    let (mut names, mut after) = (BTreeSet::new(), String::new());
    loop {
        let path = format!("/v1/secrets?limit=10000&after={after}");
        let page = expect(vault.admin(Method::GET, &path), 200).await;
        let found: Vec<_> = page.as_array().unwrap().iter().map(|secret| text(&secret["name"])).collect();
        let Some(last) = found.last() else { return names };
        after.clone_from(last);
        names.extend(found);
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_drains_in_flight_requests() {
    let mut vault = Vault::start(&[]);
    let url = format!("http://{}", vault.address());
    let mut load = JoinSet::new();
    for client in 0..CLIENTS {
        load.spawn(create_until_refused(client, url.clone(), vault.http.clone()));
    }
    let unfinished = PartialRequest::begin(&vault, "unfinished").await;
    tokio::time::sleep(Duration::from_millis(500)).await;

    let signaled_at = Instant::now();
    vault.request_stop();
    wait_until_refused(&url["http://".len()..]).await;
    let response = unfinished.finish().await;
    assert!(response.starts_with("HTTP/1.1 201 "), "{response}");
    assert_eq!(vault.wait_for_exit().code(), Some(0));
    assert!(signaled_at.elapsed() < STOP_MAX, "took {:?}", signaled_at.elapsed());

    let outcomes = load.join_all().await;
    let mut acknowledged = BTreeSet::from(["unfinished".to_owned()]);
    let mut unanswered = BTreeSet::new();
    for outcomes in outcomes {
        acknowledged.extend(outcomes.acknowledged);
        unanswered.extend(outcomes.unanswered);
    }
    println!("{} acknowledged, {} cut before they were read", acknowledged.len(), unanswered.len());
    assert!(acknowledged.len() > CLIENTS, "too little load");
    vault.resume();
    assert_eq!(names(&vault).await, acknowledged, "unacknowledged writes must not be stored: {unanswered:?}");
    for name in acknowledged.iter().step_by(10) {
        let read = expect(vault.request(Method::GET, &format!("/v1/secrets/{name}")), 200).await;
        assert_eq!(read["value"], name.as_str());
    }
}

#[tokio::test]
async fn stalled_request_does_not_block_shutdown() {
    let mut vault = Vault::start(&[]);
    let _unfinished = PartialRequest::begin(&vault, "unfinished").await;
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "x"}), 201)
        .await;
    let signaled_at = Instant::now();
    assert_eq!(vault.terminate().code(), Some(0));
    let slack = Duration::from_secs(3);
    assert!(signaled_at.elapsed() < STOP_MAX + slack, "took {:?}", signaled_at.elapsed());
    vault.resume();
    assert_eq!(names(&vault).await, BTreeSet::from(["a".to_owned()]));
}

const STILL_SERVING: &str = "failing health checks, and still serving requests";

#[tokio::test]
async fn checked_node_fails_health_checks_and_keeps_serving() {
    for (check, delay) in [("/servingz", None), ("/v1/sys/health", None), ("/healthz", Some("60"))] {
        let mut vault = Vault::prepare(&[]);
        vault.unset("VAULT_SHUTDOWN_DELAY_SECS");
        delay.inspect(|delay| vault.set("VAULT_SHUTDOWN_DELAY_SECS", delay));
        vault.resume();
        let mut kept = Connection::open(vault.address()).await;
        let passed = kept.exchange("GET", check, &[], "").await;
        assert_eq!((passed.status, passed.header("connection")), (200, None));

        vault.request_stop();
        vault.wait_for_log(STILL_SERVING).await;
        let last = kept.exchange("GET", "/v1/secrets/none", &[], "").await;
        assert_eq!((last.status, last.header("connection")), (404, Some("close")));
        for (path, status) in
            [("/servingz", 503), ("/readyz", 503), ("/v1/sys/health", 503), ("/healthz", 200)]
        {
            assert_eq!(vault.request(Method::GET, path).send().await.unwrap().status(), status, "{path}");
        }
        assert_eq!(expect(vault.request(Method::GET, "/v1/sys/seal-status"), 200).await["sealed"], false);
        vault
            .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "x"}), 201)
            .await;
    }
}

#[tokio::test]
async fn node_without_a_load_balancer_stops_at_once() {
    let mut vault = Vault::prepare(&[]);
    vault.unset("VAULT_SHUTDOWN_DELAY_SECS");
    vault.resume();
    for path in ["/healthz", "/readyz"] {
        assert_eq!(vault.request(Method::GET, path).send().await.unwrap().status(), 200);
    }
    assert_eq!(vault.terminate().code(), Some(0));
    assert!(!vault.log().contains(STILL_SERVING));
}

/// A load balancer that passes TCP through would leave its clients on the node for as long as they keep their connections.
#[tokio::test]
async fn node_that_fails_health_checks_closes_its_connections() {
    let Some(disk) = SmallDisk::mount(256) else { return };
    let vault = Vault::start(&[("VAULT_AUDIT_PATH", disk.path().join("audit.jsonl").to_str().unwrap())]);
    let mut busy = Connection::open(vault.address()).await;
    assert_eq!(busy.exchange("GET", "/healthz", &[], "").await.header("connection"), None);
    let mut idle = TcpStream::connect(vault.address()).await.unwrap();
    idle.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    read_until(&mut idle, "\r\n\r\nok").await;

    disk.fill();
    let is_serving =
        async || vault.request(Method::GET, "/servingz").send().await.is_ok_and(|it| it.status() == 200);
    until("the audit log is full", async || {
        vault.admin(Method::GET, "/v1/secrets").send().await.unwrap();
        (!is_serving().await).then_some(())
    })
    .await;
    assert_eq!(busy.exchange("GET", "/healthz", &[], "").await.header("connection"), Some("close"));
    let checks = async {
        while !is_serving().await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        rest = read_to_close(&mut idle) => assert_eq!(rest, ""),
        () = checks => panic!("the node recovered"),
    }
}
