//! A test server on an ephemeral port, and raw HTTP clients.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Extension;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use futures::{Stream, StreamExt, stream};
use hyperion_vault_fixtures::socket::{TIMEOUT, read_until};
use hyperion_vault_http::listen::{Listen, bind};
use hyperion_vault_http::serve::{ConnectionLimits, Drained, Handler, Peer, PeerCertificates, serve};
use hyperion_vault_http::tls::ReloadableTls;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// Returns timeouts that are short enough for tests but tolerate a busy machine.
pub(crate) fn short_limits() -> ConnectionLimits {
    ConnectionLimits {
        handshake_max: Duration::from_millis(300),
        headers_max: Duration::from_millis(300),
        drain_max: TIMEOUT,
        ..ConnectionLimits::default()
    }
}

pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    pub(crate) stop: CancellationToken,
    /// Unblocks requests to `/held`.
    pub(crate) release: Arc<Notify>,
    /// Notified when a request to `/held` starts.
    pub(crate) held: Arc<Notify>,
    /// Notified when a request to `/held` completes.
    pub(crate) completed: Arc<Notify>,
    task: JoinHandle<Drained>,
}

impl TestServer {
    pub(crate) async fn start(limits: ConnectionLimits, tls: Option<Arc<ReloadableTls>>) -> TestServer {
        let listen = Listen::Address { host: "127.0.0.1".into(), port: 0 };
        let listener = bind(&listen).await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let [release, held, completed] = [(); 3].map(|()| Arc::new(Notify::new()));
        let routes = Routes(router(Arc::clone(&release), Arc::clone(&held), Arc::clone(&completed)));
        let task = tokio::spawn(serve(listener, tls, routes, limits, stop.clone()));
        TestServer { address, stop, release, held, completed, task }
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// Connects from the given loopback address.
    pub(crate) async fn connect_from(&self, client: [u8; 4]) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::from((client, 0))).unwrap();
        socket.connect(self.address).await.unwrap()
    }

    /// Waits for shutdown to finish.
    pub(crate) async fn join(self) -> Drained {
        timeout(TIMEOUT, self.task).await.expect("the server should stop").unwrap()
    }
}

#[derive(Clone)]
struct Routes(Router);

impl Handler for Routes {
    async fn handle(self, request: Request<Body>) -> Response {
        let Ok(response) = self.0.oneshot(request).await;
        response
    }

    fn overloaded(&self) -> Response {
        StatusCode::SERVICE_UNAVAILABLE.into_response()
    }

    fn is_health_check(&self, request: &Request<Body>) -> bool {
        request.uri().path() == "/health"
    }
}

fn router(release: Arc<Notify>, held: Arc<Notify>, completed: Arc<Notify>) -> Router {
    let hold = move || async move {
        held.notify_one();
        release.notified().await;
        completed.notify_one();
        "released"
    };
    Router::new()
        .route("/peer", get(|Extension(Peer(peer)): Extension<Peer>| async move { peer.to_string() }))
        .route("/certificates", get(|request: Request<Body>| async move { certificate_count(&request) }))
        .route("/health", get(|| async { "healthy" }))
        .route("/echo", post(|body: String| async { body }))
        .route("/big", get(|| async { vec![b'x'; 64 << 20] }))
        .route("/stream", get(|| async { Body::from_stream(slow_stream()) }))
        .route("/held", get(hold))
}

/// Reports how many certificates the client presented.
fn certificate_count(request: &Request<Body>) -> String {
    let chain = request.extensions().get::<PeerCertificates>();
    format!("{} shown", chain.map_or(0, |chain| chain.0.len()))
}

/// Yields chunks for much longer than the test's idle timeout.
fn slow_stream() -> impl Stream<Item = Result<&'static str, Infallible>> {
    stream::iter(0..12).then(|part| async move {
        tokio::time::sleep(Duration::from_millis(50)).await;
        Ok(if part == 11 { "last" } else { "part" })
    })
}

/// Formats a complete `GET` request.
pub(crate) fn get_request(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: vault\r\n\r\n")
}

/// Sends a `GET` request and reads until the response contains `text`.
pub(crate) async fn get_until(stream: &mut TcpStream, path: &str, text: &str) {
    stream.write_all(get_request(path).as_bytes()).await.unwrap();
    read_until(stream, text).await;
}
