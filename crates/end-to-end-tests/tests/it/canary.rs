//! Secrets appear only in the responses that are meant to return them, never in files, logs, errors, metrics or process
//! arguments, in any encoding. The environment is not searched, since it supplies the server's own secrets.

mod teams;

use std::time::Duration;

use base64::engine::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_fixtures::runner::run_alone;
use hyperion_vault_native::endpoints::{Endpoint, ROUTES};
use reqwest::{Client, Method, RequestBuilder, Response};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::callers::{BEHIND_PROXY, from_address, new_guess};
use crate::leak::{Canaries, canary, files_under};
use crate::offline_storage::open_node;
use crate::vault::Vault;
use crate::watch::stream::Stream;

/// An allowlisted address. Denied requests and lockouts use addresses outside 10.0.0.0/8.
const READER: &str = "10.0.0.1";
const OUTSIDER: &str = "192.0.2.1";

/// A server, the secrets exchanged with it, and its captured responses.
struct Run {
    vault: Vault,
    http: Client,
    admin: String,
    canaries: Canaries,
    /// The label and text of each response that must not contain a secret.
    captured: Vec<(String, String)>,
}

impl Run {
    fn start() -> Run {
        let mut canaries = Canaries::default();
        let admin = format!("hvt_{}", canary("bootstrap token"));
        let master_key = STANDARD.encode(Sha256::digest("master key"));
        canaries.add("bootstrap token", &admin);
        canaries.add("master key", &master_key);
        let settings = [
            ("VAULT_BOOTSTRAP_TOKEN", admin.as_str()),
            ("VAULT_LOCAL_MASTER_KEY", master_key.as_str()),
            ("VAULT_LOG", "trace"),
            ("VAULT_AUTH_MAX_FAILURES", "20"),
            ("VAULT_AUDIT_SEGMENT_BYTES", "65536"),
            // Forces data keys to be unwrapped repeatedly.
            ("VAULT_DEK_CACHE_TTL_SECS", "1"),
        ];
        let settings = [&BEHIND_PROXY[..], &settings[..]].concat();
        let vault = Vault::start(&settings);
        Run { http: vault.http.clone(), vault, admin, canaries, captured: Vec::new() }
    }

    /// Generates and registers a canary to send to the server.
    fn secret(&mut self, label: &str) -> String {
        let secret = canary(label);
        self.canaries.add(label, &secret);
        secret
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let url = format!("http://{}{path}", self.vault.address());
        from_address(self.http.request(method, url), READER)
    }

    fn admin(&self, method: Method, path: &str) -> RequestBuilder {
        self.request(method, path).bearer_auth(&self.admin)
    }

    /// Sends a request whose response must not contain a secret.
    async fn send_public(&mut self, request: RequestBuilder, status: u16) -> Value {
        let (response, source, headers) = send(request, status).await;
        let body = response.text().await.unwrap();
        let parsed = serde_json::from_str(&body).unwrap_or(Value::Null);
        self.captured.push((source, headers + &body));
        parsed
    }

    /// Sends a request that returns secrets, and registers them as canaries.
    async fn send_revealing(&mut self, label: &str, request: RequestBuilder, status: u16) -> Value {
        let (response, source, headers) = send(request, status).await;
        let parsed: Value = response.json().await.unwrap();
        self.captured.push((source, headers));
        for field in ["value", "username", "password", "token", "code", "signing_key"] {
            if let Some(secret) = parsed[field].as_str() {
                self.canaries.add(&format!("{label}: {field}"), secret);
            }
        }
        parsed
    }

    /// Searches the captured responses and all of the server's files.
    fn expect_no_leak(&self) {
        let searcher = self.canaries.searcher();
        for (source, text) in &self.captured {
            searcher.expect_none(source, text.as_bytes());
        }
        searcher.expect_none_under(self.vault.home());
    }

    fn expect_no_leak_in_arguments(&self) {
        let arguments = std::fs::read(format!("/proc/{}/cmdline", self.vault.pid())).unwrap();
        assert!(String::from_utf8_lossy(&arguments).contains("server"));
        self.canaries.searcher().expect_none("the argument list", &arguments);
    }
}

/// Asserts the status, and returns the response with a label and its headers as text.
async fn send(request: RequestBuilder, status: u16) -> (Response, String, String) {
    let response = request.send().await.unwrap();
    let (url, headers) = (response.url().path().to_owned(), format!("{:?}\n", response.headers()));
    assert_eq!(response.status().as_u16(), status, "{url}: {:?}", response.text().await);
    (response, format!("response {status} from {url}"), headers)
}

#[tokio::test]
async fn secrets_do_not_leak() {
    run_alone();
    let mut run = Run::start();
    scenario(&mut run, "http1").await;
    run.expect_no_leak_in_arguments();
    assert_eq!(run.vault.terminate().code(), Some(0));
    assert!(run.vault.log().contains("DEBUG"), "debug logging is not enabled");
    run.expect_no_leak();
    // Later, the replacement of a key erases the log at a time of its own.
    assert!(files_with_a_name(&run, "vault.raft.log") > 0);

    // Repeat over HTTP/2, ending with a crash instead of a clean shutdown.
    run.vault.resume();
    run.http = Client::builder().http2_prior_knowledge().build().unwrap();
    scenario(&mut run, "http2").await;
    assert_route_coverage(&mut run).await;
    run.expect_no_leak_in_arguments();
    run.vault.kill();
    assert!(run.vault.log().contains("TRACE"), "trace logging is not enabled");
    run.expect_no_leak();

    take_snapshot(&run.vault).await;
    run.expect_no_leak();
    assert_search_finds_names(&run);
}

/// Exercises the API with valid and invalid requests, using `name` as a namespace.
async fn scenario(run: &mut Run, name: &str) {
    manual_secrets(run, name).await;
    generated_secrets(run, name).await;
    moved_secrets(run, name).await;
    shares(run, name).await;
    roles_and_tokens(run, name).await;
    malformed_requests(run, name).await;
    denied_requests(run, name).await;
    let metrics = run.request(Method::GET, "/metrics");
    let metrics = metrics.bearer_auth(&run.admin);
    run.send_public(metrics, 200).await;
    let audit = run.admin(Method::GET, "/v1/admin/audit?limit=1000");
    assert!(!run.send_public(audit, 200).await["records"].as_array().unwrap().is_empty());
}

async fn manual_secrets(run: &mut Run, scenario: &str) {
    let opaque = format!("/v1/secrets/{scenario}/opaque");
    let value = run.secret(&format!("{scenario} value"));
    let body = json!({"name": format!("{scenario}/opaque"), "kind": "manual", "value": value, "grace_period_secs": 60});
    run.send_revealing("created", run.admin(Method::POST, "/v1/secrets").json(&body), 201).await;
    run.send_public(run.admin(Method::POST, "/v1/secrets").json(&body), 409).await;
    let next = run.secret(&format!("{scenario} next value"));
    let change = json!({"value": next});
    let put = run.admin(Method::PUT, &opaque).json(&change);
    run.send_public(put.header("if-match", "\"1\""), 200).await;
    let stale = run.admin(Method::PUT, &opaque).json(&change);
    run.send_public(stale.header("if-match", "\"1\""), 412).await;
    for (value, valid) in [(&value, true), (&next, true), (&run.secret("a guess"), false)] {
        let verify = run.request(Method::POST, &format!("{opaque}/verify")).json(&json!({"value": value}));
        assert_eq!(run.send_public(verify, 200).await["valid"], valid);
    }
    assert_eq!(run.send_revealing("read", run.request(Method::GET, &opaque), 200).await["value"], next);
    run.send_revealing("read", run.request(Method::GET, &format!("{opaque}?version=1")), 200).await;
    run.send_public(run.admin(Method::GET, &format!("/v1/versions/{scenario}/opaque")), 200).await;
    run.send_public(run.admin(Method::POST, &format!("{opaque}/rotate")), 400).await;

    let (username, password) =
        (run.secret(&format!("{scenario} user")), run.secret(&format!("{scenario} password")));
    let pair = format!("{scenario}/pair");
    let body = json!({"name": pair, "kind": "manual", "username": username, "password": password});
    run.send_revealing("created", run.admin(Method::POST, "/v1/secrets").json(&body), 201).await;
    let change = json!({"password": run.secret(&format!("{scenario} next password"))});
    run.send_public(run.admin(Method::PUT, &format!("/v1/secrets/{pair}")).json(&change), 200).await;
    let mixed = json!({"value": password});
    run.send_public(run.admin(Method::PUT, &format!("/v1/secrets/{pair}")).json(&mixed), 400).await;
    let batch = json!({"names": [&pair, format!("{scenario}/opaque"), "no/such"]});
    let batch = run.request(Method::POST, "/v1/batch/secrets").json(&batch);
    run.send_revealing("batch", batch, 200).await;
    run.send_public(run.admin(Method::GET, &format!("/v1/secrets?prefix={scenario}")), 200).await;
    let back = run.admin(Method::POST, &format!("{opaque}/rollback")).json(&json!({"version": 1}));
    run.send_public(back, 200).await;
    maps(run, scenario).await;
    run.send_public(run.admin(Method::DELETE, &opaque), 204).await;
    run.send_public(run.request(Method::GET, &opaque), 404).await;
}

async fn maps(run: &mut Run, scenario: &str) {
    let (key, map_value) =
        (run.secret(&format!("{scenario} key")), run.secret(&format!("{scenario} member")));
    let body = json!({"name": format!("{scenario}/map"), "kind": "manual", "data": {&key: &map_value}});
    run.send_revealing("created", run.admin(Method::POST, "/v1/secrets").json(&body), 201).await;
    let map = format!("/v1/secrets/{scenario}/map");
    let patch = |run: &Run, body: String| {
        let patch = run.admin(Method::PATCH, &map).header("content-type", "application/merge-patch+json");
        patch.body(body)
    };
    let next = run.secret(&format!("{scenario} next member"));
    run.send_public(patch(run, json!({&key: next}).to_string()), 200).await;
    run.send_public(patch(run, format!(r#"{{"{key}": 1, "{key}": 2}}"#)), 400).await;
    run.send_public(patch(run, next.clone()), 400).await;
    run.send_revealing("read", run.request(Method::GET, &map), 200).await;
    run.send_public(run.admin(Method::DELETE, &map), 204).await;
    let history = crate::relocation::import::one_version(&run.secret(&format!("{scenario} imported member")));
    for status in [200, 409] {
        run.send_public(run.admin(Method::POST, &format!("{map}/import")).json(&history), status).await;
    }
    run.send_public(run.admin(Method::DELETE, &map), 204).await;
}

/// Covers generation, manual and scheduled rotation, and version expiry.
async fn generated_secrets(run: &mut Run, scenario: &str) {
    let (slow, fast) = (format!("{scenario}/slow"), format!("{scenario}/fast"));
    let username = run.secret(&format!("{scenario} automatic user"));
    let body =
        json!({"name": slow, "kind": "automatic", "username": username, "rotation_interval_secs": 3_600});
    run.send_revealing("created", run.admin(Method::POST, "/v1/secrets").json(&body), 201).await;
    run.send_revealing("rotated", run.admin(Method::POST, &format!("/v1/secrets/{slow}/rotate")), 200).await;
    let body =
        json!({"name": fast, "kind": "automatic", "rotation_interval_secs": 1, "grace_period_secs": 1});
    run.send_revealing("created", run.admin(Method::POST, "/v1/secrets").json(&body), 201).await;
    let started = Instant::now();
    loop {
        let read = run.request(Method::GET, &format!("/v1/secrets/{fast}"));
        let version = run.send_revealing("scheduled", read, 200).await["version"].as_u64().unwrap();
        let versions = run.admin(Method::GET, &format!("/v1/versions/{fast}"));
        let oldest = run.send_public(versions, 200).await[0]["version"].as_u64().unwrap();
        if version >= 3 && oldest >= 2 {
            break;
        }
        assert!(started.elapsed() < Duration::from_secs(20), "at version {version}, {oldest} still there");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    run.send_public(run.request(Method::GET, &format!("/v1/secrets/{fast}?version=1")), 404).await;
    run.send_public(run.admin(Method::DELETE, &format!("/v1/secrets/{fast}")), 204).await;
}

/// Covers copy, move, delete and undelete, and leaves one soft-deleted secret on disk.
async fn moved_secrets(run: &mut Run, scenario: &str) {
    let name = format!("{scenario}/here");
    let value = run.secret(&format!("{scenario} moving value"));
    let body = json!({"name": name, "kind": "manual", "value": value});
    let mut watch = Stream::open(run.admin(Method::GET, &format!("/v1/watch?prefix={name}"))).await;
    run.send_revealing("created", run.admin(Method::POST, "/v1/secrets").json(&body), 201).await;
    while let Some(line) = watch.text().await {
        run.captured.push(("watch".to_owned(), line.clone()));
        if line.contains("created") {
            break;
        }
    }
    let relocate = |run: &Run, from: &str, verb: &str, to: &str| {
        let path = format!("/v1/secrets/{scenario}/{from}/{verb}");
        run.admin(Method::POST, &path).json(&json!({"to": format!("{scenario}/{to}")}))
    };
    run.send_public(relocate(run, "here", "copy", "copy"), 200).await;
    run.send_public(relocate(run, "here", "move", "copy"), 409).await;
    run.send_public(relocate(run, "here", "move", "there"), 200).await;
    let there = format!("/v1/secrets/{scenario}/there");
    for _ in 0..2 {
        run.send_public(run.admin(Method::DELETE, &format!("{there}?recoverable=true")), 204).await;
        run.send_public(run.admin(Method::GET, "/v1/deleted"), 200).await;
        run.send_public(run.admin(Method::POST, &format!("{there}/undelete")).json(&json!({})), 200).await;
    }
    run.send_revealing("moved", run.request(Method::GET, &there), 200).await;
    run.send_public(run.admin(Method::DELETE, &format!("{there}?recoverable=true")), 204).await;
}

/// Opens one share and leaves another on disk.
async fn shares(run: &mut Run, scenario: &str) {
    let mut code = Value::Null;
    for which in ["left", "opened"] {
        let body = json!({"value": run.secret(&format!("{scenario} {which} share"))});
        code = run.send_revealing("shared", run.admin(Method::POST, "/v1/shares").json(&body), 201).await["code"]
            .clone();
    }
    let open =
        |run: &Run, code: &Value| run.request(Method::POST, "/v1/shares/open").json(&json!({"code": code}));
    run.send_revealing("opened", open(run, &code), 200).await;
    run.send_public(open(run, &code), 404).await;
    let stray = json!(run.secret(&format!("{scenario} stray code")));
    run.send_public(open(run, &stray), 400).await;
}

async fn roles_and_tokens(run: &mut Run, scenario: &str) {
    let role = json!({"name": scenario, "permissions": [{"action": "read", "path": "a/*"}]});
    run.send_public(run.admin(Method::POST, "/v1/roles").json(&role), 201).await;
    run.send_public(run.admin(Method::GET, "/v1/roles"), 200).await;
    run.send_public(run.admin(Method::GET, &format!("/v1/roles/{scenario}")), 200).await;
    let permissions = json!({"permissions": [{"action": "update", "path": "*"}]});
    let put = run.admin(Method::PUT, &format!("/v1/roles/{scenario}/permissions"));
    run.send_public(put.json(&permissions), 200).await;
    let body =
        json!({"name": scenario, "role": scenario, "expires_in_secs": 3_600, "allowed_ips": ["10.0.0.0/8"]});
    let issued = run.send_revealing("issued", run.admin(Method::POST, "/v1/tokens").json(&body), 201).await;
    let token = issued["token"].as_str().unwrap().to_owned();
    run.send_public(run.admin(Method::POST, "/v1/tokens").json(&body), 409).await;
    run.send_public(run.admin(Method::GET, "/v1/tokens"), 200).await;

    let used = |run: &Run, path: &str| run.request(Method::GET, path).bearer_auth(&token);
    run.send_public(used(run, "/v1/secrets"), 200).await;
    run.send_public(used(run, "/v1/roles"), 403).await;
    let elsewhere = run.http.get(format!("http://{}/v1/secrets", run.vault.address()));
    run.send_public(from_address(elsewhere, "192.0.2.7").bearer_auth(&token), 401).await;
    run.send_public(run.admin(Method::DELETE, &format!("/v1/tokens/{scenario}")), 204).await;
    run.send_public(used(run, "/v1/secrets"), 401).await;
    run.send_public(run.admin(Method::DELETE, &format!("/v1/roles/{scenario}")), 204).await;
}

/// Puts secrets in invalid positions, where they must be neither echoed nor logged.
async fn malformed_requests(run: &mut Run, scenario: &str) {
    let stray = run.secret(&format!("{scenario} stray"));
    let long = stray.repeat(1_100_000 / stray.len());
    let bodies = [
        format!(r#"{{"name":"a","kind":"manual","value":"{stray}""#),
        format!(r#"{{"name":"a","kind":"manual","value":"{stray}","value":"{stray}"}}"#),
        format!(r#"{{"name":"a","kind":"manual","value":["{stray}"]}}"#),
        format!(r#"{{"name":"a","kind":"{stray}","value":"x"}}"#),
        format!(r#"{{"name":"a","kind":"manual","{stray}":"x"}}"#),
        format!(r#"{{"name":"a","kind":"manual","value":"x","grace_period_secs":"{stray}"}}"#),
        format!(r#"{{"name":"a","kind":"manual","value":"{stray}","rotation_interval_secs":1}}"#),
        format!(r#"{{"name":"a","kind":"manual","value":"{stray}","username":"{stray}"}}"#),
        format!(r#"{{"name":"a","kind":"manual","username":"{stray}","password":""}}"#),
        format!(r#"{{"name":"a","kind":"manual","value":"{long}"}}"#),
        format!(r#""{stray}""#),
        stray.clone(),
    ];
    for body in bodies {
        let request = run.admin(Method::POST, "/v1/secrets").header("content-type", "application/json");
        run.send_public(request.body(body), 400).await;
    }
    let form = run.admin(Method::POST, "/v1/secrets").header("content-type", "text/plain");
    run.send_public(form.body(stray.clone()), 415).await;
    let huge = run.admin(Method::POST, "/v1/secrets").header("content-type", "application/json");
    run.send_public(huge.body(stray.repeat((2 << 20) / stray.len() + 1)), 413).await;
    for query in ["limit", "after", "prefix", &stray] {
        let status = if matches!(query, "after" | "prefix") { 200 } else { 400 };
        run.send_public(run.admin(Method::GET, &format!("/v1/secrets?{query}={stray}")), status).await;
    }
    for query in ["from", "to", "action", "outcome", "before"] {
        run.send_public(run.admin(Method::GET, &format!("/v1/admin/audit?{query}={stray}")), 400).await;
    }
    let verify = run.request(Method::POST, "/v1/secrets/a/verify");
    run.send_public(verify.json(&json!({"value": [stray]})), 400).await;
    let put = run.admin(Method::PUT, "/v1/secrets/a").json(&json!({"value": stray}));
    run.send_public(put.header("if-match", &stray), 400).await;
    let token = json!({"name": "a", "role": "a", "allowed_ips": [stray]});
    run.send_public(run.admin(Method::POST, "/v1/tokens").json(&token), 400).await;
    let role = json!({"name": "a", "permissions": [{"action": stray, "path": "*"}]});
    run.send_public(run.admin(Method::POST, "/v1/roles").json(&role), 400).await;
}

/// Covers invalid tokens, denied addresses, and listing and lifting a lockout.
async fn denied_requests(run: &mut Run, scenario: &str) {
    let wrong = run.secret(&format!("{scenario} wrong token"));
    let list = format!("http://{}/v1/secrets", run.vault.address());
    let guess = |run: &Run| {
        from_address(run.http.get(&list), OUTSIDER).bearer_auth(format!("{wrong}{}", new_guess()))
    };
    for _ in 0..20 {
        run.send_public(guess(run), 401).await;
    }
    run.send_public(guess(run), 429).await;
    let locked = run.send_public(run.admin(Method::GET, "/v1/admin/lockouts"), 200).await;
    assert_eq!(locked.as_array().unwrap().len(), 1, "{locked}");
    run.send_public(run.admin(Method::DELETE, &format!("/v1/admin/lockouts/{OUTSIDER}")), 204).await;
    let read = format!("http://{}/v1/secrets/{scenario}/pair", run.vault.address());
    run.send_public(from_address(run.http.get(&read), OUTSIDER), 403).await;
    run.send_public(run.admin(Method::DELETE, &format!("/v1/admin/lockouts/{OUTSIDER}")), 404).await;
    let basic = from_address(run.http.get(&list), "192.0.2.8");
    run.send_public(basic.header("authorization", format!("Basic {wrong}")), 401).await;
    run.send_public(run.http.get(&read).header("x-forwarded-for", &wrong), 403).await;
    let elsewhere = from_address(run.http.get(&read), "192.0.2.9");
    run.send_public(elsewhere.query(&[("version", &wrong)]), 403).await;
}

/// Calls the membership endpoints, most of which fail on a single node.
async fn cluster(run: &mut Run) {
    let nodes = "/v1/admin/cluster/nodes";
    run.send_public(run.admin(Method::GET, "/v1/admin/cluster"), 200).await;
    run.send_public(run.admin(Method::POST, nodes).json(&json!({"id": 1, "address": "127.0.0.1:8300"})), 409)
        .await;
    run.send_public(run.admin(Method::POST, &format!("{nodes}/1/promote")), 200).await;
    run.send_public(run.admin(Method::DELETE, &format!("{nodes}/9")), 404).await;
    run.send_public(run.admin(Method::POST, "/v1/admin/cluster/step-down"), 409).await;
    run.send_public(run.admin(Method::GET, "/v1/admin/cluster/time"), 200).await;
    run.send_public(run.admin(Method::POST, "/v1/admin/cluster/time/rewind"), 409).await;
}

async fn rewrap(run: &mut Run) {
    run.send_public(
        run.admin(Method::POST, "/v1/admin/kms/keys/replace").json(&json!({"integrity_key": true})),
        202,
    )
    .await;
    run.send_public(run.admin(Method::GET, "/v1/admin/kms/keys"), 200).await;
    run.send_public(run.admin(Method::POST, "/v1/admin/kms/verify"), 200).await;
    run.send_public(run.admin(Method::GET, "/v1/admin/kms/verify"), 200).await;
    run.send_public(run.admin(Method::POST, "/v1/admin/kms/rewrap"), 200).await;
    run.send_public(run.admin(Method::GET, "/v1/admin/kms/rewrap/status"), 200).await;
}

async fn people(run: &mut Run) {
    let [old, new, reviewer] =
        ["old password", "new password", "reviewer token"].map(|label| run.secret(label));
    let post = |run: &Run, path: &str, body: Value| run.admin(Method::POST, path).json(&body);
    let mut answers = crate::access::pod_answers();
    answers["answers"]["reviewer_token"] = json!(reviewer);
    run.send_public(post(run, "/v1/admin/setup/kubernetes", answers), 200).await;
    run.send_public(post(run, "/v1/sys/auth/userpass", json!({"type": "userpass"})), 204).await;
    run.send_public(post(run, "/v1/auth/userpass/users/ada", json!({"password": old})), 204).await;
    let login = run.request(Method::POST, "/v1/auth/userpass/login/ada").json(&json!({"password": old}));
    let login = run.send_revealing("login", login, 200).await;
    let change = json!({"current_password": old, "new_password": new});
    for status in [204, 403] {
        let request = run.request(Method::POST, "/v1/account/password").json(&change);
        run.send_public(request.bearer_auth(login["auth"]["client_token"].as_str().unwrap()), status).await;
    }
    for (action, status) in
        [("disable", 204), ("enable", 204), ("prepare-deletion", 204), ("offboard", 200), ("clean-up", 200)]
    {
        run.send_public(post(run, &format!("/v1/admin/people/{action}"), json!({"name": "ada"})), status)
            .await;
    }
    run.send_public(post(run, "/v1/admin/people/confirm", json!({"name": "ada"})), 200).await;
    run.send_public(post(run, "/v1/admin/access/gaps", json!({"ids": ["0"]})), 400).await;
    for path in [
        "/v1/admin/people",
        "/v1/admin/groups",
        "/v1/tokens/bootstrap-admin",
        "/v1/admin/access?name=a",
        "/v1/admin/access/holders?role=admin",
        "/v1/admin/access/gaps",
        "/v1/admin/access/uses?unused_secs=0",
    ] {
        run.send_public(run.admin(Method::GET, path), 200).await;
    }
    run.send_revealing("share", post(run, "/v1/shares", json!({"value": new})), 201).await;
    let id = run.send_public(run.admin(Method::GET, "/v1/shares"), 200).await[0]["id"].take();
    run.send_public(run.admin(Method::DELETE, &format!("/v1/shares/{}", id.as_str().unwrap())), 204).await;
}

/// Calls the remaining routes, then fails if any route was never called.
async fn assert_route_coverage(run: &mut Run) {
    cluster(run).await;
    rewrap(run).await;
    people(run).await;
    teams::projects(run).await;
    teams::notifications(run).await;
    backup(run).await;
    for description in ["/v1/openapi.json", "/docs", "/docs/index.css"] {
        run.send_public(run.request(Method::GET, description), 200).await;
    }
    for path in ["/v1/admin/audit/heads", "/v1/admin/audit/search", "/v1/admin/audit/status"] {
        run.send_public(run.admin(Method::GET, path), 200).await;
    }
    for path in ["/v1/admin/audit/range", "/v1/admin/audit/lines"] {
        run.send_public(run.admin(Method::GET, path), 200).await;
    }
    let issue = run.admin(Method::POST, "/v1/tokens").json(&json!({"name": "leaked", "role": "admin"}));
    let leaked = json!({"token": run.send_revealing("leaked", issue, 201).await["token"]});
    for path in ["/v1/admin/tokens/lookup", "/v1/admin/tokens/revoke"] {
        run.send_public(run.admin(Method::POST, path).json(&leaked), 200).await;
    }
    let approval = crate::browser_login::admin_approval(&run.vault, &run.admin).await;
    run.send_revealing("redeemed", run.request(Method::POST, "/v1/account/login").json(&approval), 200).await;
    for probe in ["/healthz", "/readyz"] {
        run.send_public(run.request(Method::GET, probe), 200).await;
    }
    let metrics = run.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    for route in &ROUTES {
        let status = match route.endpoint {
            Endpoint::AddNode | Endpoint::StepDown | Endpoint::RewindTime => 409,
            Endpoint::AcknowledgeGaps => 400,
            Endpoint::RemoveNode => 404,
            _ => route.success,
        };
        let count = format!("endpoint=\"{}\",status=\"{status}\"", route.name);
        assert!(metrics.contains(&count), "{route:?} was not called");
    }
}

/// Leaves a backup among the searched files.
async fn backup(run: &mut Run) {
    let backup = run.admin(Method::GET, "/v1/backup").send().await.unwrap().text().await.unwrap();
    assert!(backup.contains("http1/pair"));
    std::fs::write(run.vault.home().join("backup.jsonl"), &backup).unwrap();
    let restore = run.admin(Method::POST, "/v1/restore").header("content-type", "application/x-ndjson");
    run.send_public(restore.body(backup), 204).await;
}

/// Forces a snapshot, which would otherwise take thousands of writes.
async fn take_snapshot(vault: &Vault) {
    let node = open_node(vault).await;
    let started = Instant::now();
    // The server may have taken one when it erased the replaced key. The node then declines another until the log has grown.
    while node.status().snapshot_index.is_none() {
        assert!(
            started.elapsed() < Duration::from_secs(30),
            "timed out waiting for a snapshot: {:?}",
            node.status()
        );
        // One that is being written absorbs a request.
        node.request_snapshot().await.unwrap();
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    node.shutdown().await.unwrap();
}

/// Counts the files with `part` in their path in which the search finds the name of a secret.
fn files_with_a_name(run: &Run, part: &str) -> usize {
    let mut names = Canaries::default();
    names.add("a name", "http1/opaque");
    let searcher = names.searcher();
    let files = files_under(run.vault.home());
    let matching = files.iter().filter(|path| path.to_string_lossy().contains(part));
    matching.filter(|path| searcher.find(&std::fs::read(path).unwrap()).is_some()).count()
}

/// Positive control: the expected files exist, and the search finds secret names in them.
fn assert_search_finds_names(run: &Run) {
    let files = files_under(run.vault.home());
    assert!(files_with_a_name(run, "audit.jsonl") > 0, "{files:?}");
    assert!(files.iter().any(|path| path.to_string_lossy().contains("snapshots/")), "{files:?}");
    assert!(files.iter().filter(|path| path.to_string_lossy().contains("audit.jsonl")).count() > 2);
}
