//! Accepts connections, enforces limits and timeouts, and passes requests to a [`Handler`].
//!
//! This layer protects against connection floods, slow handshakes, slow headers, unread responses and idle connections.
//! A connection over the global or the per-client limit serves only health checks, so that one client cannot starve the
//! others, and all of them together cannot make a load balancer drop the node.
//!
//! Handlers are not cancelled when a client disconnects. The request runs to completion and holds its connection slot
//! until then.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::body::{Body, HttpBody};
use futures::FutureExt;
use futures::future::{Either, pending, ready};
use http::header::{CONNECTION, CONTENT_LENGTH, DATE};
use http::{HeaderValue, Method, Request, Response, Version};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::boxed::pin_in_place;
use hyperion_vault_core::client_address::ProxyTrust;
use hyperion_vault_telemetry::throttle::LogThrottle;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::connection_slots::{ConnectionSlot, ConnectionSlots};
use super::early::first_response;
use super::header_limit;
use super::header_timer::HeaderTimer;
use super::idle::{Activity, OpenRequest};
use super::listen::{self, is_connection_error};
use super::proxy_protocol::{self, Origin, ReadError, Socket};
use super::tasks::{ResponseFuture, Tasks};
use super::timeout_stream::TimeoutStream;
use super::tls::ReloadableTls;

/// Maximum number of concurrent connections. The process's file descriptor limit should be higher.
pub const CONNECTIONS_MAX: usize = 4_096;
/// See [`ConnectionLimits::connections_per_address_max`].
const CONNECTIONS_PER_ADDRESS_MAX: usize = 256;
/// Maximum number of further connections, which serve only health checks.
pub const SPARE_CONNECTIONS_MAX: usize = 128;
/// Maximum combined size of a request's headers.
pub const HEADER_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of concurrent requests per HTTP/2 connection, including those whose streams were reset.
pub const HTTP2_STREAMS_MAX: u32 = 128;

/// Maximum number of streams reset before being accepted (CVE-2023-44487, "rapid reset").
const HTTP2_RESETS_PENDING_MAX: usize = 20;
/// Delay before retrying an `accept` that failed, for example because file descriptors ran out.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Request extension holding the peer address, or the client that the peer named in a PROXY protocol header.
/// IPv4-mapped IPv6 addresses are converted to IPv4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Peer(pub SocketAddr);

/// Request extension holding the client's certificate chain, leaf first. Absent if the client sent none.
///
/// The handshake proves possession of the leaf's private key. Callers must verify the chain themselves.
#[derive(Debug, Clone)]
pub struct PeerCertificates(pub Arc<[CertificateDer<'static>]>);

/// Connection limits and timeouts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionLimits {
    pub connections_max: usize,
    /// Limit per IPv4 address or IPv6 /64 prefix. It applies only to the last quarter of `connections_max`, because
    /// a whole fleet can be behind one NAT address.
    pub connections_per_address_max: usize,
    /// How many connections over either limit are kept open, to see whether they are health checks. At least 1.
    pub spare_connections_max: usize,
    /// How long any other request over the global limit waits for a connection to close.
    pub slot_wait_max: Duration,
    /// The load balancers that may begin a connection with a PROXY protocol header.
    pub proxy_protocol_from: Allowlist,
    /// Trusted proxies are exempt from the per-address limit, because each carries the connections of many clients.
    pub proxies: ProxyTrust,
    /// Timeout for the PROXY protocol header, and again for the TLS handshake.
    pub handshake_max: Duration,
    /// Timeout for request headers, measured from their first byte. Also limits the wait for a new connection's first
    /// byte.
    pub headers_max: Duration,
    /// Idle time before a graceful close. A connection that stays open for a second idle period is aborted.
    pub idle_max: Duration,
    /// Timeout for a write that makes no progress.
    pub write_stall_max: Duration,
    /// Interval between HTTP/2 pings. The peer must acknowledge each within `pong_max`.
    pub ping_interval: Duration,
    pub pong_max: Duration,
    /// Grace period at shutdown for a new connection's handshake, and again for its first request, which may already be
    /// in transit. Does not apply to connections that have served a request.
    pub first_request_max: Duration,
    /// Time allowed for in-flight requests to finish at shutdown.
    pub drain_max: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> ConnectionLimits {
        ConnectionLimits {
            connections_max: CONNECTIONS_MAX,
            connections_per_address_max: CONNECTIONS_PER_ADDRESS_MAX,
            spare_connections_max: SPARE_CONNECTIONS_MAX,
            slot_wait_max: Duration::from_secs(5),
            proxy_protocol_from: Allowlist::default(),
            proxies: ProxyTrust::Nobody,
            handshake_max: Duration::from_secs(10),
            headers_max: Duration::from_secs(10),
            idle_max: Duration::from_secs(75),
            write_stall_max: Duration::from_secs(30),
            ping_interval: Duration::from_secs(20),
            pong_max: Duration::from_secs(10),
            first_request_max: Duration::from_secs(1),
            drain_max: Duration::from_secs(10),
        }
    }
}

/// The result of a graceful shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drained {
    /// All in-flight requests completed.
    Complete,
    /// The drain timeout expired and the remaining requests were cancelled.
    TimedOut { requests: usize },
}

/// Produces a response for each request.
pub trait Handler: Clone + Send + Sync + 'static {
    fn handle(self, request: Request<Body>) -> impl Future<Output = Response<Body>> + Send + 'static;

    /// Returns the response sent when a connection is at its concurrent request limit, which includes requests the
    /// client has cancelled. Excess requests fail immediately instead of queueing.
    fn overloaded(&self) -> Response<Body>;

    /// Returns the response to a request whose connection is over a connection limit.
    fn too_many_connections(&self) -> Response<Body> {
        self.overloaded()
    }

    /// Whether the request gets an [`EarlyResponder`](crate::early::EarlyResponder).
    fn may_respond_early(&self, _request: &Request<Body>) -> bool {
        false
    }

    /// Whether to serve the request even over a connection limit. Its handler must be cheap, and safe to cancel.
    fn is_health_check(&self, _request: &Request<Body>) -> bool {
        false
    }

    /// Completes when the connections that are open now should close gracefully, so that their clients go elsewhere.
    fn shed_connections(&self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// Tells an HTTP/1 client not to reuse its connection. HTTP/2 has no such header.
pub fn close_after(response: &mut Response<Body>, request_version: Version) {
    if request_version < Version::HTTP_2 {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
}

/// Serves requests until `stop` is cancelled, then shuts down gracefully.
///
/// At shutdown, queued connections are still accepted and have [`ConnectionLimits::first_request_max`] to send a
/// request. New connections are refused and idle ones are closed. In-flight requests have
/// [`ConnectionLimits::drain_max`] to finish.
pub async fn serve(
    listener: TcpListener,
    tls: Option<Arc<ReloadableTls>>,
    handler: impl Handler,
    limits: ConnectionLimits,
    stop: CancellationToken,
) -> Drained {
    let tasks = Tasks::default();
    let server = Arc::new(Server {
        tls,
        http: http_builder(&limits, tasks.clone()),
        tasks: tasks.clone(),
        handler,
        slots: ConnectionSlots::new(limits.clone()),
        limits,
        header_warnings: Arc::default(),
        closing: CancellationToken::new(),
    });
    accept_until(stop, listener, &server).await;
    // Close connections after the listener, so that clients that reconnect are refused immediately.
    server.closing.cancel();
    tasks.drain(server.limits.drain_max).await
}

/// State shared by all connections.
struct Server<A> {
    tls: Option<Arc<ReloadableTls>>,
    http: auto::Builder<Tasks>,
    tasks: Tasks,
    handler: A,
    slots: Arc<ConnectionSlots>,
    limits: ConnectionLimits,
    header_warnings: Arc<LogThrottle>,
    /// Signals connections to shut down.
    closing: CancellationToken,
}

/// Resets the idle timer on each frame of a streaming response.
fn track_body_activity(response: Response<Body>, activity: Activity) -> Response<Body> {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            activity.touch();
            frame
        }))
    })
}

/// hyper refreshes its cached date only when the clock passes it, so it would keep one from a clock that was ahead.
#[expect(clippy::disallowed_methods, reason = "replaces hyper's own reading of the system clock")]
fn with_date(mut response: Response<Body>) -> Response<Body> {
    if let Ok(date) = HeaderValue::try_from(httpdate::fmt_http_date(SystemTime::now())) {
        response.headers_mut().insert(DATE, date);
    }
    response
}

/// Turns a response into one to `HEAD`. hyper does that only for HTTP/1.
fn without_body(response: Response<Body>) -> Response<Body> {
    let (mut head, body) = response.into_parts();
    if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
        head.headers.entry(CONTENT_LENGTH).or_insert(length.into());
    }
    Response::from_parts(head, Body::empty())
}

fn http_builder(limits: &ConnectionLimits, tasks: Tasks) -> auto::Builder<Tasks> {
    let mut builder = auto::Builder::new(tasks);
    builder
        .http1()
        .timer(TokioTimer::new())
        // Enforced by `HeaderTimer` instead.
        .header_read_timeout(None)
        .max_buf_size(HEADER_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(limits.ping_interval)
        .keep_alive_timeout(limits.pong_max)
        .max_concurrent_streams(HTTP2_STREAMS_MAX)
        .max_pending_accept_reset_streams(HTTP2_RESETS_PENDING_MAX)
        .max_header_list_size(u32::try_from(HEADER_BYTES_MAX).unwrap_or(u32::MAX));
    builder
}

async fn accept_until(stop: CancellationToken, listener: TcpListener, server: &Arc<Server<impl Handler>>) {
    // One more than there are slots, so that a newcomer can evict a spare connection. The next waits until that has closed.
    let sockets = server.limits.connections_max + server.limits.spare_connections_max + 1;
    let sockets = Arc::new(Semaphore::new(sockets));
    while let Some((connected, socket)) = stop.run_until_cancelled(accept(&listener, &sockets)).await {
        spawn_connection(server, connected, Some(socket));
    }
    for connected in listen::close(listener, sockets.available_permits()) {
        spawn_connection(server, connected, None);
    }
}

async fn accept(listener: &TcpListener, sockets: &Arc<Semaphore>) -> (Connected, OwnedSemaphorePermit) {
    loop {
        // Cannot fail: the semaphore is never closed.
        let Ok(socket) = Arc::clone(sockets).acquire_owned().await else { continue };
        match listener.accept().await {
            Ok(connected) => return (connected, socket),
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                tracing::error!(%error, "failed to accept a connection; retrying");
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

type Connected = (TcpStream, SocketAddr);

fn spawn_connection(
    server: &Arc<Server<impl Handler>>,
    (stream, peer): Connected,
    socket: Option<OwnedSemaphorePermit>,
) {
    let peer = canonical(peer);
    let is_balancer = server.limits.proxy_protocol_from.permits(peer.ip());
    let slot =
        if is_balancer { server.slots.admit_balancer(peer.ip()) } else { server.slots.admit(peer.ip()) };
    let shared = Arc::clone(server);
    server.tasks.execute(async move {
        if let Err(error) = shared.connection((stream, peer), is_balancer, slot).await {
            // Peers can trigger these errors at will, so a higher level would let them flood the log.
            tracing::debug!(%peer, %error, "connection ended");
        }
        drop(socket);
    });
}

fn canonical(peer: SocketAddr) -> SocketAddr {
    SocketAddr::new(peer.ip().to_canonical(), peer.port())
}

/// The reason a connection ended abnormally.
#[derive(Debug, thiserror::Error)]
enum ConnectionError {
    #[error("TLS handshake: {0}")]
    Handshake(#[source] io::Error),
    #[error(transparent)]
    ProxyProtocol(#[from] ReadError),
    #[error("the PROXY protocol header or TLS handshake timed out")]
    SlowHandshake,
    #[error("evicted by a newer connection over the limit")]
    Evicted,
    #[error("idle connection did not close gracefully")]
    Idle,
    #[error("{0}")]
    Http(#[source] Box<dyn std::error::Error + Send + Sync>),
}

async fn unless_evicted<T>(
    slot: &ConnectionSlot,
    work: impl Future<Output = Result<T, ConnectionError>>,
) -> Result<T, ConnectionError> {
    tokio::select! {
        biased;
        result = work => result,
        () = slot.evicted() => Err(ConnectionError::Evicted),
    }
}

impl<A: Handler> Server<A> {
    /// Serves a connection. Its slot is released when the connection and all its requests have finished.
    async fn connection(
        &self,
        (stream, peer): Connected,
        is_balancer: bool,
        slot: ConnectionSlot,
    ) -> Result<(), ConnectionError> {
        // Nagle's algorithm only delays small responses. Failing to disable it affects latency but not correctness.
        let _ = stream.set_nodelay(true);
        if !is_balancer {
            return self.serve_client(proxy_protocol::socket(Vec::new(), stream), peer, slot).await;
        }
        let (client, socket) = unless_evicted(&slot, self.handshake(self.identify(stream, peer))).await?;
        drop(slot);
        self.serve_client(socket, client, self.slots.admit(client.ip())).await
    }

    /// Returns the client of a connection from a load balancer's address.
    async fn identify(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
    ) -> Result<(SocketAddr, Socket), ConnectionError> {
        let (origin, socket) = proxy_protocol::read(stream).await.inspect_err(|error| {
            if matches!(error, ReadError::Header(_)) && self.header_warnings.allows("invalid") {
                tracing::warn!(peer = %peer.ip(), "connection rejected: {error}");
            }
        })?;
        if matches!(origin, Origin::NoHeader) && self.header_warnings.allows("missing") {
            tracing::warn!(
                peer = %peer.ip(),
                "a listed load balancer sent no PROXY protocol header; if it forwards connections like this, their \
                 clients can send their own and choose any address"
            );
        }
        Ok((if let Origin::Client(client) = origin { canonical(client) } else { peer }, socket))
    }

    async fn serve_client(
        &self,
        socket: Socket,
        client: SocketAddr,
        slot: ConnectionSlot,
    ) -> Result<(), ConnectionError> {
        let socket = proxy_protocol::warn_about_header(socket, client, Arc::clone(&self.header_warnings));
        let slot = Arc::new(slot);
        let serving = pin!(async {
            let slot = Arc::clone(&slot);
            let Some(tls) = &self.tls else { return self.requests(socket, (client, None), slot).await };
            let accepting = TlsAcceptor::from(tls.server_config()).accept(socket);
            let accepting =
                accepting.map(|done| done.inspect_err(|error| self.warn_about_version(error, client)));
            let stream =
                self.handshake(accepting.map(|done| done.map_err(ConnectionError::Handshake))).await?;
            let chain = stream.get_ref().1.peer_certificates().map(|chain| PeerCertificates(chain.into()));
            self.requests(stream, (client, chain), slot).await
        });
        unless_evicted(&slot, serving).await
    }

    /// The client sees only a `protocol_version` alert, which can't name the setting.
    fn warn_about_version(&self, error: &io::Error, client: SocketAddr) {
        use rustls::PeerIncompatible::{SupportedVersionsExtensionRequired, Tls12NotOfferedOrEnabled};
        let is_too_old = matches!(
            error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>()),
            Some(rustls::Error::PeerIncompatible(
                SupportedVersionsExtensionRequired | Tls12NotOfferedOrEnabled
            ))
        );
        if is_too_old && self.header_warnings.allows("TLS version") {
            tracing::warn!(
                peer = %client.ip(),
                "connection rejected: the client does not offer TLS 1.3; to admit TLS 1.2, set VAULT_TLS_MIN_VERSION=1.2"
            );
        }
    }

    /// Limits the time of a step before HTTP. At shutdown, it gets the same grace period as a first request.
    async fn handshake<T>(
        &self,
        step: impl Future<Output = Result<T, ConnectionError>>,
    ) -> Result<T, ConnectionError> {
        let shutdown_deadline = async {
            self.closing.cancelled().await;
            sleep(self.limits.first_request_max).await;
        };
        tokio::select! {
            biased;
            result = timeout(self.limits.handshake_max, step) => result.unwrap_or(Err(ConnectionError::SlowHandshake)),
            () = shutdown_deadline => Err(ConnectionError::SlowHandshake),
        }
    }

    async fn requests<S>(
        &self,
        stream: S,
        (peer, certificates): (SocketAddr, Option<PeerCertificates>),
        slot: Arc<ConnectionSlot>,
    ) -> Result<(), ConnectionError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let handler = self.handler.clone();
        let tasks = self.tasks.clone();
        let activity = Activity::start();
        let opened = activity.clone();
        // A reset stream no longer counts toward the HTTP/2 stream limit, but its request keeps running.
        let request_limit = Arc::new(Semaphore::new(HTTP2_STREAMS_MAX as usize));
        let service = service_fn(move |request: Request<Incoming>| {
            let mut request = request.map(Body::new);
            request.extensions_mut().insert(Peer(peer));
            if let Some(certificates) = &certificates {
                request.extensions_mut().insert(certificates.clone());
            }
            let is_head = request.method() == Method::HEAD;
            let admit = |permit| Admitted {
                handler: handler.clone(),
                activity: opened.clone(),
                slot: Arc::clone(&slot),
                _open: opened.open(),
                _permit: permit,
            };
            let response = match Arc::clone(&request_limit).try_acquire_owned().map(admit) {
                _ if header_limit::is_exceeded(&request) => {
                    Either::Right(ready(header_limit::refusal(request.version())).boxed())
                }
                Ok(admitted) if admitted.slot.is_spare() => {
                    Either::Right(admitted.respond_over_limit(request, tasks.clone()).boxed())
                }
                Ok(admitted) if handler.may_respond_early(&request) => {
                    Either::Right(admitted.respond_early(request, &tasks))
                }
                Ok(admitted) => Either::Left(tasks.begin_request(admitted.respond(request))),
                Err(_) => Either::Right(ready(handler.overloaded()).boxed()),
            };
            response
                .map(move |response| if is_head { without_body(response) } else { response })
                .map(with_date)
                .map(Ok::<_, Infallible>)
        });
        let head = HeaderTimer::start(self.limits.headers_max, activity.clone());
        let stream = TimeoutStream::new(stream, head, self.limits.write_stall_max);
        let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), service));
        tokio::select! {
            biased;
            () = self.closing.cancelled() => {}
            () = self.handler.shed_connections() => {}
            () = activity.idle_for(self.limits.idle_max) => {}
            finished = connection.as_mut() => return finished.map_err(ConnectionError::Http),
        }
        // Wait for the first request: before that, `graceful_shutdown` would close the connection outright.
        tokio::select! {
            biased;
            finished = connection.as_mut() => return finished.map_err(ConnectionError::Http),
            _ = timeout(self.limits.first_request_max, activity.started()) => {}
        }
        connection.as_mut().graceful_shutdown();
        tokio::select! {
            finished = connection.as_mut() => finished.map_err(ConnectionError::Http),
            () = activity.idle_for(self.limits.idle_max) => Err(ConnectionError::Idle),
        }
    }
}

/// A request that is within its connection's request limit.
struct Admitted<A> {
    handler: A,
    activity: Activity,
    slot: Arc<ConnectionSlot>,
    _open: OpenRequest,
    _permit: OwnedSemaphorePermit,
}

impl<A: Handler> Admitted<A> {
    /// Boxes the large future up front, to avoid copying it as it moves through hyper.
    fn respond(self, request: Request<Body>) -> ResponseFuture {
        pin_in_place(|| async move {
            // Moves the guards into the future, which would otherwise capture only the fields that it uses.
            let admitted = self;
            track_body_activity(admitted.handler.handle(request).await, admitted.activity)
        })
    }

    fn respond_early(self, request: Request<Body>, tasks: &Tasks) -> ResponseFuture {
        let activity = self.activity.clone();
        let response = first_response(request, |request| tasks.begin_request(self.respond(request)));
        response.map(|response| track_body_activity(response, activity)).boxed()
    }

    /// Serves a health check, or any request once the connection fits the limits. Until then, eviction cancels it.
    async fn respond_over_limit(self, request: Request<Body>, tasks: Tasks) -> Response<Body> {
        let version = request.version();
        let mut response = if self.handler.is_health_check(&request) {
            self.respond(request).await
        } else if self.slot.promote().await {
            return tasks.begin_request(self.respond(request)).await;
        } else {
            self.handler.too_many_connections()
        };
        close_after(&mut response, version);
        response
    }
}
