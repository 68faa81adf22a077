//! Properties common to all responses: JSON errors, standard headers and an audited request ID.

use std::collections::HashSet;

use hyperion_vault_fixtures::prerequisite::{self, require_program};
use serde_json::Value;

use crate::audit_log::find_record;
use crate::connection::{Connection, RawResponse};
use crate::vault::{ADMIN, Vault};

const JSON: (&str, &str) = ("content-type", "application/json");
const CREATE: &str = r#"{"name": "a", "kind": "manual", "value": "the-material"}"#;

struct Caller {
    connection: Connection,
    bearer: String,
}

impl Caller {
    async fn connect(vault: &Vault) -> Caller {
        Caller { connection: Connection::open(vault.address()).await, bearer: format!("Bearer {ADMIN}") }
    }

    /// Sends a request with the admin token.
    async fn send(&mut self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> RawResponse {
        let mut all = vec![("authorization", self.bearer.as_str())];
        all.extend(headers);
        self.connection.exchange(method, path, &all, body).await
    }
}

#[track_caller]
fn error_message(response: &RawResponse) -> String {
    assert_eq!(response.header("content-type"), Some("application/json"), "{response:?}");
    let body: Value = serde_json::from_str(&response.body).unwrap();
    assert_eq!(body.as_object().unwrap().len(), 1, "{body}");
    body["error"].as_str().unwrap().to_owned()
}

#[test]
fn head_gets_the_status_and_length_of_get_on_public_routes() {
    require_program("curl");
    let vault = Vault::start(&[]);
    for protocol in ["--http1.1", "--http2-prior-knowledge"] {
        let curl = |method: &str, path: &str| {
            let output = prerequisite::command("curl")
                .args(["--noproxy", "*", "--output", "/dev/null", protocol, method])
                .args(["--write-out", "%{http_code} %header{content-length}"])
                .arg(format!("http://{}{path}", vault.address()))
                .output()
                .unwrap();
            assert!(output.status.success(), "{protocol} {method} {path}: {output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        for path in ["/healthz", "/readyz", "/servingz", "/v1/sys/health", "/v1/sys/init", "/ui/sign-in"] {
            let answer = curl("--head", path);
            assert!(answer.starts_with("200 "), "{protocol} {path}: {answer}");
            assert_eq!(answer, curl("--get", path), "{protocol} {path}");
        }
        for (path, status) in [("/", "303"), ("/v1/secrets/a", "405"), ("/ui/signed-in", "405")] {
            assert!(curl("--head", path).starts_with(status), "{protocol} {path}");
        }
    }
}

#[tokio::test]
async fn unsupported_method_returns_405_with_allow() {
    let vault = Vault::start(&[]);
    let mut caller = Caller::connect(&vault).await;
    for (method, path, allowed) in [
        ("PATCH", "/v1/secrets", "POST, GET"),
        ("POST", "/v1/secrets/a", "GET, PUT, PATCH, DELETE"),
        ("OPTIONS", "/v1/secrets/a/rotate", "GET, PUT, PATCH, DELETE, POST"),
        ("GET", "/v1/batch/secrets", "POST"),
        ("PUT", "/v1/roles/ops", "GET, DELETE"),
        ("GET", "/v1/roles/ops/permissions", "PUT"),
        ("PUT", "/v1/tokens/t", "GET, DELETE"),
        ("POST", "/v1/admin/audit", "GET"),
        ("DELETE", "/metrics", "GET"),
        ("POST", "/healthz", "GET"),
    ] {
        let response = caller.send(method, path, &[], "").await;
        assert_eq!((response.status, response.header("allow")), (405, Some(allowed)), "{method} {path}");
        error_message(&response);
    }
}

#[tokio::test]
async fn errors_are_json_and_do_not_echo_input() {
    let vault = Vault::start(&[]);
    let mut caller = Caller::connect(&vault).await;
    assert_eq!(caller.send("POST", "/v1/secrets", &[JSON], CREATE).await.status, 201);
    let canary = "canary-4711";
    let with_canary = format!(r#"{{"name": "b", "kind": "manual", "value": "{canary}""#);
    let unknown_field = format!(r#"{with_canary}, "{canary}": 1}}"#);
    let duplicate = format!(r#"{with_canary}, "value": "{canary}"}}"#);
    let text = ("content-type", "text/plain");
    let stale = ("if-match", "\"7\"");
    for (method, path, headers, body, status) in [
        ("GET", "/v1/canary-4711", &[][..], "", 404),
        ("GET", "/v1/secrets/canary-4711", &[], "", 404),
        ("GET", "/v1/secrets?canary-4711=1", &[], "", 400),
        ("GET", "/v1/secrets/canary-4711*", &[], "", 400),
        ("POST", "/v1/secrets", &[JSON], with_canary.as_str(), 400),
        ("POST", "/v1/secrets", &[JSON], &unknown_field, 400),
        ("POST", "/v1/secrets", &[JSON], &duplicate, 400),
        ("POST", "/v1/secrets", &[text], CREATE, 415),
        ("POST", "/v1/secrets", &[], CREATE, 415),
        ("POST", "/v1/secrets", &[JSON, text], CREATE, 415),
        ("POST", "/v1/secrets", &[JSON], CREATE, 409),
        ("PUT", "/v1/secrets/a", &[JSON, stale], r#"{"value": "canary-4711"}"#, 412),
        ("PUT", "/v1/secrets/a", &[JSON, ("if-match", "canary-4711")], r#"{"value": "x"}"#, 400),
        ("POST", "/v1/secrets/a/rotate", &[], "", 400),
    ] {
        let response = caller.send(method, path, headers, body).await;
        assert_eq!(response.status, status, "{method} {path} {body}: {response:?}");
        let error = error_message(&response);
        assert!(!error.contains(canary), "{error}");
    }
}

#[tokio::test]
async fn accepts_charset_and_honors_if_match() {
    let vault = Vault::start(&[]);
    let mut caller = Caller::connect(&vault).await;
    let with_charset = ("content-type", "Application/JSON; charset=utf-8");
    let created = caller.send("POST", "/v1/secrets", &[with_charset], CREATE).await;
    assert_eq!((created.status, etag_version(&created)), (201, "1"));
    let change = r#"{"value": "two"}"#;
    let changed = caller.send("PUT", "/v1/secrets/a", &[JSON, ("if-match", "\"1\"")], change).await;
    assert_eq!((changed.status, etag_version(&changed)), (200, "2"));
    let late = caller.send("PUT", "/v1/secrets/a", &[JSON, ("if-match", "\"1\"")], change).await;
    assert_eq!(late.status, 412);
    let read = caller.send("GET", "/v1/secrets/a", &[], "").await;
    assert_eq!(etag_version(&read), "2");
    let current = read.header("etag").unwrap().to_owned();
    let tagged = caller.send("PUT", "/v1/secrets/a", &[JSON, ("if-match", &current)], change).await;
    assert_eq!((tagged.status, etag_version(&tagged)), (200, "3"));
}

/// Returns the version number in a secret's `ETag`.
fn etag_version(response: &RawResponse) -> &str {
    response.header("etag").and_then(|tag| tag.strip_prefix('"')?.split_once('-')).unwrap().0
}

/// Both secrets are at version 1, so the version number alone cannot detect the conflict.
#[tokio::test]
async fn etag_detects_recreated_secret() {
    let vault = Vault::start(&[]);
    let mut caller = Caller::connect(&vault).await;
    let first = caller.send("POST", "/v1/secrets", &[JSON], CREATE).await;
    let first = first.header("etag").unwrap().to_owned();
    assert_eq!(caller.send("DELETE", "/v1/secrets/a", &[], "").await.status, 204);
    assert_eq!(caller.send("POST", "/v1/secrets", &[JSON], CREATE).await.status, 201);
    let change = r#"{"value": "two"}"#;
    let stale = caller.send("PUT", "/v1/secrets/a", &[JSON, ("if-match", &first)], change).await;
    assert_eq!(stale.status, 412);
    assert!(error_message(&stale).contains("deleted"), "{stale:?}");
    let read = caller.send("GET", "/v1/secrets/a", &[], "").await;
    let either = format!("{first}, {}", read.header("etag").unwrap());
    for tags in [either.as_str(), "\"2\"", "*", "\"9\", \"4\""] {
        let changed = caller.send("PUT", "/v1/secrets/a", &[JSON, ("if-match", tags)], change).await;
        assert_eq!(changed.status, 200, "{tags}");
    }
}

#[tokio::test]
async fn responses_have_unique_request_id_and_no_store() {
    let vault = Vault::start(&[("VAULT_ALLOWED_IPS", "")]);
    let mut caller = Caller::connect(&vault).await;
    let mut ids = HashSet::new();
    for (method, path, body, status) in [
        ("POST", "/v1/secrets", CREATE, 201),
        ("GET", "/v1/secrets", "", 200),
        ("GET", "/v1/secrets/a", "", 403),
        ("GET", "/v1/nowhere", "", 404),
        ("PATCH", "/v1/secrets", "", 405),
        ("POST", "/v1/secrets", "{", 400),
        ("DELETE", "/v1/secrets/a", "", 204),
        ("GET", "/healthz", "", 200),
        ("GET", "/readyz", "", 200),
        ("GET", "/metrics", "", 200),
    ] {
        // A client-supplied request ID is ignored, because it could impersonate another request.
        let headers = [JSON, ("x-request-id", "mine")];
        let response = caller.send(method, path, &headers, body).await;
        assert_eq!(response.status, status, "{method} {path}: {response:?}");
        assert_eq!(response.header("cache-control"), Some("no-store"), "{method} {path}");
        assert_eq!(response.header("www-authenticate"), None, "{method} {path}");
        assert!(ids.insert(response.request_id().to_owned()), "{response:?}");
        if !path.ends_with('z') {
            assert_eq!(find_record(&vault, response.request_id())["status"], status, "{method} {path}");
        }
        if path == "/metrics" {
            let open_metrics = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            assert_eq!(response.header("content-type"), Some(open_metrics));
        }
    }
    let anonymous = caller.connection.exchange("GET", "/v1/roles", &[], "").await;
    assert_eq!((anonymous.status, anonymous.header("www-authenticate")), (401, Some("Bearer")));
}
