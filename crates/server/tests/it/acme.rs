//! Servers that get their own certificates from Pebble, and the parts of ACME that Debian's Pebble lacks.

mod unreliable;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{any, get};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_fixtures::pebble::Pebble;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_server::certificate::acme::{AccountKey, AccountSettings, Acme, Service};
use hyperion_vault_server::certificate::{Issuer, Request, Store, Window};
use hyperion_vault_server::config::{Settings, read_secret_file};
use hyperion_vault_server::server::Server;
use rcgen::{CertificateParams, KeyIdMethod, KeyPair};
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, Client, ClientBuilder, Response};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;

const ADMIN: &str = "the-bootstrap-token-of-the-tests";
const NAME: &str = "vault.test";
const UNREACHABLE: (&str, &str) = ("VAULT_ACME_LISTEN", "127.0.0.1:0");

struct Node {
    server: Server,
    store: Store,
    dir: TempDir,
}

impl Node {
    async fn start(pebble: &Pebble, vars: &[(&str, &str)]) -> Node {
        Node::start_in(TempDir::new().unwrap(), pebble, vars).await
    }

    async fn start_in(dir: TempDir, pebble: &Pebble, vars: &[(&str, &str)]) -> Node {
        let common = [
            ("VAULT_DATA_DIR", dir.path().to_str().unwrap()),
            ("VAULT_KMS_MODE", "local"),
            ("VAULT_LOCAL_MASTER_KEY", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="),
            ("VAULT_API_LISTEN", "127.0.0.1:0"),
            ("VAULT_BOOTSTRAP_TOKEN", ADMIN),
        ];
        let vars = [vars, &common, &pebble.settings()].concat();
        let vars = vars.iter().map(|(name, value)| (name.into(), value.into()));
        let (settings, _) = Settings::from_env(vars, read_secret_file).unwrap();
        let store = Store::beside(&settings.storage.state_file);
        Node { server: Server::start(settings, Arc::new(|_| {})).await.unwrap(), store, dir }
    }

    async fn stop(self) -> TempDir {
        self.server.stop().await.unwrap();
        self.dir
    }

    async fn list(&self, root: &[u8], name: &str) -> reqwest::Result<Response> {
        let address = self.server.address();
        let client = trusting(root).resolve(name, address).tls_info(true).build()?;
        client
            .get(format!("https://{name}:{}/v1/admin/problems", address.port()))
            .bearer_auth(ADMIN)
            .send()
            .await
    }

    /// Waits for a handshake that a client accepts, and returns the certificate.
    async fn served(&self, root: &[u8], name: &str) -> Vec<u8> {
        let response = until("the node has a certificate", async || self.list(root, name).await.ok()).await;
        response.extensions().get::<TlsInfo>().unwrap().peer_certificate().unwrap().to_vec()
    }

    async fn problem(&self, root: &[u8]) -> Option<Value> {
        let list: Value = self.list(root, NAME).await.unwrap().json().await.unwrap();
        let mut problems = list["problems"].as_array().unwrap().iter();
        problems.find(|problem| problem["code"].as_str().unwrap().starts_with("certificate")).cloned()
    }

    async fn failure(&self) -> String {
        until("the order fails", async || self.store.failure().unwrap()).await.cause
    }

    fn force_renewal(&self) {
        fs::remove_file(self.store.certificate_path()).unwrap();
        self.server.reload();
    }
}

fn trusting(pem: &[u8]) -> ClientBuilder {
    Client::builder().no_proxy().tls_certs_only([Certificate::from_pem(pem).unwrap()])
}

async fn root_of(pebble: &Pebble) -> Vec<u8> {
    let client = trusting(&fs::read(&pebble.ca_file).unwrap()).build().unwrap();
    client.get(&pebble.root_url).send().await.unwrap().bytes().await.unwrap().to_vec()
}

async fn plain(address: &str, path: &str) -> reqwest::Result<u16> {
    let client = Client::builder().no_proxy().tls_certs_only([]).build()?;
    Ok(client.get(format!("http://{address}{path}")).send().await?.status().as_u16())
}

#[tokio::test]
async fn a_certificate_is_obtained_replaced_and_kept_while_the_ca_is_down() {
    let key = "dGhlLWtleS1vZi10aGUtZXh0ZXJuYWwtYWNjb3VudC0wMDAx";
    let mut pebble = Pebble::start(json!({
        "certificateValidityPeriod": 86_400,
        "externalAccountBindingRequired": true,
        "externalAccountMACKeys": {"team": key},
    }))
    .await;
    let root = root_of(&pebble).await;
    let node = Node::start(&pebble, &[]).await;
    let cause = node.failure().await;
    assert!(cause.contains("externalAccountBinding"), "{cause}");

    let vars = [
        ("VAULT_ACME_EAB_KEY_ID", "team"),
        ("VAULT_ACME_EAB_KEY", key),
        ("VAULT_ACME_CONTACT", "ops@vault.test"),
    ];
    let node = Node::start_in(node.stop().await, &pebble, &vars).await;
    let first = node.served(&root, NAME).await;
    assert_eq!(fs::metadata(node.store.certificate_path()).unwrap().permissions().mode() & 0o777, 0o600);
    for path in ["/v1/sys/health", "/.well-known/acme-challenge/", "/.well-known/acme-challenge/a.b"] {
        assert_eq!(plain(&pebble.challenge_address, path).await.unwrap(), 404, "{path}");
    }
    node.force_renewal();
    let second =
        until("it is replaced", async || Some(node.served(&root, NAME).await).filter(|new| *new != first))
            .await;

    pebble.stop();
    let node = Node::start_in(node.stop().await, &pebble, &vars).await;
    assert_eq!(node.problem(&root).await, None, "a short life is no problem");
    node.force_renewal();
    let problem = until("the failure is listed", async || node.problem(&root).await).await;
    assert_eq!(problem["code"], "certificate_renewal_failing");
    assert!(problem["cause"].as_str().unwrap().contains("Connection refused"), "{problem}");
    assert_eq!(node.served(&root, NAME).await, second);
    node.stop().await;
}

#[tokio::test]
async fn any_node_answers_the_challenges_of_the_others() {
    let pebble = Pebble::start(json!({})).await;
    let root = root_of(&pebble).await;
    let first = Node::start(&pebble, &[UNREACHABLE]).await;
    let cause = first.failure().await;
    assert!(cause.starts_with("the CA reports") && cause.contains("http://vault.test:"), "{cause}");
    assert!(first.list(&root, NAME).await.is_err());
    assert!(plain(&first.server.address().to_string(), "/healthz").await.is_err());

    let vars =
        [("VAULT_TLS_NAMES", "vault.test,b.vault.test"), ("VAULT_CA_LISTEN", &pebble.challenge_address)];
    let second = Node::start(&pebble, &vars).await;
    first.server.reload();
    let third = Node::start(&pebble, &[UNREACHABLE, ("VAULT_TLS_NAMES", "vault.test,127.0.0.1")]).await;
    for (node, own) in [(&first, NAME), (&second, "b.vault.test"), (&third, "127.0.0.1")] {
        assert_eq!(node.served(&root, NAME).await, node.served(&root, own).await);
    }
    until("the failure ends", async || first.store.failure().unwrap().is_none().then_some(())).await;
    tokio::join!(first.stop(), second.stop(), third.stop());
}

/// A CA with renewal information for one certificate. It refuses orders, and quotes their payload.
async fn busy_ca() -> Acme {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let at = |path| format!("{url}{path}");
    let directory =
        json!({"newNonce": at("a"), "newAccount": at("a"), "newOrder": at("o"), "renewalInfo": at("r")});
    let window = r#"{"suggestedWindow": {"start": "1970-01-01T00:00:01Z", "end": "1970-01-01T00:00:02Z"}}"#;
    let refuse = |body: String| async move {
        let body: Value = serde_json::from_str(&body).unwrap();
        let payload = URL_SAFE_NO_PAD.decode(body["payload"].as_str().unwrap()).unwrap();
        let detail = String::from_utf8(payload).unwrap();
        let problem = json!({"type": "urn:ietf:params:acme:error:rateLimited", "detail": detail});
        (
            StatusCode::TOO_MANY_REQUESTS,
            [("retry-after", "Fri, 02 Jan 1970 00:00:00 GMT")],
            problem.to_string(),
        )
    };
    let routes = Router::new()
        .route("/", get(directory.to_string()))
        .route("/a", any(([("replay-nonce", "n"), ("location", "account")], "{}")))
        .route("/o", any(refuse))
        .route("/r/AQID.AIdlQyE", get(([("retry-after", "600")], window)));
    tokio::spawn(axum::serve(listener, routes).into_future());
    let key = AccountKey::parse(&AccountKey::generate_pem().unwrap()).unwrap();
    Acme {
        service: Service::new(url, None).unwrap(),
        account: AccountSettings { key, contact: None, external: None },
    }
}

#[tokio::test]
async fn renewal_information_and_rate_limits_are_read() {
    let ca = busy_ca().await;
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.serial_number = Some(0x8765_4321_u64.into());
    params.key_identifier_method = KeyIdMethod::PreSpecified(vec![1, 2, 3]);
    params.use_authority_key_identifier_extension = true;
    let leaf = params.self_signed(&key).unwrap();
    let now = Timestamp::EPOCH;
    let expected = Window {
        start: now.plus_ms(1_000),
        end: now.plus_ms(2_000),
        ask_again_after: Some(Seconds::new(600)),
    };
    assert_eq!(ca.window(leaf.der(), now).await.unwrap(), Some(expected));

    let names = [NAME.to_owned()];
    let error =
        ca.issue(&Request { names: &names, key: &key, now, replaces: Some(leaf.der()) }).await.unwrap_err();
    assert!(error.cause.contains(r#""replaces":"AQID.AIdlQyE""#), "{error}");
    assert_eq!(error.retry_after, Some(Seconds::new(86_400)));
}
