//! Maintains one shared HTTP/2 connection per peer and traffic class, established on demand.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, Shared};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyperion_vault_core::host_port::HostPort;
use hyperion_vault_telemetry::throttle::LogThrottle;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tonic::body::Body;

use super::limits::{
    BULK_PING_TIMEOUT, CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, HANDSHAKE_TIMEOUT, HEADER_BYTES_MAX,
    PING_INTERVAL, PING_TIMEOUT, REDIAL_PAUSE, STREAM_WINDOW_BYTES,
};
use crate::network::TrafficClass;
use crate::tls::{NodeTls, TransportSecurity};

/// How long a slow name server may delay a connection to a known peer, and with it an election.
const LOOKUP_PATIENCE: Duration = Duration::from_millis(100);

/// An open connection.
pub(super) type Link = SendRequest<Body>;

pub(super) struct Dialler {
    peer: u64,
    address: String,
    security: TransportSecurity,
    attempts: Mutex<Attempts>,
    mismatches: Arc<LogThrottle>,
}

/// The latest connection attempts, pending or complete.
#[derive(Default)]
struct Attempts {
    control: Option<Attempt>,
    bulk: Option<Attempt>,
}

/// Shared by all waiting calls. It runs to completion even if they time out.
type Attempt = Shared<BoxFuture<'static, Result<Link, DialError>>>;

#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub(super) struct DialError {
    reason: Arc<str>,
    /// Whether nothing listens at the address.
    pub(super) is_refused: bool,
    at: Instant,
}

impl DialError {
    fn now(error: &io::Error) -> DialError {
        let is_refused = error.kind() == io::ErrorKind::ConnectionRefused;
        DialError { reason: error.to_string().into(), is_refused, at: Instant::now() }
    }
}

impl Dialler {
    pub(super) fn new(peer: u64, address: String, security: TransportSecurity) -> Dialler {
        Dialler { peer, address, security, attempts: Mutex::default(), mismatches: Arc::default() }
    }

    pub(super) fn peer(&self) -> u64 {
        self.peer
    }

    /// Returns the open connection or creates one. Fails immediately after a recent failed attempt.
    pub(super) async fn link(&self, class: TrafficClass) -> Result<Link, DialError> {
        let attempt = {
            let mut attempts = self.attempts.lock();
            let attempt = match class {
                TrafficClass::Control => &mut attempts.control,
                TrafficClass::Bulk => &mut attempts.bulk,
            };
            match attempt.as_ref().map(|last| (last, last.peek())) {
                Some((_, Some(Ok(link)))) if !link.is_closed() => return Ok(link.clone()),
                Some((_, Some(Err(failure)))) if failure.at.elapsed() < REDIAL_PAUSE => {
                    return Err(failure.clone());
                }
                Some((pending, None)) => pending.clone(),
                _ => {
                    let started = attempt.insert(self.dial(class)).clone();
                    // The control connection detects a broken path first. The bulk one would stay in TCP's backoff.
                    if class == TrafficClass::Control {
                        attempts.bulk = None;
                    }
                    started
                }
            }
        };
        attempt.await
    }

    fn dial(&self, class: TrafficClass) -> Attempt {
        let dialled =
            dial(self.peer, self.address.clone(), self.security.clone(), class, Arc::clone(&self.mismatches));
        let dialled = tokio::spawn(dialled.map(|link| link.map_err(|error| DialError::now(&error))));
        dialled.map(|ended| ended.unwrap_or_else(|error| Err(DialError::now(&error.into())))).boxed().shared()
    }
}

async fn dial(
    peer: u64,
    address: String,
    security: TransportSecurity,
    class: TrafficClass,
    mismatches: Arc<LogThrottle>,
) -> io::Result<Link> {
    let addresses = resolve(&address).await?;
    let stream = with_timeout(CONNECT_TIMEOUT, TcpStream::connect(addresses.as_slice())).await?;
    // Requests are small, so Nagle's algorithm would only delay them.
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(&stream).set_tcp_notsent_lowat(super::limits::UNSENT_BYTES_MAX)?;
    match security {
        TransportSecurity::Plain => open(stream, class).await,
        TransportSecurity::Tls(tls) => {
            let connector = TlsConnector::from(tls.client_config());
            let connected = connector.connect(NodeTls::server_name(peer), stream);
            let stream = with_timeout(HANDSHAKE_TIMEOUT, connected).await.map_err(|error| {
                let Some(reason) = tls.explain_mismatch(&error) else { return error };
                // Nobody dials a node that is not a member yet, so its listener would log nothing.
                if mismatches.allows(&reason.to_string()) {
                    tracing::warn!(peer, address, %reason, "cannot connect to a peer");
                }
                reason
            })?;
            open(stream, class).await
        }
    }
}

async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    let HostPort { host, port } =
        address.parse().map_err(|error| io::Error::other(format!("the address {error}")))?;
    Ok(hyperion_vault_dns::resolve(&host, port, LOOKUP_PATIENCE).await?)
}

async fn with_timeout<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Performs the HTTP/2 handshake. The connection closes when all links are dropped or a keep-alive fails.
async fn open<S>(stream: S, class: TrafficClass) -> io::Result<Link>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(match class {
            TrafficClass::Control => PING_TIMEOUT,
            TrafficClass::Bulk => BULK_PING_TIMEOUT,
        })
        .keep_alive_while_idle(true)
        // A late response to a cancelled call counts as an error, and the default limit closes the connection after
        // 1,024 of them. A forwarded proposal is cancelled whenever its entry is applied first.
        .max_local_error_reset_streams(None)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_header_list_size(HEADER_BYTES_MAX);
    let handshake = builder.handshake::<_, Body>(TokioIo::new(stream));
    let handshake = async { handshake.await.map_err(io::Error::other) };
    let (link, connection) = with_timeout(HANDSHAKE_TIMEOUT, handshake).await?;
    tokio::spawn(connection.map(drop));
    Ok(link)
}

/// Sends a request and waits for the response headers.
pub(super) async fn send(
    mut link: Link,
    request: http::Request<Body>,
) -> Result<http::Response<Incoming>, hyper::Error> {
    link.send_request(request).await
}
