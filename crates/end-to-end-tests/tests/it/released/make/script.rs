//! Fills a vault, and collects the requests that will show whether the data is intact.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::released::exchange::{Exchange, ReplayClient};
use crate::vault::Vault;

pub(super) struct Script<'a> {
    pub(super) vault: &'a Vault,
    /// Token values by name.
    pub(super) tokens: &'a mut BTreeMap<String, String>,
    /// Requests to record once the vault has been archived and reopened.
    pub(super) probes: Vec<Exchange>,
}

impl Script<'_> {
    /// Sends `line`, a method and a path below `/v1/`, which must succeed. Returns the JSON body or null.
    pub(super) async fn send_as(&self, token: &str, line: &str, body: Value) -> Value {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.vault.request(method.parse().unwrap(), &format!("/v1/{path}"));
        let request = if body.is_null() { request } else { request.json(&body) };
        let response = request.bearer_auth(&self.tokens[token]).send().await.unwrap();
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(status.is_success(), "{line}: {status} {text}");
        serde_json::from_str(&text).unwrap_or(Value::Null)
    }

    /// Sends a request as the admin, and returns the `data` of the response.
    pub(super) async fn send(&self, line: &str, body: Value) -> Value {
        self.send_as("admin", line, body).await["data"].take()
    }

    /// Sends a request that issues a token, and keeps the token as `name`.
    pub(super) async fn add_token(&mut self, name: &str, line: &str, body: Value) {
        let issued = self.send_as("admin", line, body).await;
        self.tokens.insert(name.to_owned(), issued["auth"]["client_token"].as_str().unwrap().to_owned());
    }

    pub(super) fn probe_as(&mut self, token: &str, line: &str, body: Value) {
        self.probes.push(request(line, body).with_token(token));
    }

    pub(super) fn probe(&mut self, line: &str, body: Value) {
        self.probe_as("admin", line, body);
    }

    /// See [`Exchange::once`].
    pub(super) fn probe_once(&mut self, token: &str, line: &str, body: Value) {
        self.probes.push(request(line, body).with_token(token).once());
    }
}

fn request(line: &str, body: Value) -> Exchange {
    let (method, path) = line.split_once(' ').unwrap();
    Exchange::new(method.parse().unwrap(), format!("/v1/{path}")).with(body)
}

/// Records the probes in the order of a replay, without the fields that differ each time.
pub(super) async fn record(vault: &ReplayClient, probes: &[Exchange]) -> Vec<Exchange> {
    let mut probes = probes.to_vec();
    probes.sort_by_key(|probe| probe.once);
    let mut recorded = Vec::new();
    for probe in probes {
        let mut exchange = probe.record(vault).await;
        if exchange.response["auth"].is_object() {
            exchange = exchange.keep("", &["auth"]).keep("/auth", &["entity_id", "identity_policies"]);
        } else if exchange.response.get("request_id").is_some() {
            exchange = exchange.keep_data();
        }
        if let Some(Value::Object(data)) = exchange.response.get_mut("data") {
            data.remove("ttl");
        }
        recorded.push(exchange);
    }
    recorded
}
