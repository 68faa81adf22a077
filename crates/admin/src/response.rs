//! A response of the Vault-compatible API. It may contain secrets, so it is wiped on drop.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

/// The members of an envelope that carry results.
const PAYLOADS: [&str; 3] = ["data", "auth", "wrap_info"];
/// The members of an envelope that describe a lease.
const LEASE: [&str; 3] = ["lease_id", "lease_duration", "renewable"];
/// Objects below this depth are not expanded.
const DEPTH_MAX: usize = 4;

type Object<'a> = BTreeMap<String, &'a RawValue>;

pub struct Response {
    json: Zeroizing<Vec<u8>>,
    warnings: Vec<String>,
}

/// A value in a response. The name of a nested value has dots, as in `metadata.version`.
pub struct ResponseField<'a> {
    pub name: String,
    /// Whether the value is an object whose members are listed as fields too.
    pub is_expanded: bool,
    json: &'a str,
}

impl Response {
    /// Returns `None` unless the body is empty or a JSON object.
    pub(crate) fn parse(json: Zeroizing<Vec<u8>>) -> Option<Response> {
        #[derive(Deserialize)]
        struct Warnings {
            warnings: Option<Vec<String>>,
        }
        let warnings =
            if json.is_empty() { None } else { serde_json::from_slice::<Warnings>(&json).ok()?.warnings };
        Some(Response { json, warnings: warnings.unwrap_or_default() })
    }

    /// The body as the server sent it, which is empty for status 204.
    #[must_use]
    pub fn json(&self) -> &[u8] {
        &self.json
    }

    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    pub(crate) fn data<T: DeserializeOwned>(&self) -> serde_json::Result<Option<T>> {
        #[derive(Deserialize)]
        struct Envelope<T> {
            data: Option<T>,
        }
        if self.json.is_empty() {
            return Ok(None);
        }
        serde_json::from_slice::<Envelope<T>>(&self.json).map(|envelope| envelope.data)
    }

    /// Lists the results. Status routes such as `sys/health` have no envelope, so their whole body is listed.
    #[must_use]
    pub fn fields(&self) -> Vec<ResponseField<'_>> {
        let body = serde_json::from_slice::<Object<'_>>(&self.json).unwrap_or_default();
        let mut fields = Vec::new();
        if body.contains_key("request_id") {
            if self.lease().is_some() {
                let lease = LEASE.iter().filter_map(|name| Some(((*name).to_owned(), *body.get(*name)?)));
                expand(lease.collect(), "", 1, &mut fields);
            }
            for payload in PAYLOADS.iter().filter_map(|name| body.get(*name)) {
                expand(object(payload.get()), "", 1, &mut fields);
            }
        } else {
            expand(body, "", 1, &mut fields);
        }
        fields
    }

    /// Finds a field. The keys of a KV version 2 secret need no `data.`, and `token` is a login's `client_token`.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<ResponseField<'_>> {
        let mut fields = self.fields();
        let names = [name, &format!("data.{name}"), if name == "token" { "client_token" } else { name }];
        let at = names.iter().find_map(|name| fields.iter().position(|field| field.name == *name))?;
        Some(fields.swap_remove(at))
    }
}

impl ResponseField<'_> {
    /// Returns the contents of a string, or the JSON of any other value.
    #[must_use]
    pub fn text(&self) -> Zeroizing<String> {
        let string = if self.json.starts_with('"') { serde_json::from_str(self.json).ok() } else { None };
        Zeroizing::new(string.unwrap_or_else(|| self.json.to_owned()))
    }
}

/// Returns no members for other types.
fn object(json: &str) -> Object<'_> {
    if json.starts_with('{') { serde_json::from_str(json).unwrap_or_default() } else { Object::new() }
}

fn expand<'a>(members: Object<'a>, prefix: &str, depth: usize, fields: &mut Vec<ResponseField<'a>>) {
    for (name, value) in members {
        let inner = if depth < DEPTH_MAX { object(value.get()) } else { Object::new() };
        let name = format!("{prefix}{name}");
        let prefix = format!("{name}.");
        fields.push(ResponseField { name, is_expanded: !inner.is_empty(), json: value.get() });
        expand(inner, &prefix, depth + 1, fields);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(json: &str, name: &str) -> Option<String> {
        let response = Response::parse(Zeroizing::new(json.into())).unwrap();
        response.field(name).map(|field| field.text().to_string())
    }

    #[test]
    fn finds_fields_and_preserves_numbers() {
        let kv = r#"{"request_id":"r","data":{"data":{"a":"x\ny","n":1.10},"metadata":{"version":2}},"auth":null}"#;
        for (name, text) in
            [("a", "x\ny"), ("data.n", "1.10"), ("metadata.version", "2"), ("metadata", r#"{"version":2}"#)]
        {
            assert_eq!(field(kv, name).as_deref(), Some(text));
        }
        assert_eq!(field(kv, "request_id"), None);
        let login = r#"{"request_id":"r","data":null,"auth":{"client_token":"t"}}"#;
        assert_eq!(field(login, "token").as_deref(), Some("t"));
        assert_eq!(field(r#"{"sealed":false}"#, "sealed").as_deref(), Some("false"));
        assert_eq!(field("", "a"), None);
    }
}
