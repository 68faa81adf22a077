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
    async fn handle(self, request: Request<Body>) -> Response {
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
async fn enforces_body_size_limit() {
    let address = start(BodyLimits::default()).await;
    for (bytes, status) in [(REQUEST_BODY_BYTES_MAX, "200"), (REQUEST_BODY_BYTES_MAX + 1, "413")] {
        let body = "x".repeat(bytes);
        let sized = format!("Content-Length: {bytes}\r\n\r\n{body}");
        let chunked = format!("Transfer-Encoding: chunked\r\n\r\n{bytes:x}\r\n{body}\r\n0\r\n\r\n");
        for rest in [sized, chunked] {
            let (mut reader, mut writer) = TcpStream::connect(address).await.unwrap().into_split();
            let request = format!("POST /body HTTP/1.1\r\nHost: vault\r\n{rest}");
            // Keep the write half open, because the server treats a half-close as a disconnect.
            let send_task = tokio::spawn(async move {
                let _ = writer.write_all(request.as_bytes()).await;
                writer
            });
            read_until(&mut reader, &format!("HTTP/1.1 {status} ")).await;
            send_task.await.unwrap();
        }
    }
}

#[tokio::test]
async fn times_out_stalled_body() {
    let address = start(BodyLimits { idle_max: Duration::from_millis(200), ..BodyLimits::default() }).await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = b"POST /body HTTP/1.1\r\nHost: vault\r\nContent-Length: 100\r\n\r\nhalf";
    stream.write_all(request).await.unwrap();
    assert!(read_to_close(&mut stream).await.starts_with("HTTP/1.1 408 "));
}
