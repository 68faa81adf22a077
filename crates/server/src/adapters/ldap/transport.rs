//! Opens the connection to an LDAP server, and passes only checked messages on to `ldap3`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use hyperion_vault_core::server_url::host;
use ldap3::asn1::parse_tag;
use reqwest::Url;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

use super::ber::{TOO_LARGE, message_length};

pub(super) const CLOSED: &str = "the server closed the connection or does not speak LDAP";
/// The extended request of RFC 4511, section 4.14.1, with message ID 1.
const START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";
const EXTENDED_RESPONSE: u64 = 24;
/// A connection serves one login.
const CONNECTION_BYTES_MAX: usize = 32 << 20;
const READ_BYTES: usize = 8_192;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// With `tls`, an `ldap://` URL uses StartTLS.
pub(super) async fn open(url: &str, tls: Option<ClientConfig>) -> io::Result<Box<dyn Stream>> {
    let url = Url::parse(url).map_err(io::Error::other)?;
    let addresses = resolve(&url).await?;
    let mut stream = TcpStream::connect(addresses.as_slice()).await?;
    stream.set_nodelay(true)?;
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    if url.scheme() != "ldaps" {
        stream.write_all(START_TLS).await?;
        // Any plaintext after the response is dropped with the buffer.
        let response = next_message(&mut stream, &mut BytesMut::new()).await?;
        if extended_result(&response) != Some(vec![0]) {
            return Err(io::Error::other("the server refused StartTLS"));
        }
    }
    let name = ServerName::try_from(host(&url).to_owned()).map_err(io::Error::other)?;
    Ok(Box::new(TlsConnector::from(Arc::new(tls)).connect(name, stream).await?))
}

pub(super) async fn resolve(url: &Url) -> io::Result<Vec<SocketAddr>> {
    let port = url.port().unwrap_or(if url.scheme() == "ldaps" { 636 } else { 389 });
    Ok(hyperion_vault_dns::resolve_current(host(url), port).await?)
}

fn extended_result(message: &[u8]) -> Option<Vec<u8>> {
    let operation = parse_tag(message).ok()?.1.expect_constructed()?.into_iter().nth(1)?;
    operation.match_id(EXTENDED_RESPONSE)?.expect_constructed()?.into_iter().next()?.expect_primitive()
}

/// Runs until either side closes its connection, or the server breaks a limit.
pub(super) async fn relay(server: Box<dyn Stream>, client: &mut UnixStream) -> io::Result<()> {
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let (mut from_client, mut to_client) = client.split();
    tokio::select! {
        biased;
        ended = forward_responses(&mut from_server, &mut to_client) => ended,
        ended = tokio::io::copy(&mut from_client, &mut to_server) => ended.map(drop),
    }
}

async fn forward_responses(
    server: &mut (impl AsyncRead + Unpin),
    client: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    let mut total = 0;
    while total < CONNECTION_BYTES_MAX {
        let message = next_message(server, &mut buffer).await?;
        total += message.len();
        client.write_all(&message).await?;
    }
    Err(io::Error::other(TOO_LARGE))
}

async fn next_message(server: &mut (impl AsyncRead + Unpin), buffer: &mut BytesMut) -> io::Result<BytesMut> {
    loop {
        if let Some(length) = message_length(buffer).map_err(io::Error::other)? {
            return Ok(buffer.split_to(length));
        }
        buffer.reserve(READ_BYTES);
        if server.read_buf(buffer).await? == 0 {
            return Err(io::Error::other(CLOSED));
        }
    }
}
