//! HTTP/1 framing: chunking, pipelining, half-closed connections, slow clients and request smuggling.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::{RESPONSE_TIMEOUT, RawResponse, assert_healthy, request, round_trip, send};
use crate::vault::{ADMIN, Vault, expect};

/// Returns the status code of each response in `bytes`.
fn statuses(bytes: &[u8]) -> Vec<u16> {
    let text = String::from_utf8_lossy(bytes);
    let lines = text.split("HTTP/1.").skip(1).filter_map(|rest| rest.get(2..5)?.parse().ok());
    lines.collect()
}

fn create(name: &str) -> String {
    json!({"name": name, "kind": "manual", "value": "v"}).to_string()
}

async fn exists(vault: &Vault, name: &str) -> bool {
    vault.request(Method::GET, &format!("/v1/secrets/{name}")).send().await.unwrap().status() == 200
}

#[tokio::test]
async fn serves_http_1_0() {
    let vault = Vault::start(&[]);
    let response = round_trip(&vault, b"GET /healthz HTTP/1.0\r\n\r\n").await;
    assert_eq!((response.status, response.body.as_str()), (200, "ok"));
    let list = format!("GET /v1/secrets HTTP/1.0\r\nAuthorization: Bearer {ADMIN}\r\n\r\n");
    assert_eq!(round_trip(&vault, list.as_bytes()).await.body, "[]");
    let body = create("old-style");
    let post = format!(
        "POST /v1/secrets HTTP/1.0\r\nAuthorization: Bearer {ADMIN}\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    assert_eq!(round_trip(&vault, post.as_bytes()).await.status, 201);
    for line in ["GET /healthz HTTP/0.9", "GET /healthz HTTP/3.0", "GET /healthz", "HELLO"] {
        let response = send(&vault, format!("{line}\r\nHost: vault\r\n\r\n").as_bytes()).await;
        assert!(matches!(statuses(&response)[..], [] | [400..=505]), "{line}");
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn serves_pipelined_requests_in_order() {
    let vault = Vault::start(&[]);
    let body = create("a");
    let head = format!("Host: vault\r\nAuthorization: Bearer {ADMIN}\r\n");
    let post = format!(
        "POST /v1/secrets HTTP/1.1\r\n{head}Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let read = format!("GET /v1/secrets/a HTTP/1.1\r\n{head}\r\n");
    let delete = format!("DELETE /v1/secrets/a HTTP/1.1\r\n{head}\r\n");
    let last = format!("GET /v1/secrets/a HTTP/1.1\r\n{head}Connection: close\r\n\r\n");
    let all = [read.as_str(), &post, &post, &read, &delete, &last].concat();
    assert_eq!(statuses(&send(&vault, all.as_bytes()).await), [404, 201, 409, 200, 204, 404]);
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn reads_chunked_body_and_ignores_trailers() {
    let vault = Vault::start(&[]);
    let body = create("chunked");
    let (first, second) = body.split_at(7);
    let chunks = format!(
        "{:x};CANARY=1\r\n{first}\r\n{:X}\r\n{second}\r\n0\r\nAuthorization: Bearer CANARY\r\nX: CANARY\r\n\r\n",
        first.len(),
        second.len()
    );
    let headers = ["Transfer-Encoding: chunked", "Trailer: X", "Content-Type: application/json"];
    let mut bytes = request("POST", b"/v1/secrets", &headers, b"");
    bytes.extend_from_slice(chunks.as_bytes());
    assert_eq!(round_trip(&vault, &bytes).await.status, 201);

    for chunks in [
        "CANARY\r\n",
        "-1\r\n",
        "fffffffffffffffff\r\n",
        "5\r\nabc\r\n0\r\n\r\n",
        "1\r\nab\r\n0\r\n\r\n",
        "0x1\r\na\r\n",
    ] {
        let mut bytes = request("POST", b"/v1/secrets", &headers, b"");
        bytes.extend_from_slice(chunks.as_bytes());
        bytes.extend_from_slice(b"\r\n\r\n");
        round_trip(&vault, &bytes).await.assert_rejected(400, chunks);
    }
    let mut endless = request("POST", b"/v1/secrets", &headers, b"");
    endless.extend_from_slice("1;x=CANARY\r\n{\r\n".repeat(100_000).as_bytes());
    let response = round_trip(&vault, &endless).await;
    assert!(matches!(response.status, 400 | 413), "{response:?}");
    response.assert_no_leak("endless extensions of chunks");
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn honors_expect_continue() {
    let vault = Vault::start(&[]);
    let body = create("continued");
    let expects = [
        "Expect: 100-continue",
        "Content-Type: application/json",
        &format!("Content-Length: {}", body.len()),
    ]
    .map(str::to_owned);
    let expects: Vec<&str> = expects.iter().map(String::as_str).collect();
    let mut stream = TcpStream::connect(vault.address()).await.unwrap();
    stream.write_all(&request("POST", b"/v1/secrets", &expects, b"")).await.unwrap();
    let mut interim = [0; 25];
    timeout(RESPONSE_TIMEOUT, stream.read_exact(&mut interim)).await.unwrap().unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(body.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    timeout(RESPONSE_TIMEOUT, stream.read_to_end(&mut response)).await.unwrap().unwrap();
    assert_eq!(RawResponse::parse(&response).status, 201);

    // An oversized body is rejected before the client sends it.
    let mut stream = TcpStream::connect(vault.address()).await.unwrap();
    let too_much = ["Expect: 100-continue", "Content-Type: application/json", "Content-Length: 2097153"];
    stream.write_all(&request("POST", b"/v1/secrets", &too_much, b"")).await.unwrap();
    let mut response = Vec::new();
    timeout(RESPONSE_TIMEOUT, stream.read_to_end(&mut response)).await.unwrap().unwrap();
    RawResponse::parse(&response).assert_rejected(413, "oversized Content-Length");
    assert_healthy(&vault).await;
}

/// A proxy and the server could disagree about an ambiguous body length. The server must then handle at most one
/// request on the connection, and never the smuggled one.
#[tokio::test]
async fn prevents_request_smuggling() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/secrets", serde_json::from_str(&create("kept")).unwrap(), 201).await;
    let hidden =
        format!("DELETE /v1/secrets/kept HTTP/1.1\r\nHost: vault\r\nAuthorization: Bearer {ADMIN}\r\n\r\n");
    let length = hidden.len();
    let own = format!("Content-Length: {length}");
    let forms: [(&str, Vec<&str>, String); 12] = [
        ("length, then chunked", vec![&own, "Transfer-Encoding: chunked"], format!("0\r\n\r\n{hidden}")),
        ("chunked, then length", vec!["Transfer-Encoding: chunked", &own], format!("0\r\n\r\n{hidden}")),
        (
            "no length, then chunked",
            vec!["Content-Length: 0", "Transfer-Encoding: chunked"],
            format!("0\r\n\r\n{hidden}"),
        ),
        ("two lengths", vec!["Content-Length: 0", &own], hidden.clone()),
        ("two lengths, turned", vec![&own, "Content-Length: 0"], hidden.clone()),
        ("a list of lengths", vec!["Content-Length: 0, 5"], hidden.clone()),
        ("a sign before a length", vec!["Content-Length: +0"], hidden.clone()),
        ("a length that is none", vec!["Content-Length: 0x0"], hidden.clone()),
        ("a space in a name", vec!["Content-Length : 0"], hidden.clone()),
        (
            "chunked, then something",
            vec!["Transfer-Encoding: chunked, identity"],
            format!("0\r\n\r\n{hidden}"),
        ),
        ("an unknown encoding", vec!["Transfer-Encoding: xchunked"], format!("0\r\n\r\n{hidden}")),
        ("a tab before chunked", vec!["Transfer-Encoding:\tchunked", &own], format!("0\r\n\r\n{hidden}")),
    ];
    for (label, headers, body) in forms {
        let mut head =
            format!("POST /v1/secrets HTTP/1.1\r\nHost: vault\r\nAuthorization: Bearer {ADMIN}\r\n");
        for header in headers.iter().chain(&["Content-Type: application/json"]) {
            head.push_str(header);
            head.push_str("\r\n");
        }
        let response = send(&vault, format!("{head}\r\n{body}").as_bytes()).await;
        assert!(matches!(statuses(&response)[..], [400]), "{label}: {}", String::from_utf8_lossy(&response));
        assert!(exists(&vault, "kept").await, "{label}");
    }
    // HTTP/1.0 has no chunked encoding.
    let old = format!("POST /v1/secrets HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n{hidden}");
    assert_eq!(statuses(&send(&vault, old.as_bytes()).await), [400]);
    assert!(exists(&vault, "kept").await);
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn closes_half_closed_connection() {
    let vault = Vault::start(&[]);
    let whole = request("POST", b"/v1/secrets", &["Content-Type: application/json"], create("a").as_bytes());
    for bytes in [&whole[..], &whole[..whole.len() - 3], &whole[..60], b"GET", b""] {
        let mut stream = TcpStream::connect(vault.address()).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        stream.shutdown().await.unwrap();
        let started = Instant::now();
        let mut response = Vec::new();
        let _ = timeout(RESPONSE_TIMEOUT, stream.read_to_end(&mut response))
            .await
            .expect("server should close the connection");
        assert!(started.elapsed() < Duration::from_secs(5), "held for {:?}", started.elapsed());
        assert!(matches!(statuses(&response)[..], [] | [201] | [400]), "{response:?}");
    }
    assert_healthy(&vault).await;
}

/// Sends `start`, then one byte of `drip` per second. Returns the connection's lifetime and the response statuses.
async fn lifetime(vault: &Vault, start: &str, drip: &'static [u8]) -> (Duration, Vec<u16>) {
    let started = Instant::now();
    let stream = TcpStream::connect(vault.address()).await.unwrap();
    let (mut reader, mut writer) = stream.into_split();
    writer.write_all(start.as_bytes()).await.unwrap();
    let dripping = async {
        for byte in drip.iter().cycle() {
            sleep(Duration::from_secs(1)).await;
            if writer.write_all(&[*byte]).await.is_err() {
                break;
            }
        }
        std::future::pending::<()>().await;
    };
    let mut response = Vec::new();
    tokio::select! {
        _ = reader.read_to_end(&mut response) => {}
        () = dripping => {}
        () = sleep(RESPONSE_TIMEOUT) => panic!("the connection was not closed: {start:?}"),
    }
    (started.elapsed(), statuses(&response))
}

/// Stalls connections at each stage of a request while serving other clients. Uses the default timeouts, so it takes
/// about ten seconds.
#[tokio::test]
async fn slow_clients_time_out_without_blocking_others() {
    let vault = Vault::start(&[]);
    let head = format!(
        "POST /v1/secrets HTTP/1.1\r\nHost: vault\r\nAuthorization: Bearer {ADMIN}\r\nContent-Type: application/json\r\n"
    );
    let sized = format!("{head}Content-Length: 100\r\n\r\n");
    let half = format!("{sized}{{\"name\":");
    let chunk = format!("{head}Transfer-Encoding: chunked\r\n\r\n5\r\n{{\"na");
    let slow = assert_all_time_out(
        &vault,
        [
            ("", &b""[..], None),
            ("GET /v1/sec", b"", None),
            (&head, b"", None),
            (&head, b"X-Slow: y\r\n", None),
            (&sized, b"", Some(408)),
            (&half, b"", Some(408)),
            (&chunk, b"", Some(408)),
        ],
    );
    let served = async {
        for _ in 0..20 {
            let started = Instant::now();
            expect(vault.admin(Method::GET, "/v1/secrets"), 200).await;
            assert!(started.elapsed() < Duration::from_secs(5), "kept waiting for {:?}", started.elapsed());
            sleep(Duration::from_millis(400)).await;
        }
    };
    tokio::join!(slow, served);
    assert_healthy(&vault).await;
}

async fn assert_all_time_out(vault: &Vault, slow: [(&str, &'static [u8], Option<u16>); 7]) {
    let [a, b, c, d, e, f, g] = slow.map(|(start, drip, status)| async move {
        let (lived, statuses) = lifetime(vault, start, drip).await;
        assert!((9..20).contains(&lived.as_secs()), "{start:?} lived {lived:?}");
        assert_eq!(statuses, status.into_iter().collect::<Vec<_>>(), "{start:?}");
    });
    tokio::join!(a, b, c, d, e, f, g);
}

/// The total body timeout is thirty seconds. Run with `cargo nextest run --run-ignored all
/// times_out_a_body_that_trickles`.
#[tokio::test]
#[ignore = "waits for half a minute"]
async fn times_out_a_body_that_trickles() {
    let vault = Vault::start(&[]);
    let head = ["Content-Type: application/json", "Content-Length: 1000"];
    let start = String::from_utf8(request("POST", b"/v1/secrets", &head, b"")).unwrap();
    let (lived, statuses) = lifetime(&vault, &start, b" ").await;
    assert!((29..40).contains(&lived.as_secs()), "lived {lived:?}");
    assert_eq!(statuses, [408]);
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn garbage_closes_connection() {
    let vault = Vault::start(&[]);
    let noise: Vec<u8> = (0..=255).cycle().take(4_096).collect();
    for bytes in [
        &noise[..],
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"\r\n\r\n\r\n",
        &[0; 4_096],
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nCANARY CANARY CANARY CANARY",
    ] {
        let mut stream = TcpStream::connect(vault.address()).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut response = Vec::new();
        let _ = timeout(RESPONSE_TIMEOUT, stream.read_to_end(&mut response))
            .await
            .expect("server should close the connection");
        assert!(!response.windows(6).any(|window| window == b"CANARY"));
    }
    let list: Value = expect(vault.admin(Method::GET, "/v1/secrets"), 200).await;
    assert_eq!(list, json!([]));
    assert_healthy(&vault).await;
}
