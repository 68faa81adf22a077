//! The body limits of `pipeline`, combined with the connection handling of `http`.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse, Response};
use hyperion_vault_fixtures::socket::{read_to_close, read_until};
use hyperion_vault_http::listen::{Listen, bind};
use hyperion_vault_http::serve::{ConnectionLimits, Handler, serve};
use hyperion_vault_pipeline::body::{BodyError, BodyLimits, REQUEST_BODY_BYTES_MAX, read_body};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

#[derive(Clone)]
struct BodyReader(BodyLimits);

impl Handler for BodyReader {
    async fn answer(self, request: Request<Body>) -> Response {
        let status = match read_body(request.into_body(), self.0).await {
            Ok(_) => StatusCode::OK,
            Err(BodyError::TooLarge { .. }) => StatusCode::PAYLOAD_TOO_LARGE,
            Err(BodyError::TooSlow) => StatusCode::REQUEST_TIMEOUT,
            Err(BodyError::Broken) => StatusCode::BAD_REQUEST,
        };
        status.into_response()
    }

    fn overloaded(&self) -> Response {
        StatusCode::SERVICE_UNAVAILABLE.into_response()
    }
}

async fn start(limits: BodyLimits) -> SocketAddr {
    let listener = bind(&Listen::Address { host: "127.0.0.1".into(), port: 0 }).await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    tokio::spawn(serve(listener, None, BodyReader(limits), ConnectionLimits::default(), stop));
    address
}

#[tokio::test]
async fn a_body_may_have_two_mebibytes_and_no_byte_more() {
    let address = start(BodyLimits::default()).await;
    for (bytes, status) in [(REQUEST_BODY_BYTES_MAX, "200"), (REQUEST_BODY_BYTES_MAX + 1, "413")] {
        let body = "x".repeat(bytes);
        let sized = format!("Content-Length: {bytes}\r\n\r\n{body}");
        let chunked = format!("Transfer-Encoding: chunked\r\n\r\n{bytes:x}\r\n{body}\r\n0\r\n\r\n");
        for rest in [sized, chunked] {
            let (mut reading, mut writing) = TcpStream::connect(address).await.unwrap().into_split();
            let request = format!("POST /body HTTP/1.1\r\nHost: vault\r\n{rest}");
            // A client that closed its half would be taken for gone, so the half is handed back.
            let sending = tokio::spawn(async move {
                let _ = writing.write_all(request.as_bytes()).await;
                writing
            });
            read_until(&mut reading, &format!("HTTP/1.1 {status} ")).await;
            sending.await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_body_that_stops_coming_is_cut() {
    let address = start(BodyLimits { idle_max: Duration::from_millis(200), ..BodyLimits::default() }).await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = b"POST /body HTTP/1.1\r\nHost: vault\r\nContent-Length: 100\r\n\r\nhalf";
    stream.write_all(request).await.unwrap();
    assert!(read_to_close(&mut stream).await.starts_with("HTTP/1.1 408 "));
}
