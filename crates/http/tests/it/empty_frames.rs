//! Regression test: h2 0.4.20 closed a connection at its 101st empty DATA frame without `END_STREAM`. Some load
//! balancers send one in each request.

use hyperion_vault_fixtures::socket::TIMEOUT;
use hyperion_vault_http::serve::ConnectionLimits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::harness::TestServer;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
/// `POST http://vault/echo` in HPACK.
const REQUEST: &[u8] = b"\x83\x86\x04\x05/echo\x01\x05vault";

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, u8::try_from(payload.len()).unwrap(), kind, flags][..], &stream.to_be_bytes(), payload].concat()
}

/// Returns the payload of the next DATA frame that has one, or else why the server refused.
async fn next_body(socket: &mut TcpStream) -> Result<String, String> {
    loop {
        let mut head = [0; 9];
        socket.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        socket.read_exact(&mut payload).await.unwrap();
        let text = String::from_utf8_lossy(&payload).into_owned();
        match head[3] {
            DATA if !text.is_empty() => return Ok(text),
            GOAWAY | RST_STREAM => return Err(text),
            _ => {}
        }
    }
}

/// Sends 400 requests on one connection. Each body is followed by so many empty frames, and a final one.
async fn send_requests(empty_frames: usize) -> Result<(), String> {
    let server = TestServer::start(ConnectionLimits::default(), None).await;
    let mut socket = server.connect().await;
    socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    socket.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
    for stream in (1..800).step_by(2) {
        let body = format!("stream {stream}");
        let frames = [
            frame(HEADERS, END_HEADERS, stream, REQUEST),
            frame(DATA, 0, stream, body.as_bytes()),
            frame(DATA, 0, stream, &[]).repeat(empty_frames),
            frame(DATA, END_STREAM, stream, &[]),
        ];
        socket.write_all(&frames.concat()).await.unwrap();
        assert_eq!(timeout(TIMEOUT, next_body(&mut socket)).await.unwrap()?, body);
    }
    Ok(())
}

#[tokio::test]
async fn connection_survives_requests_that_end_with_empty_frames() {
    for empty_frames in [0, 1] {
        assert_eq!(send_requests(empty_frames).await, Ok(()));
    }
}

#[tokio::test]
async fn further_empty_frames_are_still_limited() {
    assert!(send_requests(2).await.unwrap_err().contains("too_many_data_frames"));
}
