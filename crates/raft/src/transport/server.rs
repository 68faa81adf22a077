//! The port for the other members: accepts connections, makes the TLS handshake, and serves the calls.
//!
//! A stranger doesn't get past the handshake, and can hold a bounded number of connections for a bounded time.
//! Without TLS ([`TransportSecurity::Plain`]) the network itself keeps strangers away; the limits on connections,
//! calls and messages hold nevertheless.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::grpc_service::{GrpcService, PeerAuthentication, RemotePeer};
use super::handshake_limiter::{HandshakeLimiter, HandshakePermit};
use super::limits::{
    CONNECTION_WINDOW_BYTES, CONNECTIONS_MAX, HANDSHAKE_TIME_MAX, HEADER_BYTES_MAX, IDLE_TIME_MAX,
    PING_INTERVAL, PONG_TIME_MAX, RESETS_PENDING_MAX, STREAM_WINDOW_BYTES, STREAMS_MAX,
};
use super::peer_service::PeerService;
use super::refusal_log::RefusalLog;
use crate::tls::{TransportSecurity, peer_node_id};

/// Pause after an accept that failed because something is short, such as file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// A bound port.
pub(crate) struct Listener {
    tcp: TcpListener,
}

impl Listener {
    /// # Errors
    /// When the operating system doesn't give the port.
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Listener> {
        Ok(Listener { tcp: TcpListener::bind(address).await? })
    }

    /// Where it listens; tells the port where 0 was asked for.
    #[cfg(test)]
    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
}

/// Serves for ever. Dropping it closes the port, and cuts every connection and call.
pub(crate) async fn serve(
    listener: Listener,
    security: TransportSecurity,
    node: Arc<dyn PeerService>,
    node_id: u64,
) {
    let tasks = Tasks::default();
    let _cancels_at_the_end = tasks.cancelled.clone().drop_guard();
    let tls = match security {
        TransportSecurity::Plain => None,
        TransportSecurity::Tls(tls) => Some(TlsAcceptor::from(tls.server_config())),
    };
    let (http, refusals) = (http_builder(tasks.clone()), Arc::<RefusalLog>::default());
    let handler = Arc::new(ConnectionHandler { tls, http, node, node_id, refusals });
    let (connections, handshakes) = (Arc::new(Semaphore::new(CONNECTIONS_MAX)), HandshakeLimiter::default());
    loop {
        // At the limit it stops accepting: the rest waits in the kernel's queue.
        let Ok(permit) = Arc::clone(&connections).acquire_owned().await else { return };
        let Some((stream, address)) = accept(&listener.tcp).await else { continue };
        match handshakes.begin(address.ip()) {
            Some(handshake) => {
                let handler = Arc::clone(&handler);
                tasks.execute(async move { handler.connection(stream, address, handshake, permit).await });
            }
            None => handler.refusals.add(address, &"its address has too many handshakes under way"),
        }
    }
}

async fn accept(listener: &TcpListener) -> Option<(TcpStream, SocketAddr)> {
    match listener.accept().await {
        Ok(accepted) => Some(accepted),
        Err(error) => {
            if !concerns_one_connection(&error) {
                tracing::error!(%error, "can't accept connections of other members; trying again");
                sleep(ACCEPT_RETRY).await;
            }
            None
        }
    }
}

/// The peer was gone before its connection was accepted.
fn concerns_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

/// Spawns all connections and calls, so that none outlives the listener.
#[derive(Clone, Default)]
struct Tasks {
    cancelled: CancellationToken,
}

impl<F> Executor<F> for Tasks
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, task: F) {
        let cancelled = self.cancelled.clone();
        tokio::spawn(async move { cancelled.run_until_cancelled_owned(task).await });
    }
}

fn http_builder(tasks: Tasks) -> Builder<Tasks> {
    let mut builder = Builder::new(tasks);
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PONG_TIME_MAX)
        .max_concurrent_streams(STREAMS_MAX)
        .max_pending_accept_reset_streams(RESETS_PENDING_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_header_list_size(HEADER_BYTES_MAX);
    builder
}

/// What all connections share.
struct ConnectionHandler {
    tls: Option<TlsAcceptor>,
    http: Builder<Tasks>,
    node: Arc<dyn PeerService>,
    node_id: u64,
    refusals: Arc<RefusalLog>,
}

/// A connection ended before a call could be made.
#[derive(Debug, thiserror::Error)]
enum ConnectionError {
    #[error("TLS handshake: {0}")]
    Handshake(#[source] io::Error),
    #[error("TLS handshake took too long")]
    SlowHandshake,
    #[error("its certificate names no node")]
    Nameless,
    #[error("no HTTP/2: {0}")]
    NoHttp(#[source] hyper::Error),
}

impl ConnectionHandler {
    /// Counts as open until it returns.
    async fn connection(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        handshake: HandshakePermit,
        _connection: OwnedSemaphorePermit,
    ) {
        // Answers are small and written whole; waiting for more would only delay them.
        let _ = stream.set_nodelay(true);
        let ended = match &self.tls {
            None => {
                drop(handshake);
                self.calls(stream, RemotePeer { address, authentication: PeerAuthentication::None }).await
            }
            Some(tls) => match self.handshake(tls, stream).await {
                Ok((stream, authentication)) => {
                    drop(handshake);
                    self.calls(stream, RemotePeer { address, authentication }).await
                }
                Err(error) => Err(error),
            },
        };
        if let Err(error) = ended {
            self.refusals.add(address, &error);
        }
    }

    async fn handshake(
        &self,
        tls: &TlsAcceptor,
        stream: TcpStream,
    ) -> Result<(tokio_rustls::server::TlsStream<TcpStream>, PeerAuthentication), ConnectionError> {
        let accepted = timeout(HANDSHAKE_TIME_MAX, tls.accept(stream)).await;
        let stream =
            accepted.map_err(|_| ConnectionError::SlowHandshake)?.map_err(ConnectionError::Handshake)?;
        let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let node_id = peer_node_id(certificates).ok_or(ConnectionError::Nameless)?;
        Ok((stream, PeerAuthentication::Certificate { node_id }))
    }

    /// Serves the calls of one connection until it is closed, or there was none for a while.
    async fn calls<S>(&self, stream: S, peer: RemotePeer) -> Result<(), ConnectionError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (node, refusals) = (Arc::clone(&self.node), Arc::clone(&self.refusals));
        let service = GrpcService::new(node, self.node_id, peer, refusals);
        let answering = service.clone();
        let answer = service_fn(move |request: Request<Incoming>| {
            let service = answering.clone();
            async move { Ok::<_, std::convert::Infallible>(service.answer(request).await) }
        });
        let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), answer));
        tokio::select! {
            biased;
            ended = connection.as_mut() => {
                // Of a connection on which calls were made, the caller knows best why it ended.
                return if service.was_called() { Ok(()) } else { ended.map_err(ConnectionError::NoHttp) };
            }
            () = service.idle(IDLE_TIME_MAX) => {}
        }
        connection.as_mut().graceful_shutdown();
        let _closed = timeout(PONG_TIME_MAX, connection).await;
        Ok(())
    }
}
