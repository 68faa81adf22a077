//! Server verification for each `sslmode`.

use std::path::{Path, PathBuf};

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::mariadb_server;
use hyperion_vault_fixtures::postgres_server::{Identity, Server};
use hyperion_vault_sql::CaFileError;
use hyperion_vault_sql::Verification;
use hyperion_vault_sql::accounts::{ConnectionText, DatabaseServers, Dialect};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, PKCS_ECDSA_P256_SHA256,
    PKCS_ED25519, SignatureAlgorithm,
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::accounts::{ADMIN_PASSWORD, Admin};
use crate::fixture::{APP, FIRST_PASSWORD, TestTarget, client, create_roles};
use crate::mysql_accounts::create_admin;
use crate::tls_proxy::TlsProxy;

/// The only name in the server certificate, so connecting by IP address causes a mismatch.
const NAME: &str = "localhost";

struct TestCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
    dir: TempDir,
}

impl TestCa {
    fn new() -> TestCa {
        TestCa::with(&PKCS_ECDSA_P256_SHA256)
    }

    fn with(algorithm: &'static SignatureAlgorithm) -> TestCa {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate_for(algorithm).unwrap()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("ca.pem"), issuer.pem()).unwrap();
        TestCa { issuer, dir }
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("ca.pem")
    }

    /// Issues a certificate and returns it with its key.
    fn identity(&self) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![NAME.to_owned()]).unwrap();
        (params.signed_by(&key, &self.issuer).unwrap().pem(), key.serialize_pem())
    }

    /// Starts a server with a certificate issued by this CA.
    fn server(&self) -> Server {
        let (certificate, key) = self.identity();
        let server = Server::with("", Some(Identity { certificate: &certificate, key: &key }));
        create_roles(&server);
        server
    }
}

fn target(server: &Server, host: &str, sslmode: &'static str, trusted: Option<&TestCa>) -> TestTarget {
    let ca_file = trusted.map(TestCa::file);
    let client = client(ca_file.as_deref());
    TestTarget { sslmode, client, ..TestTarget::at(vec![format!("{host}:{}", server.port())]) }
}

/// Returns whether the rotator's last login used TLS.
fn was_over_tls(server: &Server) -> bool {
    let log = server.log();
    let mut logins = log.lines().filter(|line| line.contains("connection authorized: user=rotator"));
    logins.next_back().unwrap().contains("SSL enabled")
}

#[tokio::test]
async fn verifies_issuer_and_name_per_sslmode() {
    let (ca, other_ca) = (TestCa::new(), TestCa::new());
    let server = ca.server();
    let (unknown, other_name) = (
        "the server's certificate is not signed by a trusted CA",
        "the server's certificate does not match the host name",
    );
    for (sslmode, host, trusted, refused) in [
        ("verify-full", NAME, &ca, None),
        ("verify-full", "127.0.0.1", &ca, Some(other_name)),
        ("verify-full", NAME, &other_ca, Some(unknown)),
        ("verify-ca", NAME, &ca, None),
        ("verify-ca", "127.0.0.1", &ca, None),
        ("verify-ca", "127.0.0.1", &other_ca, Some(unknown)),
        ("require", "127.0.0.1", &other_ca, None),
    ] {
        let database = target(&server, host, sslmode, Some(trusted));
        let result = database.apply(APP, "second").await;
        let Some(reason) = refused else {
            result.unwrap_or_else(|fault| panic!("{sslmode} {host}: {fault}"));
            assert!(was_over_tls(&server));
            assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));
            continue;
        };
        let fault = result.unwrap_err();
        assert_eq!(fault.fault, RotationFault::Tls);
        let expected = format!("TLS connection to {host}:{} failed: {reason}", server.port());
        assert_eq!(fault.detail, expected);
    }
}

/// Following the PostgreSQL manual produces version 1 certificates with only a common name.
#[tokio::test]
async fn accepts_x509_v1_certificate() {
    let vector = |name| Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/x509_v1").join(name);
    let read = |name| std::fs::read_to_string(vector(name)).unwrap();
    let (certificate, key) = (read("server.pem"), read("server.key"));
    let other_ca = TestCa::new();
    // Each TLS version verifies signatures differently.
    for max_version in ["TLSv1.2", "TLSv1.3"] {
        let identity = Identity { certificate: &certificate, key: &key };
        let server = Server::with(&format!("ssl_max_protocol_version = '{max_version}'"), Some(identity));
        create_roles(&server);
        for (sslmode, host, ca_file, succeeds) in [
            ("require", NAME, None, true),
            ("verify-ca", "127.0.0.1", Some("authority.pem"), true),
            ("verify-full", NAME, Some("authority.pem"), true),
            ("verify-full", NAME, Some("server.pem"), true),
            ("verify-full", "127.0.0.1", Some("authority.pem"), false),
        ] {
            let client = client(ca_file.map(vector).as_deref());
            let hosts = TestTarget::at(vec![format!("{host}:{}", server.port())]);
            let result = TestTarget { sslmode, client, ..hosts }.apply(APP, "second").await;
            assert_eq!(result.is_ok(), succeeds, "{max_version} {sslmode} {host} {ca_file:?} {result:?}");
        }
        let refused = target(&server, NAME, "verify-ca", Some(&other_ca)).apply(APP, "second").await;
        assert_eq!(refused.unwrap_err().fault, RotationFault::Tls);
    }
}

#[tokio::test]
async fn verification_requires_ca_file() {
    let ca = TestCa::new();
    let server = ca.server();
    for sslmode in ["verify-ca", "verify-full"] {
        let fault = target(&server, NAME, sslmode, None).apply(APP, "second").await.unwrap_err();
        assert_eq!(fault.fault, RotationFault::Tls);
        assert!(fault.detail.contains("require a CA file"), "{}", fault.detail);
    }
}

#[tokio::test]
async fn plaintext_server_requires_prefer_or_disable() {
    let server = Server::start();
    create_roles(&server);
    for (sslmode, succeeds) in [("disable", true), ("prefer", true), ("require", false)] {
        let database = target(&server, NAME, sslmode, None);
        assert_eq!(database.apply(APP, FIRST_PASSWORD).await.is_ok(), succeeds, "{sslmode}");
        assert_eq!(database.verify_password(APP, FIRST_PASSWORD).await.is_ok(), succeeds, "{sslmode}");
    }
}

#[tokio::test]
async fn uses_tls_unless_disabled() {
    let server = TestCa::new().server();
    for (sslmode, over_tls) in [("disable", false), ("prefer", true), ("require", true)] {
        target(&server, NAME, sslmode, None).apply(APP, "second").await.unwrap();
        assert_eq!(was_over_tls(&server), over_tls, "{sslmode}");
    }
}

/// A proxy with its own certificate cannot relay SCRAM, because the exchange is bound to the server's certificate.
#[tokio::test]
async fn channel_binding_detects_interception() {
    let ca = TestCa::new();
    let server = ca.server();
    let proxy = TlsProxy::start(server.port(), ca.issuer.der().clone()).await;
    let database =
        TestTarget { sslmode: "require", ..TestTarget::at(vec![format!("{NAME}:{}", proxy.port())]) };
    let fault = database.apply(APP, "second").await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::Tls, "{fault}");
    assert!(fault.detail.starts_with("SCRAM channel binding with "), "{fault}");
    assert!(database.verify_password(APP, FIRST_PASSWORD).await.is_err());
    assert!(server.can_log_in(APP, FIRST_PASSWORD));

    let prefer = TestTarget { sslmode: "prefer", ..database };
    assert!(prefer.verify_password(APP, FIRST_PASSWORD).await.is_err(), "channel binding should be used");
}

/// Ed25519 signatures have no separate hash algorithm, which channel binding requires.
#[tokio::test]
async fn connects_without_channel_binding_for_ed25519() {
    let ca = TestCa::with(&PKCS_ED25519);
    let server = ca.server();
    target(&server, NAME, "require", None).apply(APP, "second").await.unwrap();
    assert!(server.can_log_in(APP, "second"));
}

#[tokio::test]
async fn prefer_falls_back_after_failed_handshake() {
    let ca = TestCa::new();
    let (certificate, key) = ca.identity();
    let old = "ssl_min_protocol_version = 'TLSv1'\nssl_max_protocol_version = 'TLSv1.1'";
    let server = Server::with(old, Some(Identity { certificate: &certificate, key: &key }));
    create_roles(&server);
    let required = target(&server, NAME, "require", None).apply(APP, "second").await.unwrap_err();
    assert_eq!(required.fault, RotationFault::Tls);
    target(&server, NAME, "prefer", None).apply(APP, "second").await.unwrap();
    assert!(!was_over_tls(&server));
}

#[test]
fn reports_invalid_ca_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("authorities.pem");
    let refused = || DatabaseServers::default().with_target_ca_file(Some(&path));
    assert!(matches!(refused(), Err(CaFileError::Unreadable { .. })));
    for (text, expected) in
        [("", "contains no certificate"), ("-----BEGIN CERTIFICATE-----\nAAAA\n", "is not PEM")]
    {
        std::fs::write(&path, text).unwrap();
        let error = refused().err().unwrap().to_string();
        assert!(error.contains(expected) && error.contains("authorities.pem"), "{error}");
    }
}

#[tokio::test]
async fn connection_settings_verify_the_server() {
    let (ca, other_ca) = (TestCa::new(), TestCa::new().issuer.pem());
    let ((certificate, key), pem, postgres) = (ca.identity(), ca.issuer.pem(), ca.server());
    postgres.sql(&format!("CREATE ROLE vault LOGIN PASSWORD '{ADMIN_PASSWORD}'"));
    let mariadb = mariadb_server::Server::with(&[], Some(Identity { certificate: &certificate, key: &key }));
    create_admin(&mariadb);
    mariadb.sql("ALTER USER vault REQUIRE SSL");
    let postgres_url =
        |mode| (Dialect::Postgres, format!("postgres://{}/postgres?sslmode={mode}", postgres.host()));
    let mysql_url = |mode| (Dialect::MySql, format!("tcp({})/?tls={mode}", mariadb.host()));
    let untrusted = Some(RotationFault::Tls);
    for ((dialect, url), tls_ca, tls_server_name, expected) in [
        (postgres_url("verify-ca"), pem.as_str(), "", None),
        (postgres_url("verify-full"), &pem, "", untrusted),
        (postgres_url("require"), &other_ca, "", untrusted),
        (mysql_url("true"), &pem, NAME, None),
        (mysql_url("true"), &pem, "", untrusted),
        (mysql_url("true"), &other_ca, NAME, untrusted),
        (mysql_url("true"), "", NAME, untrusted),
        (mysql_url("skip-verify"), "", "", None),
        (mysql_url("false"), "", "", Some(RotationFault::LoginRefused)),
    ] {
        let text = ConnectionText { url: &url, tls_ca, tls_server_name, ..ConnectionText::default() };
        let verified = Admin::with(dialect, text).verify().await;
        assert_eq!(verified.err().map(|error| error.fault), expected, "{url} {tls_server_name}");
    }
}

/// A certificate from the CA of a Cloud SQL instance names only the project and the instance.
#[tokio::test]
async fn verifies_a_certificate_without_a_host_name_against_a_bundle() {
    let ca = TestCa::new();
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, "project:instance");
    let certificate = params.signed_by(&key, &ca.issuer).unwrap().pem();
    let key = key.serialize_pem();
    let postgres = Server::with("", Some(Identity { certificate: &certificate, key: &key }));
    create_roles(&postgres);
    target(&postgres, "127.0.0.1", "verify-ca", Some(&ca)).apply(APP, "second").await.unwrap();

    let mariadb = mariadb_server::Server::with(&[], Some(Identity { certificate: &certificate, key: &key }));
    create_admin(&mariadb);
    let regional = |region: usize| {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, format!("region {region}"));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
    };
    let others = (0..120).map(regional).collect::<String>() + TestCa::new().issuer.pem().as_str();
    let bundle = format!("{others}{}", ca.issuer.pem());
    let url = format!("tcp({})/", mariadb.host());
    let untrusted = Some(RotationFault::Tls);
    for (tls_ca, tls_skip_host_name, expected) in
        [(&bundle, true, None), (&bundle, false, untrusted), (&others, true, untrusted)]
    {
        let text = ConnectionText { url: &url, tls_ca, tls_skip_host_name, ..ConnectionText::default() };
        assert_eq!(Admin::with(Dialect::MySql, text).verify().await.err().map(|error| error.fault), expected);
    }
    let native = TestTarget {
        kind: "mysql",
        hosts: vec![mariadb.host()],
        sslmode: "verify-ca",
        database: "information_schema",
        client: client(Some(ca.file().as_path())),
    };
    native.apply_as(("vault", ADMIN_PASSWORD), "vault", "second").await.unwrap();
}

#[tokio::test]
async fn skipping_the_host_name_still_refuses_an_expired_certificate() {
    let ca = TestCa::new();
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, "project:instance");
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let certificate = params.signed_by(&key, &ca.issuer).unwrap().pem();
    let key = key.serialize_pem();
    let server = mariadb_server::Server::with(&[], Some(Identity { certificate: &certificate, key: &key }));
    create_admin(&server);
    let url = format!("tcp({})/", server.host());
    let tls_ca = ca.issuer.pem();
    let text = ConnectionText { url: &url, tls_ca: &tls_ca, ..ConnectionText::default() };
    Admin::with(Dialect::MySql, ConnectionText { tls_skip_verify: true, ..text }).verify().await.unwrap();
    let admin = Admin::with(Dialect::MySql, ConnectionText { tls_skip_host_name: true, ..text });
    assert_eq!(admin.verify().await.unwrap_err().fault, RotationFault::Tls);
}

/// Neon finds the database by this name.
#[tokio::test]
async fn sends_the_host_name_even_without_verification() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let admin = Admin::new(Dialect::Postgres, &format!("postgres://{NAME}:{port}/app?sslmode=require"));
    let read_name = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let _ssl_request = stream.read_u64().await.unwrap();
        stream.write_u8(b'S').await.unwrap();
        let hello =
            tokio_rustls::LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await.unwrap();
        hello.client_hello().server_name().map(str::to_owned)
    };
    assert_eq!(futures::future::join(read_name, admin.verify()).await.0.as_deref(), Some(NAME));
}

#[tokio::test]
async fn honors_the_url_parameters_of_providers() {
    let (ca, dir) = (TestCa::new(), tempfile::tempdir().unwrap());
    let (server, unbindable) = (ca.server(), TestCa::with(&PKCS_ED25519).server());
    let root = |name: &str, pem: String| {
        std::fs::write(dir.path().join(name), pem).unwrap();
        format!("sslmode=verify-full&sslrootcert={}", dir.path().join(name).display())
    };
    let admin = |server: &Server, query: &str| {
        Admin::new(Dialect::Postgres, &format!("postgres://{NAME}:{}/postgres?{query}", server.port()))
    };
    for server in [&server, &unbindable] {
        server.sql(&format!("CREATE ROLE manager CREATEROLE; CREATE ROLE vault LOGIN PASSWORD '{ADMIN_PASSWORD}' IN ROLE manager"));
    }
    for (server, query, problem) in [
        (&server, root("right", ca.issuer.pem()), None),
        (&server, root("other", TestCa::new().issuer.pem()), Some("not signed by a trusted CA")),
        (&server, root("text", "no certificate".to_owned()), Some("sslrootcert is not a readable file")),
        (
            &server,
            format!("sslrootcert={}", dir.path().display()),
            Some("sslrootcert is not a readable file"),
        ),
        (&server, "sslmode=verify-full".to_owned(), Some(" CA")),
        (&server, "sslmode=require&channel_binding=require".to_owned(), None),
        (&unbindable, "channel_binding=require".to_owned(), Some("channel_binding=require is set")),
    ] {
        match (admin(server, &query).verify().await, problem) {
            (Ok(()), None) => {}
            (Err(error), Some(problem)) if error.detail.contains(problem) => {}
            (result, _) => panic!("{query}: {result:?}"),
        }
    }
    let (switched, create) = (admin(&server, "options=-c%20role%3Dmanager"), "CREATE ROLE {{name}}");
    admin(&server, "").create(create, "v-1").await.unwrap_err();
    switched.create(create, "v-1").await.unwrap();
    switched.revoke("", "v-1").await.unwrap();
    switched.rotate("", "vault", "rotated", false).await.unwrap();
}
