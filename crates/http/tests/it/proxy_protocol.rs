//! The PROXY protocol. The headers follow sections 2.1 and 2.2 of its specification.

use std::time::Duration;

use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_fixtures::socket::{read_to_close, read_until};
use hyperion_vault_http::serve::ConnectionLimits;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::harness::{TestServer, get_request, get_until, short_limits};

const BALANCER: [u8; 4] = [127, 0, 0, 2];
const V1: &[u8] = b"PROXY TCP4 192.168.0.1 192.168.0.11 56324 443\r\n";
/// The same addresses and ports as in [`V1`].
const IPV4_BLOCK: &[u8] = &[192, 168, 0, 1, 192, 168, 0, 11, 0xdc, 0x04, 0x01, 0xbb];

async fn start(limits: ConnectionLimits) -> TestServer {
    let proxy_protocol_from = Allowlist::parse("127.0.0.2/31").unwrap();
    TestServer::start(ConnectionLimits { proxy_protocol_from, ..limits }, None).await
}

fn v2(command: u8, transport: u8, block: &[u8]) -> Vec<u8> {
    let length = u16::try_from(block.len()).unwrap().to_be_bytes();
    [b"\r\n\r\n\0\r\nQUIT\n", &[command, transport][..], &length, block].concat()
}

/// Pads [`IPV4_BLOCK`] with a no-op extension, to a header of `bytes`.
fn padded_v2(bytes: usize) -> Vec<u8> {
    let padding = vec![0; bytes - 16 - IPV4_BLOCK.len() - 3];
    let length = u16::try_from(padding.len()).unwrap().to_be_bytes();
    v2(0x21, 0x11, &[IPV4_BLOCK, &[0x04], &length, &padding].concat())
}

/// Sends the header and a request in one write.
async fn send(server: &TestServer, from: [u8; 4], header: &[u8], path: &str) -> TcpStream {
    let mut stream = server.connect_from(from).await;
    stream.write_all(&[header, get_request(path).as_bytes()].concat()).await.unwrap();
    stream
}

#[tokio::test]
async fn header_names_the_client() {
    let server = start(ConnectionLimits::default()).await;
    let ipv6 = |address: &str| address.parse::<std::net::Ipv6Addr>().unwrap().octets();
    let ipv6_block = |source| [&ipv6(source)[..], &ipv6("2001:db8::2"), &[0, 7, 1, 187]].concat();
    for (header, client) in [
        (V1.to_vec(), "192.168.0.1:56324"),
        (b"PROXY TCP6 2001:DB8::1 2001:db8::2 7 443\r\n".to_vec(), "[2001:db8::1]:7"),
        (v2(0x21, 0x11, IPV4_BLOCK), "192.168.0.1:56324"),
        (padded_v2(4_096), "192.168.0.1:56324"),
        (v2(0x21, 0x21, &ipv6_block("2001:db8::1")), "[2001:db8::1]:7"),
        (v2(0x21, 0x21, &ipv6_block("::ffff:192.0.2.1")), "\n192.0.2.1:7"),
        // These name no client.
        (b"PROXY UNKNOWN\r\n".to_vec(), "127.0.0.2:"),
        (format!("PROXY UNKNOWN {}\r\n", "f".repeat(91)).into_bytes(), "127.0.0.2:"),
        (v2(0x20, 0x00, &[]), "127.0.0.2:"),
        (v2(0x20, 0x11, IPV4_BLOCK), "127.0.0.2:"),
        (v2(0x21, 0x31, &[0; 216]), "127.0.0.2:"),
        (Vec::new(), "127.0.0.2:"),
    ] {
        let mut stream = send(&server, BALANCER, &header, "/peer").await;
        read_until(&mut stream, client).await;
        get_until(&mut stream, "/peer", client).await;
    }
}

#[tokio::test]
async fn header_may_arrive_in_pieces() {
    let server = start(ConnectionLimits::default()).await;
    for (start, expected) in [
        ([V1, b"GET"].concat(), "192.168.0.1:56324"),
        ([&v2(0x21, 0x11, IPV4_BLOCK)[..], b"GET"].concat(), "192.168.0.1:56324"),
        // Begins like a header.
        (b"PROPFIND".to_vec(), "HTTP/1.1 405 "),
    ] {
        let mut stream = server.connect_from(BALANCER).await;
        stream.set_nodelay(true).unwrap();
        for byte in start {
            stream.write_u8(byte).await.unwrap();
            sleep(Duration::from_millis(1)).await;
        }
        stream.write_all(b" /peer HTTP/1.1\r\nHost: vault\r\n\r\n").await.unwrap();
        read_until(&mut stream, expected).await;
    }
}

#[tokio::test]
async fn only_the_first_header_of_a_listed_address_counts() {
    let server = start(ConnectionLimits::default()).await;
    for header in [V1.to_vec(), v2(0x21, 0x11, IPV4_BLOCK)] {
        let forwarded = [b"PROXY TCP4 127.0.0.3 127.0.0.1 1 2\r\n", &header[..]].concat();
        for (from, header) in [([127, 0, 0, 4], header), (BALANCER, forwarded)] {
            let response = read_to_close(&mut send(&server, from, &header, "/peer").await).await;
            assert!(response.starts_with("HTTP/1.1 400 "), "{response}");
        }
    }
}

#[tokio::test]
async fn invalid_header_closes_the_connection() {
    let server = start(ConnectionLimits::default()).await;
    let lines = [
        "TCP4 192.168.0.1 192.168.0.11 56324",
        "TCP4 192.168.0.1 192.168.0.11 56324 443 ",
        "TCP4 192.168.0.01 192.168.0.11 56324 443",
        "TCP4 192.168.0.1 192.168.0.11 +1 443",
        "TCP4 192.168.0.1 192.168.0.11 01 443",
        "TCP4 192.168.0.1 192.168.0.11 1 65536",
        "TCP4 192.168.0.1 ::1 56324 443",
        "TCP6 192.168.0.1 192.168.0.11 56324 443",
        "UDP4 192.168.0.1 192.168.0.11 56324 443",
        &format!("UNKNOWN {}", "f".repeat(92)),
    ];
    let binary = [
        v2(0x11, 0x11, IPV4_BLOCK),
        v2(0x22, 0x11, IPV4_BLOCK),
        v2(0x21, 0x41, IPV4_BLOCK),
        v2(0x21, 0x13, IPV4_BLOCK),
        v2(0x21, 0x21, IPV4_BLOCK),
        v2(0x21, 0x11, &IPV4_BLOCK[..11]),
        padded_v2(4_097),
    ];
    for header in lines.map(|line| format!("PROXY {line}\r\n").into_bytes()).into_iter().chain(binary) {
        let response = read_to_close(&mut send(&server, BALANCER, &header, "/peer").await).await;
        assert_eq!(response, "", "{}", header.escape_ascii());
    }
}

#[tokio::test]
async fn unfinished_header_times_out() {
    let server = start(ConnectionLimits { headers_max: Duration::from_secs(3_600), ..short_limits() }).await;
    for start in [&[][..], &V1[..20], &padded_v2(100)[..50]] {
        let mut stream = server.connect_from(BALANCER).await;
        stream.write_all(start).await.unwrap();
        assert_eq!(read_to_close(&mut stream).await, "");
    }
}

#[tokio::test]
async fn connection_limit_applies_to_each_client() {
    let limits =
        ConnectionLimits { connections_max: 8, connections_per_address_max: 1, ..Default::default() };
    let server = start(limits).await;
    let mut open = Vec::new();
    for (client, status) in [(1, "200"); 6].into_iter().chain([(1, "503"), (2, "200"), (2, "503")]) {
        let header = format!("PROXY TCP4 192.0.2.{client} 192.0.2.99 1 2\r\n");
        let mut stream = send(&server, BALANCER, header.as_bytes(), "/peer").await;
        read_until(&mut stream, &format!("HTTP/1.1 {status} ")).await;
        open.push(stream);
    }
}

#[tokio::test]
async fn serves_health_checks_at_the_global_limit() {
    let limits =
        ConnectionLimits { connections_max: 1, spare_connections_max: 2, ..ConnectionLimits::default() };
    let server = start(limits).await;
    let mut open = vec![send(&server, BALANCER, V1, "/peer").await];
    read_until(&mut open[0], "192.168.0.1").await;
    for _ in 0..10 {
        open.push(send(&server, BALANCER, V1, "/peer").await);
    }
    // Once the last but two is evicted, only the remaining two compete with the check.
    read_to_close(&mut open[8]).await;
    read_until(&mut send(&server, BALANCER, &v2(0x20, 0x00, &[]), "/health").await, "healthy").await;
}
