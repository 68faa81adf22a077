//! A mount that serves ACME, and the simulated network that its challenges reach.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_engine::{Engine, EngineError, Header, Host, Request, Response, Verb, resolve};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_pki::{ChallengeNetwork, Fetched, Pki};
use parking_lot::Mutex;
use serde_json::{Value, json};

pub(super) const BASE: &str = "https://vault.test/v1/pki/";
pub(super) const HOST: &str = "app.example.test";

/// Opens no socket.
#[derive(Default)]
pub(super) struct Network {
    /// TXT records by name, and bodies by URL. A body that starts with `-> ` is a redirect. Other URLs never answer.
    pub(super) published: Mutex<BTreeMap<String, String>>,
    pub(super) contacted: Mutex<Vec<SocketAddr>>,
}

impl ChallengeNetwork for Network {
    fn addresses<'a>(
        &'a self,
        name: &'a str,
        _: Option<SocketAddr>,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, String>> {
        Box::pin(async move {
            let (loopback, remote) = ([127, 0, 0, 1].into(), [192, 0, 2, 1].into());
            Ok(if name.starts_with("local") { vec![loopback] } else { vec![loopback, remote] })
        })
    }

    fn text_records<'a>(
        &'a self,
        name: &'a str,
        _: Option<SocketAddr>,
    ) -> BoxFuture<'a, Result<Vec<Vec<u8>>, String>> {
        Box::pin(async move {
            Ok(vec![
                b"unrelated".to_vec(),
                self.published.lock().get(name).cloned().ok_or("no record")?.into_bytes(),
            ])
        })
    }

    fn fetch<'a>(
        &'a self,
        url: &'a str,
        addresses: &'a [SocketAddr],
        _: usize,
    ) -> BoxFuture<'a, Result<Fetched, String>> {
        Box::pin(async move {
            self.contacted.lock().extend(addresses);
            let body = self.published.lock().get(url).cloned();
            let Some(body) = body else { return std::future::pending().await };
            Ok(match body.strip_prefix("-> ") {
                Some(location) => Fetched::Redirect(location.to_owned()),
                None => Fetched::Body(body.into_bytes()),
            })
        })
    }
}

pub(super) struct Reply {
    pub(super) response: Response,
    pub(super) json: Value,
}

impl Reply {
    fn new(response: Response) -> Reply {
        let json =
            response.data.as_ref().and_then(|data| serde_json::from_slice(data).ok()).unwrap_or_default();
        Reply { response, json }
    }

    pub(super) fn header(&self, wanted: Header) -> String {
        let found = self.response.headers.iter().find(|(header, _)| *header == wanted);
        found.unwrap_or_else(|| panic!("no {wanted:?}: {}", self.json)).1.clone()
    }

    pub(super) fn text(&self, pointer: &str) -> String {
        self.json
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_else(|| panic!("no {pointer}: {}", self.json))
            .to_owned()
    }

    /// Returns the type of the error, or else the status of the resource.
    pub(super) fn outcome(&self) -> &str {
        let error =
            self.json["type"].as_str().and_then(|kind| kind.strip_prefix("urn:ietf:params:acme:error:"));
        error.or(self.json["status"].as_str()).unwrap_or("ok")
    }
}

pub(super) struct Site {
    pub(super) host: MemoryHost,
    pub(super) network: Arc<Network>,
}

impl Site {
    pub(super) async fn start(settings: Value) -> Site {
        let host = MemoryHost::new(Arc::new(TestEntropy), Timestamp::from_unix_ms(1_800_000_000_000));
        let site = Site { host, network: Arc::default() };
        let role = json!({"allowed_domains": "example.test", "allow_subdomains": true, "key_type": "any", "ttl": "8760h"});
        for (path, body) in [
            ("root/generate/internal", json!({"common_name": "Root", "key_type": "ec", "ttl": "87600h"})),
            ("roles/web", role.clone()),
            ("roles/other", role),
            ("config/cluster", json!({"path": BASE})),
            ("config/acme", json!({"enabled": true, "default_directory_policy": "role:web"})),
            ("config/acme", settings),
        ] {
            site.write(path, body).await;
        }
        site
    }

    /// Each request gets a new engine, as if it reached another node.
    pub(super) fn engine(&self) -> Pki {
        Pki::new().with_challenges(Arc::clone(&self.network) as _)
    }

    pub(super) async fn call(&self, verb: Verb, path: &str, body: Value) -> Result<Reply, EngineError> {
        self.host.call(&self.engine(), verb, path, &body.to_string()).await.map(Reply::new)
    }

    pub(super) async fn write(&self, path: &str, body: Value) -> Reply {
        self.call(Verb::Write, path, body).await.unwrap()
    }

    pub(super) async fn read(&self, path: &str) -> Reply {
        self.call(Verb::Read, path, Value::Null).await.unwrap()
    }

    /// Every response must carry a nonce.
    pub(super) async fn post(&self, client: IpAddr, url: &str, body: &Value) -> Reply {
        let (engine, body) = (self.engine(), body.to_string());
        let (route, parameters) =
            resolve(engine.routes(), Verb::Write, url.strip_prefix(BASE).unwrap()).unwrap();
        let (fields, raw_body) = route.parse_body(body.as_bytes()).unwrap();
        let request = Request {
            route,
            parameters: &parameters,
            fields: &fields,
            raw_body,
            display_name: "",
            client: Some(client),
        };
        let reply = Reply::new(engine.handle(&self.host, &request).await.unwrap());
        assert!(!reply.header(Header::ReplayNonce).is_empty());
        reply
    }

    pub(super) fn publish(&self, place: &str, content: &str) {
        self.network.published.lock().insert(place.to_owned(), content.to_owned());
    }

    pub(super) async fn wait_days(&self, days: u64) {
        self.host.advance(&self.engine(), Seconds::new(days * 86_400)).await.unwrap();
    }

    pub(super) fn rows(&self, table: &str) -> usize {
        let table = self.engine().tables().iter().find(|each| each.name == table).unwrap();
        self.host.list(table, "", None, usize::MAX).unwrap().len()
    }
}
