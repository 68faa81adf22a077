//! Runs a miniature certificate authority in a real server, to cover the parts of the engine interface that PKI and SSH
//! need and no registered engine uses.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures::future::BoxFuture;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::{
    Access, Effect, Engine, EngineError, Header, Host, MediaType, NewLease, OnRestore, Request, Response,
    Route, Status, Table, Transaction, Verb,
};
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_platform::OsEntropy;
use hyperion_vault_server::config::{Settings, read_secret_file};
use hyperion_vault_server::dev::{DevOptions, DevVault};
use hyperion_vault_server::server::Server;
use reqwest::{Client, RequestBuilder};
use serde_json::Value;
use tempfile::TempDir;

const NOT_UTF_8: &[u8] = b"\x30\x82\xff\0";
const CODES: Table = Table { id: 0, name: "codes", on_restore: OnRestore::Replace, is_external: false };
const ROUTES: &[Route] = &[
    Route::new(Verb::Write, "codes/{}", "toy.issue", Effect::Change).without_data(),
    Route::new(Verb::Write, "await/{}", "toy.await", Effect::Change).without_data(),
    Route::new(Verb::Read, "terms", "toy.terms", Effect::Inspect),
    public(Verb::Write, "verify", "toy.verify", Effect::Change).without_data(),
    public(Verb::Read, "ca", "toy.ca", Effect::Compute),
    public(Verb::Read, "ocsp/{*}", "toy.ocsp", Effect::Compute),
    public(Verb::Write, "ocsp", "toy.ocsp", Effect::Compute).with_raw_body(),
    public(Verb::Read, "nonce", "toy.nonce", Effect::Compute).without_data(),
    public(Verb::Write, "order", "toy.order", Effect::Change).with_raw_body().creating(),
    public(Verb::Read, "key", "toy.key", Effect::Inspect).disclosing(),
    public(Verb::Write, "lease", "toy.lease", Effect::Change),
];

const fn public(verb: Verb, pattern: &'static str, action: &'static str, effect: Effect) -> Route {
    Route::new(verb, pattern, action, effect).with_access(Access::Public)
}

#[derive(Default)]
struct Toy {
    evictions: AtomicU32,
    waits: AtomicU32,
}

impl Engine for Toy {
    fn kind(&self) -> &'static str {
        "toy"
    }

    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn tables(&self) -> &'static [Table] {
        &[CODES]
    }

    fn evict_idle(&self) {
        self.evictions.fetch_add(1, Ordering::Relaxed);
    }

    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(self.respond(host, request))
    }
}

impl Toy {
    async fn respond(&self, host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
        let (name, empty) = (request.name(), Transaction::default());
        let transaction = match request.route.pattern {
            "ca" | "key" => return Ok(Response::raw(MediaType::Certificate, NOT_UTF_8.to_vec())),
            "ocsp/{*}" => return Ok(Response::raw(MediaType::OcspResponse, name.into())),
            "ocsp" => return Ok(Response::raw(MediaType::OcspResponse, request.raw_body.to_vec())),
            "nonce" => return Ok(Response::empty().with_header(Header::ReplayNonce, "n")),
            "order" if request.raw_body.is_empty() => return Err(EngineError::invalid("empty order")),
            "order" => {
                host.commit(empty.put(&CODES, "order", None, &(), None)?).await?;
                let response = Response::raw(MediaType::Json, b"{}".to_vec()).with_status(Status::Created);
                return Ok(response.with_header(Header::Link, "<a>").with_header(Header::Link, "<b>"));
            }
            "terms" => {
                let caller = host.caller().map(|caller| caller.token.as_str());
                return Response::json(
                    &serde_json::json!({"caller": caller, "ttl": host.mount_limits()?.ttl.get()}),
                );
            }
            "codes/{}" => empty.put(&CODES, name, None, &(), None)?,
            "await/{}" => loop {
                if let Some(row) = host.get(&CODES, name)? {
                    break empty.delete(&CODES, name, row.revision);
                }
                self.waits.fetch_add(1, Ordering::Relaxed);
                if !host.wait().await? {
                    return Err(EngineError::invalid("code not found"));
                }
            },
            "verify" => {
                let code = request.fields.text("code")?.unwrap_or_default();
                let row = host.get(&CODES, &code)?.ok_or_else(|| EngineError::invalid("code not found"))?;
                empty.delete(&CODES, &code, row.revision)
            }
            _ => {
                let (ttl, resource) = (Seconds::ZERO, String::new());
                let lease =
                    NewLease { ttl, max_ttl: ttl, resource, data: Vec::new().into(), valid_until: None };
                return host.begin_lease(lease, empty).await.map(|_| Response::empty());
            }
        };
        host.commit(transaction).await.map(|_| Response::empty())
    }
}

struct Vault {
    server: Server,
    engine: Arc<Toy>,
    http: Client,
    token: String,
    dir: TempDir,
}

impl Vault {
    /// Mounts the engine at `toy`. Two wrong guesses lock an address out.
    async fn start() -> Vault {
        let dir = TempDir::new().unwrap();
        let options = DevOptions { listen: "127.0.0.1:0".parse().unwrap(), token: None, log: "error" };
        let DevVault { mut vars, token, .. } = DevVault::prepare(dir.path(), options, &OsEntropy).unwrap();
        vars.retain(|(name, _)| name != "VAULT_AUTH_MAX_FAILURES");
        vars.push(("VAULT_AUTH_MAX_FAILURES".into(), "2".into()));
        vars.push(("VAULT_AUDIT_PATH".into(), dir.path().join("audit.jsonl").into()));
        let (settings, _) = Settings::from_env(vars.into_iter(), read_secret_file).unwrap();
        let engine = Arc::new(Toy::default());
        let server = Server::start_with_engines(settings, vec![Arc::clone(&engine) as _], Arc::new(|_| {}))
            .await
            .unwrap();
        let http = Client::builder().no_proxy().build().unwrap();
        let vault = Vault { server, engine, http, token: token.expose().to_owned(), dir };
        expect(vault.admin("POST sys/mounts/toy").body(r#"{"type":"toy"}"#), 204).await;
        vault
    }

    /// `line` is a method and a path below `/v1/`.
    fn anonymous(&self, line: &str) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        self.http.request(method.parse().unwrap(), format!("http://{}/v1/{path}", self.server.address()))
    }

    fn admin(&self, line: &str) -> RequestBuilder {
        self.anonymous(line).bearer_auth(&self.token)
    }

    async fn until_waiting(&self) {
        let waits = || self.engine.waits.load(Ordering::Relaxed);
        until("the request waits again", async || (waits() >= 2).then_some(())).await;
    }

    /// Stops the server, and returns the actor and status of each audit record with this action.
    async fn stop(self, action: &str) -> Vec<String> {
        self.server.stop().await.unwrap();
        let log = std::fs::read_to_string(self.dir.path().join("audit.jsonl")).unwrap();
        let records = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let selected = records.filter(|record| record["action"] == action && record["mount"] == "toy");
        selected.map(|record| format!("{} {}", record["actor"].as_str().unwrap(), record["status"])).collect()
    }
}

async fn expect(request: RequestBuilder, status: u16) -> reqwest::Response {
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), status, "{}", response.url());
    response
}

#[tokio::test]
async fn public_routes_exchange_raw_bodies_and_disclose_nothing() {
    let vault = Vault::start().await;
    for (request, media_type, body) in [
        (vault.anonymous("GET toy/ca"), "application/pkix-cert", NOT_UTF_8),
        (vault.anonymous("GET toy/ca").bearer_auth("expired"), "application/pkix-cert", NOT_UTF_8),
        (vault.anonymous("GET toy/ocsp/ME//w+%2Fg=="), "application/ocsp-response", b"ME//w+/g=="),
        (vault.anonymous("POST toy/ocsp").body(NOT_UTF_8), "application/ocsp-response", NOT_UTF_8),
    ] {
        let response = expect(request, 200).await;
        assert_eq!(response.headers()["content-type"], media_type);
        assert_eq!(response.bytes().await.unwrap(), body);
    }
    expect(vault.anonymous("GET toy/ca").header("x-vault-wrap-ttl", "60"), 400).await;
    expect(vault.anonymous("POST toy/codes/a"), 403).await;
    expect(vault.anonymous("GET toy/key"), 500).await;
    expect(vault.admin("POST toy/lease"), 500).await;
    assert_eq!(vault.stop("toy.ca").await, ["anonymous 200", "anonymous 200", "anonymous 400"]);
}

#[tokio::test]
async fn failed_public_writes_count_towards_lockout() {
    let vault = Vault::start().await;
    for code in ["a", "b"] {
        expect(vault.admin(&format!("POST toy/codes/{code}")), 204).await;
    }
    let attempts = [("a", 204), ("a", 400), ("wrong", 400), ("b", 429)];
    for (code, status) in attempts {
        expect(vault.anonymous("POST toy/verify").body(format!(r#"{{"code":"{code}"}}"#)), status).await;
    }
    expect(vault.anonymous("GET toy/ca"), 200).await;
    assert_eq!(vault.stop("toy.verify").await, attempts.map(|(_, status)| format!("anonymous {status}")));
}

#[tokio::test]
async fn a_waiting_request_sees_later_changes() {
    let vault = Vault::start().await;
    let issue = async {
        vault.until_waiting().await;
        expect(vault.admin("POST toy/codes/a"), 204).await;
    };
    tokio::join!(expect(vault.admin("POST toy/await/a"), 204), issue);
    assert_eq!(vault.stop("toy.await").await.len(), 1);
}

#[tokio::test]
async fn a_waiting_request_ends_when_its_token_is_revoked() {
    let vault = Vault::start().await;
    let created = expect(vault.admin("POST auth/token/create"), 200).await.json::<Value>().await.unwrap();
    let token = created["auth"]["client_token"].as_str().unwrap();
    let revoke = async {
        vault.until_waiting().await;
        expect(vault.anonymous("POST auth/token/revoke-self").bearer_auth(token), 204).await;
    };
    tokio::join!(expect(vault.anonymous("POST toy/await/a").bearer_auth(token), 403), revoke);
    assert_eq!(vault.stop("toy.await").await.len(), 1);
}

#[tokio::test]
async fn a_waiting_request_is_answered_when_the_node_stops() {
    let vault = Vault::start().await;
    let request = expect(vault.admin("POST toy/await/a"), 400);
    let stop = async {
        vault.until_waiting().await;
        assert_eq!(vault.stop("toy.await").await.len(), 1);
    };
    tokio::join!(request, stop);
}

#[tokio::test]
async fn idle_server_evicts_engine_caches() {
    let vault = Vault::start().await;
    let evictions = || vault.engine.evictions.load(Ordering::Relaxed);
    let before = evictions();
    until("two more evictions", async || (evictions() >= before + 2).then_some(())).await;
    vault.server.stop().await.unwrap();
}

#[tokio::test]
async fn an_engine_knows_its_caller_and_the_ttl_of_its_mount() {
    let vault = Vault::start().await;
    expect(vault.admin("POST sys/mounts/toy/tune").body(r#"{"default_lease_ttl":"1h"}"#), 204).await;
    let terms: Value = expect(vault.admin("GET toy/terms"), 200).await.json().await.unwrap();
    assert_eq!(terms["data"]["ttl"], 3_600);
    assert_eq!(vault.stop("toy.terms").await, [format!("{} 200", terms["data"]["caller"].as_str().unwrap())]);
}

#[tokio::test]
async fn a_protocol_has_its_own_statuses_and_headers_and_causes_no_lockout() {
    let vault = Vault::start().await;
    for (line, status) in [("HEAD toy/nonce", 200), ("GET toy/nonce", 204)] {
        assert_eq!(expect(vault.anonymous(line), status).await.headers()["replay-nonce"], "n");
    }
    expect(vault.admin("HEAD toy/terms"), 405).await;
    for _ in 0..3 {
        expect(vault.anonymous("POST toy/order"), 400).await;
    }
    for status in [400, 400, 429] {
        expect(vault.anonymous("POST toy/verify").body(r#"{"code":"wrong"}"#), status).await;
    }
    let created = expect(vault.anonymous("POST toy/order").body("order"), 201).await;
    assert_eq!(Vec::from_iter(created.headers().get_all("link")), ["<a>", "<b>"]);
    assert_eq!(
        vault.stop("toy.order").await,
        [400, 400, 400, 201].map(|status| format!("anonymous {status}"))
    );
}
