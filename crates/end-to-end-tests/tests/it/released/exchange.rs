//! Records requests and responses from a release, and replays them against the current build.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use reqwest::{Client, Method, Response};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Default client address.
const READER: &str = "10.0.0.1";
/// Maximum number of concurrent requests.
const CONCURRENCY: usize = 8;
/// Response fields that later requests modify.
const VOLATILE_FIELDS: [&str; 1] = ["last_used_at"];
/// Releases before 0.10.0 answered this read of an environment with its stored map, which now needs a header.
const STORED_MAP: &str = "/v1/secrets/depot/preview/pr-12";

/// A request and its recorded response.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Exchange {
    pub(super) method: String,
    pub(super) path: String,
    /// Name of the token that authenticates the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) token: Option<String>,
    #[serde(default = "reader", skip_serializing_if = "is_reader")]
    pub(super) from: String,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(super) body: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) idempotency_key: Option<String>,
    /// For an endless stream, the number of lines to read. They are recorded as an array.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lines: Option<usize>,
    /// Changes state or depends on such a change: replayed once, in order, after all other requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) once: bool,
    #[serde(default)]
    pub(super) status: u16,
    /// Recorded only on success, because error messages may be reworded.
    #[serde(rename = "answer", default, skip_serializing_if = "Value::is_null")]
    pub(super) response: Value,
}

fn reader() -> String {
    READER.to_owned()
}

fn is_reader(from: &str) -> bool {
    from == READER
}

impl Exchange {
    pub(super) fn new(method: Method, path: impl Into<String>) -> Exchange {
        let (method, path) = (method.to_string(), path.into());
        Exchange {
            method,
            path,
            token: None,
            from: reader(),
            body: Value::Null,
            idempotency_key: None,
            lines: None,
            once: false,
            status: 0,
            response: Value::Null,
        }
    }

    pub(super) fn get(path: impl Into<String>) -> Exchange {
        Exchange::new(Method::GET, path)
    }

    pub(super) fn post(path: impl Into<String>, body: Value) -> Exchange {
        Exchange::new(Method::POST, path).with(body)
    }

    pub(super) fn once(self) -> Exchange {
        Exchange { once: true, ..self }
    }

    /// Keeps only `fields` of the response object at the JSON `pointer`. A replay ignores the others.
    pub(super) fn keep(mut self, pointer: &str, fields: &[&str]) -> Exchange {
        if let Some(Value::Object(object)) = self.response.pointer_mut(pointer) {
            object.retain(|field, _| fields.contains(&field.as_str()));
        }
        self
    }

    /// Drops the envelope of a Vault API response, which contains the request ID.
    pub(super) fn keep_data(self) -> Exchange {
        self.keep("", &["data"])
    }

    pub(super) fn with_token(self, name: &str) -> Exchange {
        Exchange { token: Some(name.to_owned()), ..self }
    }

    pub(super) fn from(self, address: &str) -> Exchange {
        Exchange { from: address.to_owned(), ..self }
    }

    pub(super) fn with(self, body: Value) -> Exchange {
        Exchange { body, ..self }
    }

    /// Sends the request and records the response.
    pub(super) async fn record(mut self, vault: &ReplayClient) -> Exchange {
        let method = Method::from_bytes(self.method.as_bytes()).unwrap();
        let mut request = vault.http.request(method, format!("{}{}", vault.url, self.path));
        request = request.header("x-forwarded-for", &self.from);
        if let Some(name) = &self.token {
            request = request.bearer_auth(&vault.tokens[name]);
        }
        if self.path == STORED_MAP {
            request = request.header("x-vault-layers", "stored");
        }
        if let Some(key) = &self.idempotency_key {
            request = request.header("idempotency-key", key);
        }
        if !self.body.is_null() {
            request = request.json(&self.body);
        }
        let response = request.send().await.unwrap();
        self.status = response.status().as_u16();
        self.response = match (self.status, self.lines) {
            (200, Some(count)) => first_lines(response, count).await,
            (200..300, _) => serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or(Value::Null),
            _ => Value::Null,
        };
        self
    }

    /// Replays the request and describes the first incompatibility, if any.
    async fn replay(&self, vault: &ReplayClient) -> Option<String> {
        let now = self.clone().record(vault).await;
        let token_name = self.token.as_deref().unwrap_or("nobody");
        let request = format!("{} {} with the token of {token_name}", self.method, self.path);
        if now.status != self.status {
            return Some(format!("{request}: status changed from {} to {}", self.status, now.status));
        }
        find_difference(&without_expired(&self.response), &without_expired(&now.response), "")
            .map(|label| format!("{request}: {label}"))
    }
}

async fn first_lines(mut response: Response, count: usize) -> Value {
    let mut bytes = Vec::new();
    while bytes.split(|byte| *byte == b'\n').count() <= count {
        bytes.extend_from_slice(&response.chunk().await.unwrap().expect("the stream ended"));
    }
    serde_json::Deserializer::from_slice(&bytes)
        .into_iter::<Value>()
        .take(count)
        .map(Result::unwrap)
        .collect()
}

/// A client that acts as a trusted proxy and holds all of the fixture's tokens.
pub(super) struct ReplayClient {
    pub(super) http: Client,
    pub(super) url: String,
    pub(super) tokens: BTreeMap<String, String>,
}

impl ReplayClient {
    /// Replays the read-only requests and returns the differences.
    pub(super) async fn repeat(&self, exchanges: &[Exchange]) -> Vec<String> {
        let reads = exchanges.iter().filter(|exchange| !exchange.once);
        let replays = stream::iter(reads).map(|exchange| exchange.replay(self)).buffered(CONCURRENCY);
        replays.filter_map(async |find_difference| find_difference).collect().await
    }

    /// Replays the requests marked [`Exchange::once`] and returns the differences.
    pub(super) async fn replay_changes(&self, exchanges: &[Exchange]) -> Vec<String> {
        let changes = exchanges.iter().filter(|exchange| exchange.once);
        stream::iter(changes).filter_map(|exchange| exchange.replay(self)).collect().await
    }
}

/// Filters out tokens that are no longer valid, since the server stops listing them after a month.
fn without_expired(response: &Value) -> Value {
    let lasts =
        |item: &&Value| item.get("revoked_at").is_none_or(|at| at.is_null() && item["name"] != "expired");
    match response {
        Value::Array(items) => items.iter().filter(lasts).cloned().collect(),
        response => response.clone(),
    }
}

/// Describes the first field of `before` that is missing or different in `now`. Clients ignore added fields.
fn find_difference(before: &Value, now: &Value, at: &str) -> Option<String> {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            let mut kept = before.iter().filter(|(field, _)| !VOLATILE_FIELDS.contains(&field.as_str()));
            kept.find_map(|(field, value)| {
                let at = format!("{at}.{field}");
                let Some(now) = now.get(field) else { return Some(format!("{at} was removed")) };
                find_difference(value, now, &at)
            })
        }
        (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
            let mut items = before.iter().zip(now).enumerate();
            items.find_map(|(index, (before, now))| find_difference(before, now, &format!("{at}[{index}]")))
        }
        _ if before == now => None,
        _ => Some(format!("{at} was {before}, is {now}")),
    }
}

#[test]
fn response_may_only_gain_fields() {
    let before = serde_json::json!([{"a": 1, "b": {"c": null}, "last_used_at": null}]);
    let extra = serde_json::json!([{"a": 1, "b": {"c": null, "d": 2}, "last_used_at": "now", "e": 3}]);
    assert_eq!(find_difference(&before, &extra, ""), None);
    for (less, expected) in [
        (serde_json::json!([{"a": 1, "b": {}}]), "[0].b.c was removed"),
        (serde_json::json!([{"a": "1", "b": {"c": null}}]), "[0].a was 1, is \"1\""),
    ] {
        assert_eq!(find_difference(&before, &less, "").as_deref(), Some(expected));
    }
    assert!(find_difference(&before, &serde_json::json!([]), "").is_some());
}

#[test]
fn ignores_revoked_tokens_in_lists() {
    let without_expired = |name: &str, revoked_at: Value| {
        without_expired(&serde_json::json!([{"name": name, "revoked_at": revoked_at}]))
            .as_array()
            .map(Vec::len)
    };
    assert_eq!(without_expired("reader", Value::Null), Some(1));
    assert_eq!(without_expired("expired", Value::Null), Some(0));
    assert_eq!(without_expired("revoked", "2026-12-18T04:45:44.125Z".into()), Some(0));
}
