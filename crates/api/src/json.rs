//! Strict JSON parsing that rejects unknown fields, duplicate keys and wrong types. Errors never echo the input, which
//! may be secret.

use std::collections::BTreeMap;

use hyperion_vault_core::syntax::JsonFault;
use serde::de::{DeserializeOwned, Deserializer, Error as _, Visitor};
use serde::{Deserialize, forward_to_deserialize_any};
use serde_json::value::RawValue;

/// A request body that does not match the endpoint's schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid request body: {reason} at line {line} column {column}")]
pub struct InvalidBody {
    reason: String,
    line: usize,
    column: usize,
}

/// Parses a complete request body.
///
/// # Errors
/// Returns [`InvalidBody`] with the position and the expected input. Nesting is limited to 128 levels.
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, InvalidBody> {
    serde_json::from_slice(body).map(|Object(value)| value).map_err(|error| {
        match JsonFault::find(body, &error) {
            Some(JsonFault { line, column, cause }) => {
                InvalidBody { reason: format!("malformed JSON: {cause}"), line, column }
            }
            None => InvalidBody {
                reason: describe(&error, &|| field_at(body, &error, declared_fields::<T>())),
                line: error.line(),
                column: error.column(),
            },
        }
    })
}

/// Accepts only a JSON object. By default, `serde` also deserializes structs from arrays.
#[derive(Debug, Clone)]
pub struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Object<T>, D::Error> {
        T::deserialize(ObjectOnly(deserializer)).map(Object)
    }
}

/// Forwards every deserialization method to `deserialize_map`.
struct ObjectOnly<D>(D);

impl<'de, D: Deserializer<'de>> Deserializer<'de> for ObjectOnly<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_map(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

/// Records the field names that a struct asks for, and then fails.
struct FieldProbe<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for FieldProbe<'_> {
    type Error = serde::de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(Self::Error::custom("no input"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = fields;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

fn declared_fields<T: DeserializeOwned>() -> &'static [&'static str] {
    let mut fields: &'static [&'static str] = &[];
    let _ = T::deserialize(FieldProbe(&mut fields));
    fields
}

/// Returns the top-level field whose value contains the error, if it is one of `declared`.
fn field_at(body: &[u8], error: &serde_json::Error, declared: &[&'static str]) -> Option<&'static str> {
    let line = body.split(|byte| *byte == b'\n').nth(error.line().checked_sub(1)?)?;
    let position = line.as_ptr().addr() + error.column();
    let values: BTreeMap<&str, &RawValue> = serde_json::from_slice(body).ok()?;
    declared.iter().copied().find(|field| {
        values.get(field).is_some_and(|value| {
            // The value is a slice of the body. An error may be reported at the delimiter after it.
            let start = value.get().as_ptr().addr();
            (start..=start + value.get().len() + 1).contains(&position)
        })
    })
}

/// Describes an error using only names declared by our own types.
///
/// `serde` messages put the input before `, expected `, so only the text after it is safe. Names of missing and
/// duplicate fields come from the type.
fn describe(error: &serde_json::Error, locate: &dyn Fn() -> Option<&'static str>) -> String {
    if !error.is_data() {
        return "malformed JSON".to_owned();
    }
    let text = error.to_string();
    for declared in ["missing field `", "duplicate field `"] {
        if let Some(rest) = text.strip_prefix(declared)
            && let Some((field, _)) = rest.split_once('`')
        {
            return format!("{declared}{field}`");
        }
    }
    let reason = if text.starts_with("unknown field") {
        "unknown field".to_owned()
    } else {
        locate().map_or_else(|| "mistyped value".to_owned(), |field| format!("mistyped value in `{field}`"))
    };
    match text.rsplit_once(", expected ") {
        Some((_, expected)) => format!("{reason}, expected {}", in_json_terms(without_position(expected))),
        None => reason,
    }
}

fn in_json_terms(expected: &str) -> &str {
    match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" | "u64" | "usize" => "a whole number that is not negative",
        "a boolean" => "true or false",
        "a sequence" => "an array",
        _ if expected == "a map" || expected.starts_with("struct ") => "an object",
        _ => expected,
    }
}

fn without_position(text: &str) -> &str {
    text.rsplit_once(" at line ").map_or(text, |(before, _)| before)
}

#[cfg(test)]
#[path = "json_property_tests.rs"]
mod property_tests;

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::roles::{CreateRoleRequest, SetPermissionsRequest};
    use crate::secrets::{CreateSecretRequest, VerifyRequest};
    use crate::tokens::IssueTokenRequest;

    fn parse_error<T: DeserializeOwned>(body: &str) -> String {
        match parse::<T>(body.as_bytes()) {
            Ok(_) => panic_on(body),
            Err(error) => error.to_string(),
        }
    }

    #[allow(clippy::panic)]
    fn panic_on(body: &str) -> ! {
        panic!("accepted {body}")
    }

    #[test]
    fn error_names_field_and_position() {
        assert_eq!(
            parse_error::<VerifyRequest>("{}"),
            "invalid request body: missing field `value` at line 1 column 2"
        );
        assert_eq!(
            parse_error::<VerifyRequest>(r#"{"value":"a","value":"b"}"#),
            "invalid request body: duplicate field `value` at line 1 column 20"
        );
        assert!(
            parse_error::<IssueTokenRequest>(r#"{"name":"n","role":"r","expires_in_secs":"x"}"#)
                .contains("a whole number")
        );
    }

    #[test]
    fn type_error_names_only_declared_fields() {
        for (body, field) in [
            (r#"{"name":7,"role":"r"}"#, "name"),
            (r#"{"name":"n","role":["r"]}"#, "role"),
            ("{\"name\": \"äöü\",\n \"expires_in_secs\": \"x\"\n}", "expires_in_secs"),
        ] {
            let message = parse_error::<IssueTokenRequest>(body);
            assert!(message.contains(&format!("mistyped value in `{field}`, expected")), "{message}");
        }
        assert!(!parse_error::<BTreeMap<String, u8>>(r#"{"CANARY":"x"}"#).contains("CANARY"));
    }

    #[test]
    fn syntax_errors_say_what_to_fix() {
        for (body, advice) in [
            (r#"{"value":"CANARY",}"#, "remove the comma"),
            ("{'value':'CANARY'}", "use double quotes at line 1 column 2"),
            (r#"{"value":“CANARY”}"#, "curly quotes"),
            (r#"{"value":"C:\CANARY"}"#, "for each backslash"),
            ("{\"value\":\"CANARY\n\"}", "line break"),
            (r#"{"value":"CANARY""#, "ends too early"),
        ] {
            let message = parse_error::<VerifyRequest>(body);
            assert!(message.contains(advice) && !message.contains("CANARY"), "{message}");
        }
    }

    #[test]
    fn error_never_echoes_input() {
        let canary = "CANARY, expected CANARY `CANARY`";
        for body in [
            format!(r#"{{"{canary}":1}}"#),
            format!(r#"{{"name":"n","kind":"{canary}"}}"#),
            format!(r#"{{"name":"n","kind":"manual","rotation_interval_secs":"{canary}"}}"#),
            format!(r#"{{"name":"n","kind":"manual","value":{{"{canary}":1}}}}"#),
            format!(r#"{{"name":["{canary}"]}}"#),
            format!(r#""{canary}""#),
            format!(r#"{{"name":"{canary}"#),
            format!(r#"{{"missing field `{canary}`":1}}"#),
        ] {
            let message = parse_error::<CreateSecretRequest>(&body);
            assert!(!message.contains("CANARY"), "{message}");
        }
    }

    /// Regression test: arrays were accepted as structs, and objects as enum values.
    #[test]
    fn rejects_alternative_representations() {
        for body in [r#"["CANARY"]"#, r#""CANARY""#, "7", "null", "[]", ""] {
            parse_error::<VerifyRequest>(body);
        }
        parse_error::<SetPermissionsRequest>(r#"{"permissions":[["read","*"]]}"#);
        parse_error::<CreateRoleRequest>(r#"{"name":"r","permissions":[["read","*"]]}"#);
        for kind in [r#"{"manual":null}"#, "0", "null", r#"["manual"]"#, r#""Manual""#] {
            let message =
                parse_error::<CreateSecretRequest>(&format!(r#"{{"name":"n","kind":{kind},"value":"v"}}"#));
            assert!(message.contains("manual or automatic"), "{message}");
        }
    }

    #[test]
    fn rejects_deep_nesting_bad_numbers_and_invalid_utf8() {
        let deep = "[".repeat(100_000);
        assert!(parse_error::<VerifyRequest>(&deep).contains("mistyped value"));
        let deep = format!(r#"{{"value":{deep}"#);
        parse_error::<VerifyRequest>(&deep);
        parse_error::<CreateSecretRequest>(&format!(
            r#"{{"name":"n","kind":"manual","grace_period_secs":1{}}}"#,
            "0".repeat(400)
        ));
        parse_error::<CreateSecretRequest>(r#"{"name":"n","kind":"manual","grace_period_secs":-1}"#);
        parse_error::<CreateSecretRequest>(r#"{"name":"n","kind":"manual","grace_period_secs":1.5}"#);
        assert!(parse::<VerifyRequest>(b"{\"value\":\"\xff\"}").is_err());
        parse_error::<VerifyRequest>(r#"{"value":"a"} x"#);
    }
}
