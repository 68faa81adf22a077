//! TLS and client certificates.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::clock::START_MS;
use hyperion_vault_fixtures::socket::{read_to_close, read_until};
use hyperion_vault_http::serve::{ConnectionLimits, Drained};
use hyperion_vault_http::tls::{ClientAuth, Invalid, Reload, ReloadableTls, TlsError, TlsFiles, TlsVersion};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::harness::{TestServer, get_request, short_limits};

const NOW: Timestamp = Timestamp::from_unix_ms(START_MS);

type Issuer = CertifiedIssuer<'static, KeyPair>;

/// A client certificate and its key.
type Identity = (CertificateDer<'static>, PrivateKeyDer<'static>);

fn ca() -> Issuer {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn issue(ca: &Issuer, name: &str) -> (rcgen::Certificate, KeyPair) {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    (params.signed_by(&key, ca).unwrap(), key)
}

fn identity(ca: &Issuer) -> Identity {
    let (certificate, key) = issue(ca, "client");
    (certificate.der().clone(), PrivateKeyDer::try_from(key.serialize_der()).unwrap())
}

/// Writes the PEM files for a `localhost` server to a temporary directory.
fn files(ca: &Issuer, client_ca: Option<&Issuer>) -> (TlsFiles, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let (certificate, key) = issue(ca, "localhost");
    let client_ca = client_ca.map(|issuer| write(dir.path(), "clients.pem", &issuer.pem()));
    let certificate = write(dir.path(), "server.pem", &certificate.pem());
    let key = write(dir.path(), "server.key", &key.serialize_pem());
    (
        TlsFiles {
            certificate,
            key,
            client_ca,
            client_auth: ClientAuth::Required,
            min_version: TlsVersion::Tls12,
        },
        dir,
    )
}

fn write(dir: &Path, name: &str, content: &str) -> PathBuf {
    let path = dir.join(name);
    fs::write(&path, content).unwrap();
    path
}

/// Starts a server with the default handshake timeout and a short idle timeout.
async fn server(ca: &Issuer, client_ca: Option<&Issuer>) -> TestServer {
    let limits = ConnectionLimits { idle_max: Duration::from_secs(1), ..ConnectionLimits::default() };
    server_with_limits(limits, ca, client_ca).await
}

async fn server_with_limits(limits: ConnectionLimits, ca: &Issuer, client_ca: Option<&Issuer>) -> TestServer {
    let (files, _dir) = files(ca, client_ca);
    TestServer::start(limits, Some(Arc::new(ReloadableTls::open(files).unwrap()))).await
}

/// Connects with the given TLS version, trusting only `ca`.
async fn connect(
    server: &TestServer,
    ca: &Issuer,
    version: &'static SupportedProtocolVersion,
    identity: Option<Identity>,
) -> io::Result<TlsStream<TcpStream>> {
    handshake(server.connect().await, ca, version, identity).await
}

async fn handshake(
    stream: TcpStream,
    ca: &Issuer,
    version: &'static SupportedProtocolVersion,
    identity: Option<Identity>,
) -> io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots);
    let mut config = match identity {
        Some((certificate, key)) => config.with_client_auth_cert(vec![certificate], key).unwrap(),
        None => config.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    let name = ServerName::try_from("localhost").unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

/// Sends a request, because a TLS 1.3 client sees a certificate rejection only after the handshake.
async fn request_succeeds(stream: io::Result<TlsStream<TcpStream>>) -> bool {
    let Ok(mut stream) = stream else { return false };
    if stream.write_all(get_request("/peer").as_bytes()).await.is_err() {
        return false;
    }
    read_to_close(&mut stream).await.starts_with("HTTP/1.1 200 ")
}

#[tokio::test]
async fn supports_tls_1_2_and_1_3() {
    let ca = ca();
    let server = server(&ca, None).await;
    for version in [&TLS13, &TLS12] {
        let mut stream = connect(&server, &ca, version, None).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
        stream.write_all(get_request("/peer").as_bytes()).await.unwrap();
        read_until(&mut stream, "127.0.0.1").await;
    }
}

#[tokio::test]
async fn alpn_prefers_http2() {
    let (files, _dir) = files(&ca(), None);
    assert_eq!(
        ReloadableTls::open(files).unwrap().server_config().alpn_protocols,
        [b"h2".to_vec(), b"http/1.1".to_vec()]
    );
}

/// The certificate auth method verifies the issuer later.
#[tokio::test]
async fn optional_client_auth_accepts_any_issuer() {
    let (server_ca, untrusted) = (ca(), ca());
    let (files, _dir) = files(&server_ca, Some(&server_ca));
    let tls = ReloadableTls::open(TlsFiles { client_auth: ClientAuth::Optional, ..files }).unwrap();
    let server = TestServer::start(ConnectionLimits::default(), Some(Arc::new(tls))).await;
    for version in [&TLS13, &TLS12] {
        for (presented, identity) in
            [(0, None), (1, Some(identity(&server_ca))), (1, Some(identity(&untrusted)))]
        {
            let mut stream = connect(&server, &server_ca, version, identity).await.unwrap();
            stream.write_all(get_request("/certificates").as_bytes()).await.unwrap();
            read_until(&mut stream, &format!("{presented} shown")).await;
        }
    }
}

#[tokio::test]
async fn required_client_auth_verifies_issuer() {
    let (server_ca, clients, untrusted) = (ca(), ca(), ca());
    let server = server(&server_ca, Some(&clients)).await;
    for version in [&TLS13, &TLS12] {
        assert!(
            request_succeeds(connect(&server, &server_ca, version, Some(identity(&clients))).await).await
        );
        assert!(
            !request_succeeds(connect(&server, &server_ca, version, Some(identity(&untrusted))).await).await
        );
        assert!(!request_succeeds(connect(&server, &server_ca, version, None).await).await);
    }
}

#[tokio::test]
async fn closes_plaintext_and_silent_connections() {
    let ca = ca();
    let server = server_with_limits(short_limits(), &ca, None).await;
    let mut plain = server.connect().await;
    plain.write_all(get_request("/peer").as_bytes()).await.unwrap();
    assert!(!read_to_close(&mut plain).await.contains("200"));

    let start = Instant::now();
    let mut silent = server.connect().await;
    assert_eq!(read_to_close(&mut silent).await, "");
    assert!(start.elapsed() >= Duration::from_millis(290), "closed too early");
}

/// Regression: connections in the accept backlog were served at shutdown only without TLS.
#[tokio::test]
async fn serves_accept_backlog_at_shutdown() {
    let ca = ca();
    let server = server(&ca, None).await;
    // Do not await before cancelling, so that the connection stays in the backlog.
    let client = std::net::TcpStream::connect(server.address).unwrap();
    server.stop.cancel();
    client.set_nonblocking(true).unwrap();
    let client = TcpStream::from_std(client).unwrap();
    assert!(request_succeeds(handshake(client, &ca, &TLS13, None).await).await);
}

#[tokio::test]
async fn shutdown_does_not_wait_for_handshake() {
    let (files, _dir) = files(&ca(), None);
    let limits = ConnectionLimits { handshake_max: Duration::from_secs(600), ..short_limits() };
    let server = TestServer::start(limits, Some(Arc::new(ReloadableTls::open(files).unwrap()))).await;
    let mut silent = server.connect().await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    server.stop.cancel();
    assert_eq!(read_to_close(&mut silent).await, "");
    assert_eq!(server.join().await, Drained::Complete);
}

#[test]
fn reports_invalid_tls_files() {
    let ca = ca();
    let (good, dir) = files(&ca, Some(&ca));
    let (other, _other_dir) = files(&ca, None);
    let empty = write(dir.path(), "empty.pem", "");
    let torn = write(dir.path(), "torn.pem", "-----BEGIN CERTIFICATE-----\nMIIB\n");
    let missing = dir.path().join("missing.pem");

    let error = |files: TlsFiles| ReloadableTls::open(files).unwrap_err().to_string();
    for (files, file_name, reason) in [
        (TlsFiles { certificate: missing.clone(), ..good.clone() }, "missing.pem", "can't read"),
        (TlsFiles { certificate: empty.clone(), ..good.clone() }, "empty.pem", "contains no certificate"),
        (TlsFiles { certificate: torn, ..good.clone() }, "torn.pem", "is not PEM"),
        (TlsFiles { key: empty.clone(), ..good.clone() }, "empty.pem", "contains no private key"),
        (
            TlsFiles { key: other.key, ..good.clone() },
            "server.key",
            "are not a valid certificate and key pair",
        ),
        (TlsFiles { client_ca: Some(empty), ..good.clone() }, "empty.pem", "contains no certificate"),
        (TlsFiles { client_ca: Some(missing), ..good }, "missing.pem", "can't read"),
    ] {
        let error = error(files);
        assert!(error.contains(file_name) && error.contains(reason), "{error}");
    }
}

#[test]
fn reads_pem_files_with_bom_and_crlf() {
    let (files, dir) = files(&ca(), Some(&ca()));
    let client_ca = files.client_ca.clone().unwrap();
    for path in [&files.certificate, &files.key, &client_ca] {
        let text = format!("\u{feff}{}", fs::read_to_string(path).unwrap().replace('\n', "\r\n"));
        fs::write(path, &text).unwrap();
        ReloadableTls::open(files.clone()).unwrap();
        fs::write(path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
        ReloadableTls::open(files.clone()).unwrap();
        let without_bom: Vec<_> = text.encode_utf16().skip(1).flat_map(u16::to_le_bytes).collect();
        fs::write(dir.path().join("unmarked.pem"), without_bom).unwrap();
    }
    let without_bom = TlsFiles { certificate: dir.path().join("unmarked.pem"), ..files };
    let error = ReloadableTls::open(without_bom).unwrap_err().to_string();
    assert!(error.contains("unmarked.pem has a NUL character on line 1"), "{error}");
}

/// Returns the certificate that the server presents to a new connection.
async fn presented(server: &TestServer, ca: &Issuer) -> CertificateDer<'static> {
    let stream = connect(server, ca, &TLS13, None).await.unwrap();
    stream.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned()
}

#[tokio::test]
async fn reloads_certificate_without_closing_connections() {
    let ca = ca();
    let (files, dir) = files(&ca, None);
    let tls = Arc::new(ReloadableTls::open(files.clone()).unwrap());
    let server = TestServer::start(ConnectionLimits::default(), Some(Arc::clone(&tls))).await;
    let before = presented(&server, &ca).await;
    let mut open = connect(&server, &ca, &TLS13, None).await.unwrap();
    assert_eq!(tls.reload_if_changed(NOW).unwrap(), Reload::Unchanged);

    let (certificate, key) = issue(&ca, "localhost");
    write(dir.path(), "server.pem", &certificate.pem());
    let torn = tls.reload_if_changed(NOW).unwrap_err();
    assert!(matches!(torn, TlsError::BadIdentity { .. }), "{torn}");
    assert_eq!(tls.reload_if_changed(NOW).unwrap(), Reload::Unchanged, "reported twice");
    assert_eq!(presented(&server, &ca).await, before, "a mismatched pair was loaded");

    write(dir.path(), "server.key", &key.serialize_pem());
    assert_eq!(tls.reload_if_changed(NOW).unwrap(), Reload::Reloaded);
    assert_eq!(presented(&server, &ca).await, *certificate.der());
    open.write_all(get_request("/peer").as_bytes()).await.unwrap();
    read_until(&mut open, "127.0.0.1").await;

    fs::remove_file(dir.path().join("server.pem")).unwrap();
    assert!(matches!(tls.reload(NOW), Err(TlsError::Unreadable { .. })));
    assert_eq!(presented(&server, &ca).await, *certificate.der());
}

fn year(year: i32) -> Timestamp {
    Timestamp::from_unix_ms(date_time_ymd(year, 6, 1).unix_timestamp().unsigned_abs() * 1_000)
}

/// Replaces the pair with one that is valid from the start of one year to the start of another.
fn install(files: &TlsFiles, ca: &Issuer, names: &[&str], [start, end]: [i32; 2]) {
    let key = KeyPair::generate().unwrap();
    let mut params =
        CertificateParams::new(Vec::from_iter(names.iter().map(|name| (*name).to_owned()))).unwrap();
    params.not_before = date_time_ymd(start, 1, 1);
    params.not_after = date_time_ymd(end, 1, 1);
    fs::write(&files.certificate, params.signed_by(&key, ca).unwrap().pem()).unwrap();
    fs::write(&files.key, key.serialize_pem()).unwrap();
}

/// Regression test: a reload replaced a valid certificate with an expired one.
#[test]
fn keeps_a_valid_certificate_until_the_new_one_is_no_worse() {
    let ca = ca();
    let (files, _dir) = files(&ca, None);
    install(&files, &ca, &["localhost"], [2020, 2040]);
    let tls = ReloadableTls::open(files.clone()).unwrap();
    let first_end = tls.not_after();
    for (years, reason) in [([2020, 2021], Invalid::Expired), ([2035, 2045], Invalid::NotYetValid)] {
        install(&files, &ca, &["localhost"], years);
        assert_eq!(tls.held_back(year(2030)), Some(reason));
        assert_eq!(tls.reload_if_changed(year(2030)).unwrap(), Reload::HeldBack(reason));
        assert_eq!(tls.reload_if_changed(year(2030)).unwrap(), Reload::Unchanged, "reported twice");
        assert_eq!(tls.reload(year(2030)).unwrap(), Reload::HeldBack(reason));
        assert_eq!(tls.not_after(), first_end);
    }
    assert_eq!(tls.reload_if_changed(year(2035)).unwrap(), Reload::Reloaded);
    assert_eq!(tls.reload_if_changed(year(2035)).unwrap(), Reload::Unchanged);
    assert!(tls.not_after() > first_end);
    install(&files, &ca, &["localhost"], [2020, 2048]);
    assert_eq!(tls.reload_if_changed(year(2050)).unwrap(), Reload::Reloaded, "both have expired");
}

#[tokio::test]
async fn misses_only_the_names_that_clients_have_used() {
    let ca = ca();
    let (files, _dir) = files(&ca, None);
    let always = [1975, 4000];
    install(&files, &ca, &["localhost", "unused.example", "192.0.2.1"], always);
    let tls = Arc::new(ReloadableTls::open(files.clone()).unwrap());
    let server = TestServer::start(ConnectionLimits::default(), Some(Arc::clone(&tls))).await;
    let replace = |names: &[&str]| {
        install(&files, &ca, names, always);
        tls.reload(NOW).unwrap();
        tls.missing_names()
    };
    presented(&server, &ca).await;
    assert_eq!(replace(&["192.0.2.1"]), ["localhost"]);

    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap();
    let connector = TlsConnector::from(Arc::new(
        config.with_root_certificates(RootCertStore::empty()).with_no_client_auth(),
    ));
    // The client sends the DNS name, and no name for the address.
    for name in ["never-certified.example", "192.0.2.1"] {
        connector.connect(ServerName::try_from(name).unwrap(), server.connect().await).await.unwrap_err();
    }
    assert_eq!(replace(&["localhost"]), ["192.0.2.1"]);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(9 * 86_400)).await;
    tls.add_used_name("192.0.2.1");
    assert!(tls.missing_names().is_empty());
}
