//! Malformed input is rejected in bounded time, is never echoed and leaves the server healthy.

mod body;
mod headers;
mod target;
mod text;
mod wire;

use std::time::Duration;

use reqwest::Method;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::vault::{ADMIN, Vault};

/// Marker embedded in malformed input. It must not appear in responses or logs.
const CANARY: &str = "CANARY";

/// Exceeds every server-side request timeout, with a margin for loaded machines.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(Debug, Clone)]
struct RawResponse {
    status: u16,
    head: String,
    body: String,
}

impl RawResponse {
    /// Parses the first response in `bytes`.
    fn parse(bytes: &[u8]) -> RawResponse {
        let text = String::from_utf8_lossy(bytes).into_owned();
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.unwrap_or_else(|| panic!("invalid HTTP response: {text:?}"));
        RawResponse { status, head: head.to_owned(), body: body.to_owned() }
    }

    /// Asserts the status, and that the body is a JSON error that does not echo the input.
    #[track_caller]
    fn assert_rejected(&self, status: u16, label: &str) {
        assert_eq!(self.status, status, "{label}: {self:?}");
        self.assert_no_leak(label);
        assert!(self.head.to_lowercase().contains("content-type: application/json"), "{label}: {self:?}");
        let error: Value = serde_json::from_str(&self.body).unwrap_or_else(|_| panic!("{label}: {self:?}"));
        let fields = error.as_object().unwrap();
        assert!(fields.len() == 1 && fields["error"].is_string(), "{label}: {self:?}");
    }

    /// Asserts that the response is not a 5xx and does not contain the canary.
    #[track_caller]
    fn assert_no_leak(&self, label: &str) {
        assert!(self.status < 500, "{label}: {self:?}");
        assert!(!self.head.contains(CANARY) && !self.body.contains(CANARY), "{label}: {self:?}");
    }
}

/// Builds a raw, unvalidated request with the admin token and `Connection: close`.
fn request(method: &str, target: &[u8], headers: &[&str], body: &[u8]) -> Vec<u8> {
    let mut bytes = [method.as_bytes(), b" ", target, b" HTTP/1.1\r\n"].concat();
    let own =
        ["Host: vault", "Connection: close", &format!("Authorization: Bearer {ADMIN}")].map(str::to_owned);
    for header in own.iter().map(String::as_str).chain(headers.iter().copied()) {
        bytes.extend_from_slice(header.as_bytes());
        bytes.extend_from_slice(b"\r\n");
    }
    if !body.is_empty() {
        bytes.extend_from_slice(format!("Content-Length: {}\r\n", body.len()).as_bytes());
    }
    bytes.extend_from_slice(b"\r\n");
    [&bytes, body].concat()
}

/// Sends `bytes` on a new connection and reads until the server closes it.
async fn send(vault: &Vault, bytes: &[u8]) -> Vec<u8> {
    let stream = TcpStream::connect(vault.address()).await.unwrap();
    let (mut reader, mut writer) = stream.into_split();
    let mut response = Vec::new();
    let exchange = async {
        // The server may respond and close before it has read the whole request.
        let (_, read) = tokio::join!(writer.write_all(bytes), reader.read_to_end(&mut response));
        let _ = read;
    };
    timeout(RESPONSE_TIMEOUT, exchange).await.expect("server should respond and close the connection");
    response
}

async fn round_trip(vault: &Vault, bytes: &[u8]) -> RawResponse {
    RawResponse::parse(&send(vault, bytes).await)
}

/// Asserts that the server is ready and has logged no panic, error or canary.
async fn assert_healthy(vault: &Vault) {
    let health = vault.request(Method::GET, "/readyz").send().await.unwrap();
    assert_eq!(health.status(), 200);
    let log = vault.log();
    for word in ["panicked", "\"level\":\"ERROR\"", CANARY] {
        let line = log.lines().find(|line| line.contains(word));
        assert_eq!(line, None, "unexpected log line");
    }
}
