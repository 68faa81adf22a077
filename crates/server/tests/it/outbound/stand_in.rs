//! A server on loopback that misbehaves as it is told.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

/// Every LDAP message begins with this byte.
const BER_SEQUENCE: u8 = 0x30;
/// Ends the test of a client that has no limit.
const ENDLESS_BYTES_MAX: usize = 256 << 20;

#[derive(Debug, Clone)]
pub(super) enum Behaviour {
    Respond(String),
    EndlessBody,
    Close,
    Silent,
}

pub(super) fn response(status: u16, body: &str) -> Behaviour {
    Behaviour::Respond(format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
}

#[derive(Default)]
pub(super) struct State {
    /// The head of each request.
    pub(super) requests: Vec<String>,
    pub(super) connections: usize,
    pub(super) failed_handshakes: usize,
    pub(super) endless_bytes: usize,
    /// Connections up to this number are silent.
    silenced: usize,
    script: VecDeque<Behaviour>,
}

/// Runs until the test's runtime shuts down.
pub(super) struct StandIn {
    pub(super) url: String,
    /// Self-signed, in PEM.
    pub(super) certificate: String,
    state: Arc<Mutex<State>>,
}

impl StandIn {
    pub(super) async fn plain(behaviour: Behaviour) -> StandIn {
        StandIn::start("http", behaviour).await
    }

    pub(super) async fn tls(behaviour: Behaviour) -> StandIn {
        StandIn::start("https", behaviour).await
    }

    async fn start(scheme: &str, behaviour: Behaviour) -> StandIn {
        let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::Pkcs8(generated.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![generated.cert.der().clone()], key)
            .unwrap();
        let tls = (scheme == "https").then(|| TlsAcceptor::from(Arc::new(config)));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let state = Arc::new(Mutex::new(State { script: [behaviour].into(), ..State::default() }));
        let shared = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, tls.clone(), Arc::clone(&shared)));
            }
        });
        StandIn { url, certificate: generated.cert.pem(), state }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Returns the number of requests so far.
    pub(super) fn count(&self) -> usize {
        self.state().requests.len()
    }

    /// Sets the behaviour for each of the next requests. The last one repeats.
    pub(super) fn script(&self, behaviours: impl IntoIterator<Item = Behaviour>) {
        self.state().script = behaviours.into_iter().collect();
    }

    pub(super) fn silence_open_connections(&self) {
        let mut state = self.state();
        state.silenced = state.connections;
    }
}

async fn serve(stream: TcpStream, tls: Option<TlsAcceptor>, state: Arc<Mutex<State>>) -> io::Result<()> {
    let number = {
        let mut state = state.lock();
        state.connections += 1;
        state.connections
    };
    let Some(tls) = tls else { return converse(stream, number, &state).await };
    let stream = tls.accept(stream).await.inspect_err(|_| state.lock().failed_handshakes += 1)?;
    converse(stream, number, &state).await
}

async fn converse(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    number: usize,
    state: &Mutex<State>,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let head = read_request(&mut stream).await?;
        let behaviour = state.lock().next(head, number);
        match behaviour {
            Behaviour::Respond(text) => stream.write_all(text.as_bytes()).await?,
            Behaviour::Close => return Ok(()),
            Behaviour::Silent => std::future::pending().await,
            Behaviour::EndlessBody => {
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                let chunk = vec![b' '; 1 << 16];
                for _ in 0..ENDLESS_BYTES_MAX / chunk.len() {
                    stream.write_all(&chunk).await?;
                    state.lock().endless_bytes += chunk.len();
                }
                return Ok(());
            }
        }
        stream.flush().await?;
    }
}

impl State {
    fn next(&mut self, head: String, connection: usize) -> Behaviour {
        self.requests.push(head);
        match self.script.len() {
            _ if connection <= self.silenced => Behaviour::Silent,
            1 => self.script[0].clone(),
            _ => self.script.pop_front().unwrap(),
        }
    }
}

/// Returns the head, and discards the body.
async fn read_request(stream: &mut BufReader<impl AsyncRead + Unpin>) -> io::Result<String> {
    let received = stream.fill_buf().await?;
    if received.first() == Some(&BER_SEQUENCE) {
        let bytes = received.len();
        stream.consume(bytes);
        return Ok("LDAP".to_owned());
    }
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let lowercase = head.to_lowercase();
    let length = lowercase.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.read_exact(&mut vec![0; length.unwrap_or(0)]).await?;
    Ok(head)
}
