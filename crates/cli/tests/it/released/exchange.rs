//! Requests that a release answered, and what it answered: asked again of today's build, they have the same answers.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use reqwest::{Client, Method};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Where requests come from, unless they say otherwise.
const READER: &str = "10.0.0.1";
/// Requests under way at once.
const AT_ONCE: usize = 8;
/// What later requests change in answers.
const CHANGING: [&str; 1] = ["last_used_at"];

/// One request and its answer.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Exchange {
    pub(super) method: String,
    pub(super) path: String,
    /// The name of the token that it is made with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) token: Option<String>,
    #[serde(default = "reader", skip_serializing_if = "is_reader")]
    pub(super) from: String,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(super) body: Value,
    /// Changes state or depends on such a change: replayed once, in order, after all other requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) once: bool,
    #[serde(default)]
    pub(super) status: u16,
    /// Of a success: a refusal's words may become clearer.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(super) answer: Value,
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
            once: false,
            status: 0,
            answer: Value::Null,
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
        if let Some(Value::Object(object)) = self.answer.pointer_mut(pointer) {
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

    /// Asks, and notes what is answered now.
    pub(super) async fn asked(mut self, vault: &Door) -> Exchange {
        let method = Method::from_bytes(self.method.as_bytes()).unwrap();
        let mut request = vault.http.request(method, format!("{}{}", vault.url, self.path));
        request = request.header("x-forwarded-for", &self.from);
        if let Some(name) = &self.token {
            request = request.bearer_auth(&vault.tokens[name]);
        }
        if !self.body.is_null() {
            request = request.json(&self.body);
        }
        let answer = request.send().await.unwrap();
        self.status = answer.status().as_u16();
        self.answer = match self.status {
            200..300 => serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap_or(Value::Null),
            _ => Value::Null,
        };
        self
    }

    /// Asks again; what is missing in the answer, if anything is.
    async fn repeated(&self, vault: &Door) -> Option<String> {
        let now = self.clone().asked(vault).await;
        let of_whom = self.token.as_deref().unwrap_or("nobody");
        let request = format!("{} {} with the token of {of_whom}", self.method, self.path);
        if now.status != self.status {
            return Some(format!("{request}: was answered with {}, is with {}", self.status, now.status));
        }
        lost(&lasting(&self.answer), &lasting(&now.answer), "").map(|what| format!("{request}: {what}"))
    }
}

/// A way to a vault: behind a proxy that it trusts, with every token that there is.
pub(super) struct Door {
    pub(super) http: Client,
    pub(super) url: String,
    pub(super) tokens: BTreeMap<String, String>,
}

impl Door {
    /// Replays the read-only requests and returns the differences.
    pub(super) async fn repeat(&self, exchanges: &[Exchange]) -> Vec<String> {
        let reads = exchanges.iter().filter(|exchange| !exchange.once);
        let asked = stream::iter(reads).map(|exchange| exchange.repeated(self)).buffered(AT_ONCE);
        asked.filter_map(async |lost| lost).collect().await
    }

    /// Replays the requests marked [`Exchange::once`] and returns the differences.
    pub(super) async fn repeat_changes(&self, exchanges: &[Exchange]) -> Vec<String> {
        let changes = exchanges.iter().filter(|exchange| exchange.once);
        stream::iter(changes).filter_map(|exchange| exchange.repeated(self)).collect().await
    }
}

/// Without the tokens that count no longer: a month after their end they leave the list.
fn lasting(answer: &Value) -> Value {
    let lasts =
        |item: &&Value| item.get("revoked_at").is_none_or(|at| at.is_null() && item["name"] != "expired");
    match answer {
        Value::Array(items) => items.iter().filter(lasts).cloned().collect(),
        answer => answer.clone(),
    }
}

/// What `before` has and `now` lacks or has otherwise. More members are fine: whoever reads an answer passes over what is
/// new to it.
fn lost(before: &Value, now: &Value, at: &str) -> Option<String> {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            let mut kept = before.iter().filter(|(member, _)| !CHANGING.contains(&member.as_str()));
            kept.find_map(|(member, value)| {
                let at = format!("{at}.{member}");
                let Some(now) = now.get(member) else { return Some(format!("{at} is gone")) };
                lost(value, now, &at)
            })
        }
        (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
            let mut items = before.iter().zip(now).enumerate();
            items.find_map(|(index, (before, now))| lost(before, now, &format!("{at}[{index}]")))
        }
        _ if before == now => None,
        _ => Some(format!("{at} was {before}, is {now}")),
    }
}

#[test]
fn an_answer_may_say_more_and_not_less() {
    let before = serde_json::json!([{"a": 1, "b": {"c": null}, "last_used_at": null}]);
    let more = serde_json::json!([{"a": 1, "b": {"c": null, "d": 2}, "last_used_at": "now", "e": 3}]);
    assert_eq!(lost(&before, &more, ""), None);
    for (less, what) in [
        (serde_json::json!([{"a": 1, "b": {}}]), "[0].b.c is gone"),
        (serde_json::json!([{"a": "1", "b": {"c": null}}]), "[0].a was 1, is \"1\""),
    ] {
        assert_eq!(lost(&before, &less, "").as_deref(), Some(what));
    }
    assert!(lost(&before, &serde_json::json!([]), "").is_some());
}

#[test]
fn a_token_that_counts_no_longer_may_leave_the_list() {
    let lasting = |name: &str, revoked_at: Value| {
        lasting(&serde_json::json!([{"name": name, "revoked_at": revoked_at}])).as_array().map(Vec::len)
    };
    assert_eq!(lasting("reader", Value::Null), Some(1));
    assert_eq!(lasting("expired", Value::Null), Some(0));
    assert_eq!(lasting("revoked", "2026-12-18T04:45:44.125Z".into()), Some(0));
}
