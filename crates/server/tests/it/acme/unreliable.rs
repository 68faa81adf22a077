//! Orders from Pebble through a proxy that adds the faults and rules of other CAs.
//!
//! Regression tests: one 503 or three bad nonces ended an order, and the account lookup never had the binding.

use std::collections::HashSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_fixtures::pebble::Pebble;
use hyperion_vault_server::certificate::acme::{AccountKey, AccountSettings, Acme, ExternalAccount, Service};
use hyperion_vault_server::certificate::{IssueError, Issuer, Request};
use parking_lot::Mutex;
use rcgen::KeyPair;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{NAME, trusting};

const BINDING_KEY: [u8; 32] = [7; 32];
const NEW_ACCOUNT: &str = "sign-me-up";
const NEW_ORDER: &str = "order-plz";
const FINALIZE: &str = "finalize-order";

enum Fault {
    /// Pebble does not get the request.
    Refuse(Response),
    /// Pebble handles the request, and so uses up its nonce.
    LoseAnswer,
}

fn refuse(status: u16, kind: &str, retry_after: Option<u32>) -> Fault {
    let problem = json!({"type": format!("urn:ietf:params:acme:error:{kind}")}).to_string();
    let wait = retry_after.map(|seconds| [("retry-after", seconds.to_string())]);
    Fault::Refuse((StatusCode::from_u16(status).unwrap(), wait, problem).into_response())
}

struct Ca {
    client: Acme,
    /// The first path segment of each request that reached Pebble.
    handled: Arc<Mutex<Vec<String>>>,
    _pebble: Pebble,
}

impl Ca {
    /// `choose` gets the first path segment of each request, and whether it has a binding.
    async fn start(choose: impl FnMut(&str, bool) -> Option<Fault> + Send + 'static) -> Ca {
        let pebble = Pebble::start(json!({
            "externalAccountBindingRequired": true,
            "externalAccountMACKeys": {"team": URL_SAFE_NO_PAD.encode(BINDING_KEY)},
        }))
        .await;
        let handled = Arc::default();
        let url = proxy(&pebble, choose, Arc::clone(&handled)).await;
        let key = AccountKey::parse(&AccountKey::generate_pem().unwrap()).unwrap();
        let thumbprint = key.thumbprint();
        let answer =
            |uri: Uri| async move { format!("{}.{thumbprint}", uri.path().rsplit('/').next().unwrap()) };
        let listener = TcpListener::bind(&pebble.challenge_address).await.unwrap();
        tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
        let external = Some(ExternalAccount { id: "team".to_owned(), key: BINDING_KEY.to_vec().into() });
        let account = AccountSettings { key, contact: None, external };
        let trusted = fs::read(&pebble.ca_file).unwrap();
        let client = Acme { service: Service::new(url, Some(&trusted)).unwrap(), account };
        Ca { client, handled, _pebble: pebble }
    }

    async fn issue(&self) -> Result<String, IssueError> {
        let key = KeyPair::generate().unwrap();
        let names = [NAME.to_owned()];
        self.client.issue(&Request { names: &names, key: &key, now: Timestamp::EPOCH, replaces: None }).await
    }

    fn count(&self, resource: &str) -> usize {
        self.handled.lock().iter().filter(|handled| *handled == resource).count()
    }
}

/// Pebble accepts only `https` URLs in signed requests, so the proxy needs TLS.
struct TlsListener(TcpListener, tokio_rustls::TlsAcceptor);

impl axum::serve::Listener for TlsListener {
    type Io = tokio_rustls::server::TlsStream<tokio::net::TcpStream>;
    type Addr = std::net::SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            let (stream, address) = self.0.accept().await.unwrap();
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        self.0.local_addr()
    }
}

fn acceptor(pebble: &Pebble) -> tokio_rustls::TlsAcceptor {
    let chain = vec![CertificateDer::from_pem_file(&pebble.ca_file).unwrap()];
    let key = PrivateKeyDer::from_pem_file(Path::new(&pebble.ca_file).with_file_name("key.pem")).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    Arc::new(config.with_single_cert(chain, key).unwrap()).into()
}

/// Returns the URL of the directory. Pebble builds its other URLs from the `Host` header.
async fn proxy(
    pebble: &Pebble,
    choose: impl FnMut(&str, bool) -> Option<Fault> + Send + 'static,
    handled: Arc<Mutex<Vec<String>>>,
) -> String {
    let choose = Arc::new(Mutex::new(choose));
    let origin = pebble.directory.trim_end_matches("/dir").to_owned();
    let client = trusting(&fs::read(&pebble.ca_file).unwrap()).http1_only().build().unwrap();
    let forward = |method: Method, uri: Uri, headers: HeaderMap, body: String| async move {
        let resource = uri.path().split('/').nth(1).unwrap();
        let fault = choose.lock()(resource, has_binding(&body));
        if let Some(Fault::Refuse(response)) = fault {
            return response;
        }
        handled.lock().push(resource.to_owned());
        let request = client.request(method, format!("{origin}{uri}")).headers(headers).body(body);
        let reply = request.send().await.unwrap();
        match fault {
            Some(_) => (StatusCode::BAD_GATEWAY, [("retry-after", "0")], "<html>").into_response(),
            None => http::Response::<reqwest::Body>::from(reply).into_response(),
        }
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/dir", listener.local_addr().unwrap());
    tokio::spawn(
        axum::serve(TlsListener(listener, acceptor(pebble)), Router::new().fallback(forward)).into_future(),
    );
    url
}

fn has_binding(body: &str) -> bool {
    let Ok(body) = serde_json::from_str::<Value>(body) else { return false };
    let payload = URL_SAFE_NO_PAD.decode(body["payload"].as_str().unwrap()).unwrap();
    String::from_utf8(payload).unwrap().contains("externalAccountBinding")
}

#[tokio::test]
async fn an_order_survives_a_503_from_every_resource() {
    let mut seen = HashSet::new();
    let ca = Ca::start(move |resource, _| {
        let wait = (resource != FINALIZE).then_some(0);
        seen.insert(resource.to_owned()).then(|| refuse(503, "rateLimited", wait))
    })
    .await;
    ca.issue().await.unwrap();
    assert_eq!(ca.count(NEW_ORDER), 1);
}

#[tokio::test]
async fn an_order_survives_lost_answers() {
    let mut seen = HashSet::from([NEW_ORDER.to_owned()]);
    let ca =
        Ca::start(move |resource, _| seen.insert(resource.to_owned()).then_some(Fault::LoseAnswer)).await;
    ca.issue().await.unwrap();
    assert_eq!([ca.count(NEW_ORDER), ca.count(FINALIZE)], [1, 2]);
}

#[tokio::test]
async fn an_order_survives_many_bad_nonces() {
    let mut refusals = (0..10).map(|_| refuse(400, "badNonce", None));
    let ca = Ca::start(move |resource, _| if resource == FINALIZE { refusals.next() } else { None }).await;
    ca.issue().await.unwrap();
    assert_eq!(ca.count(NEW_ORDER), 1);
}

#[tokio::test]
async fn a_lasting_refusal_ends_the_attempt() {
    let mut waits = [0, 0, 0, 0, 0, 3_600].into_iter();
    let ca = Ca::start(move |resource, _| {
        (resource == NEW_ORDER).then(|| refuse(503, "rateLimited", waits.next()))
    })
    .await;
    for wait in [0, 3_600] {
        assert_eq!(ca.issue().await.unwrap_err().retry_after, Some(Seconds::new(wait)));
    }
}

#[tokio::test]
async fn a_ca_may_demand_the_binding_for_lookups() {
    let ca = Ca::start(|resource, has_binding| {
        (resource == NEW_ACCOUNT && !has_binding).then(|| refuse(400, "externalAccountRequired", None))
    })
    .await;
    ca.issue().await.unwrap();
    ca.issue().await.unwrap();
    assert_eq!(ca.count(NEW_ACCOUNT), 3, "a lookup, the registration and another lookup");
}

#[tokio::test]
async fn a_ca_may_accept_the_binding_only_once() {
    let mut is_used = false;
    let ca = Ca::start(move |_, has_binding| {
        (has_binding && std::mem::replace(&mut is_used, true)).then(|| refuse(401, "unauthorized", None))
    })
    .await;
    ca.issue().await.unwrap();
    ca.issue().await.unwrap();
}
