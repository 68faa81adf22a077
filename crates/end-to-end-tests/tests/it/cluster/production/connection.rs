//! One client's keep-alive connection to the load balancer, over TLS and from its own address.
//!
//! An HTTP library would hide whether a failed request used a new connection, and might retry it.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tokio::net::TcpSocket;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use crate::cluster::REQUEST_MAX;

/// A connection that closes later than this after a request was sent did not close while it was idle.
const CLOSING_RACE_MAX: Duration = Duration::from_secs(1);

type Failure = Box<dyn Error + Send + Sync>;

/// The load balancer, as clients know it.
#[derive(Clone)]
pub(super) struct Endpoint {
    address: SocketAddr,
    tls: TlsConnector,
}

pub(super) struct Connection {
    endpoint: Endpoint,
    source: Ipv4Addr,
    sender: Option<SendRequest<Full<Bytes>>>,
}

pub(super) struct Call<'a> {
    pub(super) path: &'a str,
    pub(super) token: &'a str,
    /// A call with a body is a POST.
    pub(super) body: Option<Value>,
}

pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) body: Value,
    /// Whether the request was sent twice, because the server closed the idle connection at that moment.
    pub(super) was_resent: bool,
}

impl Endpoint {
    pub(super) fn new(address: SocketAddr, authority: CertificateDer<'static>) -> Endpoint {
        let mut roots = RootCertStore::empty();
        roots.add(authority).unwrap();
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().unwrap();
        let config = builder.with_root_certificates(roots).with_no_client_auth();
        Endpoint { address, tls: TlsConnector::from(Arc::new(config)) }
    }
}

impl Connection {
    /// Connects on first use, and again whenever the server has closed the connection.
    pub(super) fn new(endpoint: Endpoint, source: Ipv4Addr) -> Connection {
        Connection { endpoint, source, sender: None }
    }

    /// Returns another connection of the same client.
    pub(super) fn another(&self) -> Connection {
        Connection::new(self.endpoint.clone(), self.source)
    }

    pub(super) async fn send(&mut self, call: &Call<'_>) -> Result<Reply, Failure> {
        timeout(REQUEST_MAX, self.exchange(call)).await?
    }

    async fn exchange(&mut self, call: &Call<'_>) -> Result<Reply, Failure> {
        let mut was_resent = false;
        if let Some(mut sender) = self.sender.take()
            && sender.ready().await.is_ok()
        {
            let sent = Instant::now();
            match sender.send_request(self.request(call)).await {
                Ok(response) => return self.receive(sender, response).await,
                // HTTP/1.1 cannot avoid this race: see RFC 9112, section 9.5.
                Err(_) if sent.elapsed() < CLOSING_RACE_MAX => was_resent = true,
                Err(error) => return Err(error.into()),
            }
        }
        let mut sender = self.connect().await?;
        let response = sender.send_request(self.request(call)).await?;
        Ok(Reply { was_resent, ..self.receive(sender, response).await? })
    }

    async fn connect(&self) -> Result<SendRequest<Full<Bytes>>, Failure> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((self.source, 0).into())?;
        let stream = socket.connect(self.endpoint.address).await?;
        stream.set_nodelay(true)?;
        let stream = self.endpoint.tls.connect(self.endpoint.address.ip().into(), stream).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }

    fn request(&self, call: &Call<'_>) -> Request<Full<Bytes>> {
        let mut request = Request::builder()
            .method(if call.body.is_some() { Method::POST } else { Method::GET })
            .uri(format!("/v1/{}", call.path))
            .header("host", self.endpoint.address.to_string());
        if !call.token.is_empty() {
            request = request.header("x-vault-token", call.token);
        }
        request.body(call.body.as_ref().map(Value::to_string).unwrap_or_default().into()).unwrap()
    }

    async fn receive(
        &mut self,
        sender: SendRequest<Full<Bytes>>,
        response: Response<Incoming>,
    ) -> Result<Reply, Failure> {
        let status = response.status().as_u16();
        let body = response.into_body().collect().await?.to_bytes();
        self.sender = Some(sender);
        Ok(Reply { status, body: serde_json::from_slice(&body).unwrap_or_default(), was_resent: false })
    }
}
