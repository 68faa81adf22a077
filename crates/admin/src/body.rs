//! Builds JSON request bodies. Values may be secret, so they are kept in preallocated buffers that are wiped on drop.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::error::invalid;
use crate::{Fields, Result};

/// JSON needs at most this many bytes to escape one.
const ESCAPE_BYTES_MAX: usize = 6;

type Json = Zeroizing<Vec<u8>>;

/// A JSON object.
#[derive(Default)]
pub struct Body(BTreeMap<String, Member>);

enum Member {
    Value(Json),
    /// The values of a name that was added several times.
    List(Vec<Json>),
    /// Single keys of an object. An edit keeps the object's other keys.
    Keys(Body),
}

impl Body {
    /// Parses a JSON object. Numbers keep their precision.
    pub fn parse(json: &str) -> Result<Body> {
        let members: BTreeMap<String, &RawValue> =
            serde_json::from_str(json).map_err(|error| malformed("a JSON object", json, &error))?;
        let member = |value: &RawValue| Member::Value(Zeroizing::new(value.get().into()));
        Ok(Body(members.into_iter().map(|(name, value)| (name, member(value))).collect()))
    }

    /// Adds a string. Adding a name again makes it a list.
    pub fn add_text(&mut self, name: &str, text: &str) -> Result<()> {
        self.add(name, quoted(text))
    }

    /// Like [`Body::add_text`], for any JSON value.
    pub fn add_json(&mut self, name: &str, json: &str) -> Result<()> {
        let value: &RawValue = serde_json::from_str(json).map_err(|error| malformed("JSON", json, &error))?;
        self.add(name, Zeroizing::new(value.get().into()))
    }

    fn add(&mut self, name: &str, json: Json) -> Result<()> {
        let member = match self.0.remove(name) {
            None => Member::Value(json),
            Some(Member::Value(first)) => Member::List(vec![first, json]),
            Some(Member::List(values)) => Member::List(values.into_iter().chain([json]).collect()),
            Some(Member::Keys(_)) => return Err(mixed(name)),
        };
        self.0.insert(name.to_owned(), member);
        Ok(())
    }

    /// Returns the nested object `name`, to add single keys to it.
    pub fn keys_of(&mut self, name: &str) -> Result<&mut Body> {
        match self.0.entry(name.to_owned()).or_insert_with(|| Member::Keys(Body::default())) {
            Member::Keys(keys) => Ok(keys),
            _ => Err(mixed(name)),
        }
    }

    /// Adds the members of `other`, none of which may be present.
    pub fn merge(&mut self, other: Body) -> Result<()> {
        for (name, member) in other.0 {
            if self.contains(&name) {
                return Err(invalid(format!("{name} is given twice")));
            }
            self.0.insert(name, member);
        }
        Ok(())
    }

    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sets a value that is not secret.
    pub(crate) fn with(self, name: &str, value: impl Into<Value>) -> Body {
        self.with_json(name, Zeroizing::new(value.into().to_string().into_bytes()))
    }

    pub(crate) fn with_optional(self, name: &str, value: Option<impl Into<Value>>) -> Body {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub(crate) fn with_secret(self, name: &str, text: &str) -> Body {
        self.with_json(name, quoted(text))
    }

    pub(crate) fn with_object(self, name: &str, object: &Body) -> Body {
        self.with_json(name, object.to_bytes())
    }

    fn with_json(mut self, name: &str, json: Json) -> Body {
        self.0.insert(name.to_owned(), Member::Value(json));
        self
    }

    /// Adds the members of `defaults` that are absent.
    pub(crate) fn with_defaults(self, defaults: &Fields) -> Body {
        defaults.iter().fold(self, |body, (name, value)| match body.contains(name) {
            true => body,
            false => body.with(name, value.clone()),
        })
    }

    pub(crate) fn has_single_keys(&self) -> bool {
        self.0.values().any(|member| matches!(member, Member::Keys(_)))
    }

    /// Completes each object that has single keys with its `current` ones. A key set to `null` is removed.
    pub(crate) fn keep_other_keys(&mut self, current: &Fields) {
        for (name, member) in &mut self.0 {
            let Member::Keys(keys) = member else { continue };
            if let Some(Value::Object(current)) = current.get(name) {
                *keys = std::mem::take(keys).with_defaults(current);
            }
            keys.0.retain(|_, key| !matches!(key, Member::Value(json) if json.as_slice() == b"null"));
        }
    }

    /// Serializes the object.
    #[must_use]
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let members = self.0.iter().map(|(name, member)| {
            let value = match member {
                Member::Value(json) => json.clone(),
                Member::List(values) => joined("[", values, ",", "]"),
                Member::Keys(keys) => keys.to_bytes(),
            };
            joined("", &[quoted(name), value], ":", "")
        });
        joined("{", &members.collect::<Vec<_>>(), ",", "}")
    }
}

fn quoted(text: &str) -> Json {
    let mut json = Zeroizing::new(Vec::with_capacity(text.len() * ESCAPE_BYTES_MAX + 2));
    // Writing a string to a `Vec` cannot fail.
    let _ = serde_json::to_writer(&mut *json, text);
    json
}

fn joined(open: &str, parts: &[Json], separator: &str, close: &str) -> Json {
    let bytes: usize = parts.iter().map(|part| part.len() + separator.len()).sum();
    let mut json = Zeroizing::new(Vec::with_capacity(open.len() + bytes + close.len()));
    json.extend_from_slice(open.as_bytes());
    for (at, part) in parts.iter().enumerate() {
        json.extend_from_slice(if at == 0 { b"" } else { separator.as_bytes() });
        json.extend_from_slice(part);
    }
    json.extend_from_slice(close.as_bytes());
    json
}

/// Omits the parser's message, which can quote the input.
fn malformed(expected: &str, json: &str, error: &serde_json::Error) -> crate::AdminError {
    let fault = hyperion_vault_core::syntax::JsonFault::find(json.as_bytes(), error);
    invalid(format!("expected {expected}{}", fault.map(|fault| format!(": {fault}")).unwrap_or_default()))
}

fn mixed(name: &str) -> crate::AdminError {
    invalid(format!("{name} is given both as a whole and by key"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn text(body: &Body) -> String {
        String::from_utf8(body.to_bytes().to_vec()).unwrap()
    }

    #[test]
    fn serializes_lists_keys_and_exact_numbers() {
        let mut body = Body::parse(r#"{"n": 1.10}"#).unwrap();
        for value in ["a", "\"b\n", "c"] {
            body.add_text("l", value).unwrap();
        }
        body.keys_of("o").unwrap().add_json("k", " true ").unwrap();
        assert_eq!(text(&body), r#"{"l":["a","\"b\n","c"],"n":1.10,"o":{"k":true}}"#);
        assert!(body.keys_of("n").is_err() && body.add_text("o", "x").is_err());
    }

    #[test]
    fn keeps_keys_that_are_not_named() {
        let mut body = Body::default();
        let claims = body.keys_of("claims").unwrap();
        claims.add_text("ref", "new").unwrap();
        claims.add_json("env", "null").unwrap();
        let current = json!({"claims": {"ref": "old", "env": "x", "repository": ["r"]}, "ttl": 1});
        body.keep_other_keys(current.as_object().unwrap());
        assert_eq!(text(&body), r#"{"claims":{"ref":"new","repository":["r"]}}"#);
    }

    #[test]
    fn errors_never_quote_input() {
        for json in [r#""CANARY""#, r#"{"a": CANARY}"#, r#"["CANARY"]"#] {
            let message = Body::parse(json).map(drop).unwrap_err().to_string();
            assert!(message.contains("a JSON object") && !message.contains("CANARY"), "{message}");
        }
    }
}
