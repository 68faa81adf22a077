//! The transport for a session: TCP, optional TLS according to `sslmode`, and monitoring of the login exchange.

use std::convert::Infallible;
use std::future::{self, Ready};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyperion_vault_core::target::{DatabaseHost, SslMode};
use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;

use super::channel_binding::tls_server_end_point;
use super::fault::{PostgresError, TlsError};
use super::login_watch::{LoginProgress, LoginWatch, PasswordExchange};
use super::tls::{config_for, verifies};

/// The `SSLRequest` message: its length, then the request code 1234, 5679 (see "Message Formats").
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const TLS_OFFERED: u8 = b'S';
const TLS_NOT_OFFERED: u8 = b'N';

/// A server connection that is ready for authentication.
pub(super) struct Channel {
    stream: Stream,
    watch: Arc<Mutex<LoginWatch>>,
    binding: Option<Vec<u8>>,
}

enum Stream {
    Plain(TcpStream),
    Tls(Box<tokio_rustls::client::TlsStream<TcpStream>>),
}

/// Gives access to login progress after the channel has been moved into the client library.
pub(super) struct LoginHandle(Arc<Mutex<LoginWatch>>);

impl LoginHandle {
    pub(super) fn get(&self) -> LoginProgress {
        self.0.lock().progress()
    }
}

impl Channel {
    /// Connects to `host`. `exchange` restricts the authentication methods unless the server certificate is verified.
    pub(super) async fn open(
        host: &DatabaseHost,
        addresses: &[SocketAddr],
        mode: SslMode,
        ca_certificates: &[CertificateDer<'static>],
        exchange: PasswordExchange,
    ) -> Result<Channel, PostgresError> {
        let config = config_for(mode, ca_certificates)?;
        let unreachable = |_| PostgresError::Unreachable { host: host.clone() };
        let tcp = TcpStream::connect(addresses).await.map_err(unreachable)?;
        tcp.set_nodelay(true).map_err(unreachable)?;
        let stream = match config {
            None => Stream::Plain(tcp),
            Some(config) => negotiate(tcp, host, mode, &config).await?,
        };
        let binding = stream.certificate().and_then(tls_server_end_point);
        let exchange = if verifies(mode) { PasswordExchange::Any } else { exchange };
        let watch = Arc::new(Mutex::new(LoginWatch::new(exchange)));
        Ok(Channel { stream, watch, binding })
    }

    pub(super) fn can_bind(&self) -> bool {
        self.binding.is_some()
    }

    pub(super) fn login_handle(&self) -> LoginHandle {
        LoginHandle(Arc::clone(&self.watch))
    }
}

/// Sends `SSLRequest` as the first message and performs the TLS handshake if the server agrees.
async fn negotiate(
    mut tcp: TcpStream,
    host: &DatabaseHost,
    mode: SslMode,
    config: &Arc<ClientConfig>,
) -> Result<Stream, PostgresError> {
    let unreachable = |_| PostgresError::Unreachable { host: host.clone() };
    tcp.write_all(&SSL_REQUEST).await.map_err(unreachable)?;
    match (tcp.read_u8().await.map_err(unreachable)?, mode) {
        (TLS_OFFERED, _) => {}
        (TLS_NOT_OFFERED, SslMode::Prefer) => return Ok(Stream::Plain(tcp)),
        (TLS_NOT_OFFERED, _) => return Err(no_tls(host, TlsError::NotOffered)),
        _ => return Err(PostgresError::Protocol { host: host.clone() }),
    }
    let name = server_name(host, mode, &tcp).ok_or_else(|| no_tls(host, TlsError::NameMismatch))?;
    let handshake = TlsConnector::from(Arc::clone(config)).connect(name, tcp).await;
    handshake.map(|tls| Stream::Tls(Box::new(tls))).map_err(|error| PostgresError::from_io(host, &error))
}

fn no_tls(host: &DatabaseHost, reason: TlsError) -> PostgresError {
    PostgresError::Tls { host: host.clone(), reason }
}

/// Returns the name for SNI and `verify-full`. If the host is not a valid DNS name, the other modes fall back to the
/// peer's IP address.
fn server_name(host: &DatabaseHost, mode: SslMode, tcp: &TcpStream) -> Option<ServerName<'static>> {
    match ServerName::try_from(host.host().to_owned()) {
        Ok(name) => Some(name),
        Err(_) if mode == SslMode::VerifyFull => None,
        Err(_) => Some(ServerName::from(tcp.peer_addr().ok()?.ip())),
    }
}

impl Stream {
    /// Returns the server's DER-encoded certificate.
    fn certificate(&self) -> Option<&[u8]> {
        let Stream::Tls(tls) = self else { return None };
        tls.get_ref().1.peer_certificates()?.first().map(AsRef::as_ref)
    }
}

impl AsyncRead for Channel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Channel { stream, watch, .. } = self.get_mut();
        let before = buf.filled().len();
        ready!(match stream {
            Stream::Plain(tcp) => Pin::new(tcp).poll_read(cx, buf),
            Stream::Tls(tls) => Pin::new(tls).poll_read(cx, buf),
        })?;
        let read = buf.filled().get(before..).unwrap_or_default();
        Poll::Ready(watch.lock().read(read))
    }
}

impl AsyncWrite for Channel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().stream {
            Stream::Plain(tcp) => Pin::new(tcp).poll_write(cx, buf),
            Stream::Tls(tls) => Pin::new(tls).poll_write(cx, buf),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().stream {
            Stream::Plain(tcp) => Pin::new(tcp).poll_flush(cx),
            Stream::Tls(tls) => Pin::new(tls).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().stream {
            Stream::Plain(tcp) => Pin::new(tcp).poll_shutdown(cx),
            Stream::Tls(tls) => Pin::new(tls).poll_shutdown(cx),
        }
    }
}

impl TlsStream for Channel {
    fn channel_binding(&self) -> ChannelBinding {
        self.binding.clone().map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

/// A no-op TLS connector for the client library, because [`Channel`] has already negotiated TLS.
pub(super) struct OpenChannel;

impl TlsConnect<Channel> for OpenChannel {
    type Stream = Channel;
    type Error = Infallible;
    type Future = Ready<Result<Channel, Infallible>>;

    fn connect(self, stream: Channel) -> Self::Future {
        future::ready(Ok(stream))
    }
}
