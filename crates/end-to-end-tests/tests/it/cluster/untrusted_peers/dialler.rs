//! A raw client for the Raft port.

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Body, Frame};
use hyper::client::conn::http2;
use hyper::header::{CONTENT_TYPE, TE};
use hyper::{Request, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_raft::tls::{ClusterSecret, NodeTls};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::frames::Call;

/// A source address that differs from the members' 127.0.0.1.
const SOURCE_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 66, 0, 1);
/// How long to wait for a response or for the connection to close.
pub(super) const IO_TIMEOUT: Duration = Duration::from_secs(8);

/// A TLS client with an optional certificate. It does not verify the server.
#[derive(Clone)]
pub(super) struct Dialler(Arc<ClientConfig>);

impl Dialler {
    pub(super) fn without_certificate() -> Dialler {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let builder =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13]).unwrap();
        let trusting = builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate));
        let mut config = trusting.with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        Dialler(Arc::new(config))
    }

    /// Uses the certificate derived from `secret` for node `id` at the clock's time.
    pub(super) fn with_certificate(secret: &ClusterSecret, id: u64, clock: Arc<dyn Clock>) -> Dialler {
        let own = NodeTls::derived(secret, id, clock).unwrap().client_config();
        let mut config = (*Dialler::without_certificate().0).clone();
        config.client_auth_cert_resolver = Arc::clone(&own.client_auth_cert_resolver);
        Dialler(Arc::new(config))
    }

    /// Completes the client side of the handshake. In TLS 1.3, a rejected client certificate is reported only later.
    pub(super) async fn connect(&self, to: SocketAddr) -> io::Result<TlsStream<TcpStream>> {
        self.connect_over(connect_tcp(to).await?).await
    }

    /// Performs the handshake over an existing stream.
    pub(super) async fn connect_over<S>(&self, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = ServerName::try_from("anybody.invalid").unwrap();
        let connecting = TlsConnector::from(Arc::clone(&self.0)).connect(name, stream);
        timeout(IO_TIMEOUT, connecting).await.expect("TLS handshake timed out")
    }

    /// Sends one RPC on a new connection.
    pub(super) async fn call(&self, to: SocketAddr, call: &Call) -> Result<Bytes, RpcError> {
        call_over(self.connect(to).await.map_err(rpc_error)?, call).await
    }
}

/// Opens a TCP connection from [`SOURCE_ADDRESS`].
pub(super) async fn connect_tcp(to: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    // Otherwise each RPC waits 40 ms for a delayed acknowledgement.
    socket.set_nodelay(true)?;
    socket.bind((SOURCE_ADDRESS, 0).into())?;
    timeout(IO_TIMEOUT, socket.connect(to)).await.expect("TCP connect timed out")
}

pub(super) type RpcError = String;

fn rpc_error(why: impl fmt::Debug) -> RpcError {
    format!("{why:?}")
}

/// Sends one RPC over an unused stream.
pub(super) async fn call_over<S>(stream: S, call: &Call) -> Result<Bytes, RpcError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    exchange(stream, call.name, Full::new(call.body.clone())).await
}

/// Sends the headers of an RPC but never its body.
pub(super) async fn call_without_body<S>(stream: S, name: &str) -> Result<Bytes, RpcError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let nothing_yet = futures::stream::pending::<Result<Frame<Bytes>, Infallible>>();
    exchange(stream, name, StreamBody::new(Box::pin(nothing_yet))).await
}

/// Panics if the node neither responds nor closes the connection in time.
async fn exchange<S, B>(stream: S, name: &str, body: B) -> Result<Bytes, RpcError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    B: Body<Data = Bytes, Error = Infallible> + Unpin + Send + 'static,
{
    let exchange = async {
        let io = TokioIo::new(stream);
        let (mut link, connection) = http2::handshake(TokioExecutor::new(), io).await.map_err(rpc_error)?;
        let request = Request::post(format!("http://node.invalid/hyperion.vault.Node/{name}"))
            .version(Version::HTTP_2)
            .header(TE, "trailers")
            .header(CONTENT_TYPE, "application/grpc")
            .body(body)
            .unwrap();
        let response = async {
            let response = link.send_request(request).await.map_err(rpc_error)?;
            Ok(response.into_body().collect().await.map_err(rpc_error)?.to_bytes())
        };
        // A request that races with the connection closing never completes, so watch the connection too.
        tokio::select! {
            biased;
            response = response => response,
            ended = connection => Err(rpc_error(ended)),
        }
    };
    timeout(IO_TIMEOUT, exchange).await.unwrap_or_else(|_| panic!("{name} timed out"))
}

/// Accepts any server certificate, so that every rejection comes from the node.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        aws_lc_rs::default_provider().signature_verification_algorithms.supported_schemes()
    }
}
