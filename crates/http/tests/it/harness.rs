//! A router behind the shell on a port of its own, and plain clients to it.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Extension;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures::{Stream, StreamExt, stream};
use hyperion_vault_fixtures::socket::{SOON, read_until};
use hyperion_vault_http::listen::{Listen, bind};
use hyperion_vault_http::serve::{ConnectionLimits, Drained, Handler, Peer, PeerCertificates, serve};
use hyperion_vault_http::tls::ReloadableTls;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// Limits so short that a test can wait for them, and so long that a busy machine keeps them.
pub(crate) fn short_limits() -> ConnectionLimits {
    ConnectionLimits {
        handshake_max: Duration::from_millis(300),
        headers_max: Duration::from_millis(300),
        drain_max: SOON,
        ..ConnectionLimits::default()
    }
}

/// A running shell.
pub(crate) struct Served {
    pub(crate) address: SocketAddr,
    pub(crate) stop: CancellationToken,
    /// Lets the requests to `/held` end.
    pub(crate) release: Arc<Notify>,
    /// Tells of each request to `/held` that has begun.
    pub(crate) held: Arc<Notify>,
    /// Tells of each request to `/held` that has ended.
    pub(crate) carried_out: Arc<Notify>,
    serving: JoinHandle<Drained>,
}

impl Served {
    pub(crate) async fn start(limits: ConnectionLimits, tls: Option<Arc<ReloadableTls>>) -> Served {
        let listen = Listen::Address { host: "127.0.0.1".into(), port: 0 };
        let listener = bind(&listen).await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let [release, held, carried_out] = [(); 3].map(|()| Arc::new(Notify::new()));
        let routes = Routes(router(Arc::clone(&release), Arc::clone(&held), Arc::clone(&carried_out)));
        let serving = tokio::spawn(serve(listener, tls, routes, limits, stop.clone()));
        Served { address, stop, release, held, carried_out, serving }
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// Waits for serving to end after a stop.
    pub(crate) async fn ended(self) -> Drained {
        timeout(SOON, self.serving).await.expect("serving should end").unwrap()
    }
}

#[derive(Clone)]
struct Routes(Router);

impl Handler for Routes {
    async fn answer(self, request: Request<Body>) -> Response {
        let Ok(response) = self.0.oneshot(request).await;
        response
    }

    fn overloaded(&self) -> Response {
        StatusCode::SERVICE_UNAVAILABLE.into_response()
    }
}

fn router(release: Arc<Notify>, held: Arc<Notify>, carried_out: Arc<Notify>) -> Router {
    let hold = move || async move {
        held.notify_one();
        release.notified().await;
        carried_out.notify_one();
        "released"
    };
    Router::new()
        .route("/peer", get(|Extension(Peer(peer)): Extension<Peer>| async move { peer.to_string() }))
        .route("/certificates", get(|request: Request<Body>| async move { shown_certificates(&request) }))
        .route("/big", get(|| async { vec![b'x'; 64 << 20] }))
        .route("/stream", get(|| async { Body::from_stream(drip()) }))
        .route("/held", get(hold))
}

/// How many certificates the client showed.
fn shown_certificates(request: &Request<Body>) -> String {
    let shown = request.extensions().get::<PeerCertificates>();
    format!("{} shown", shown.map_or(0, |shown| shown.0.len()))
}

/// Parts that come one after the other, for much longer than a connection may be idle in the test.
fn drip() -> impl Stream<Item = Result<&'static str, Infallible>> {
    stream::iter(0..12).then(|part| async move {
        tokio::time::sleep(Duration::from_millis(50)).await;
        Ok(if part == 11 { "last" } else { "part" })
    })
}

/// The head of a `GET`, its last line included.
pub(crate) fn get_request(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: vault\r\n\r\n")
}

/// Sends a `GET` and reads the answer up to and with this text.
pub(crate) async fn get_until(stream: &mut TcpStream, path: &str, text: &str) {
    stream.write_all(get_request(path).as_bytes()).await.unwrap();
    read_until(stream, text).await;
}
