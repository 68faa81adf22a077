//! Reads and reports the fields of Vault's API that have no effect here. A field that would restrict access is not inert:
//! `unknown_fields.rs` rejects it. A supported field that shares their storage is a [`LoginOption`](crate::LoginOption).

use hyperion_vault_core::auth::{InertChange, InertFields};
use hyperion_vault_engine::fields::Fields;
use serde_json::{Map, Value, json};

use crate::AuthError;

/// Field names and types.
pub type Table = [(&'static str, Kind)];
/// Fields for a response.
pub type Values = Map<String, Value>;

/// The type of a field, with Vault's default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Flag(bool),
    Text,
    /// The allowed values, of which the first is the default.
    Choice(&'static [&'static str]),
    List,
    /// An object of strings.
    Map,
    Number(i64),
    /// Seconds or a duration, which may be negative.
    Leeway,
}

impl Kind {
    fn default(self) -> Value {
        match self {
            Kind::Flag(default) => json!(default),
            Kind::Text => json!(""),
            Kind::Choice(values) => json!(values.first()),
            Kind::List => json!([]),
            Kind::Map => json!({}),
            Kind::Number(default) => json!(default),
            Kind::Leeway => json!(0),
        }
    }

    fn read(self, fields: &Fields<'_>, name: &'static str) -> Result<Option<Value>, AuthError> {
        Ok(match self {
            Kind::Flag(_) => fields.flag(name)?.map(Value::from),
            Kind::Text => fields.text(name)?.map(Value::from),
            Kind::Choice(values) => match fields.text(name)? {
                Some(text) if text.is_empty() => Some(self.default()),
                Some(text) if !values.contains(&text.as_str()) => {
                    let values: Vec<_> = values.iter().copied().filter(|value| !value.is_empty()).collect();
                    return Err(AuthError::invalid(format!("{name} must be one of {}", values.join(", "))));
                }
                text => text.map(Value::from),
            },
            Kind::List => {
                fields.strings(name)?.map(|list| list.into_iter().filter(|text| !text.is_empty()).collect())
            }
            Kind::Map => fields.string_map(name)?.map(Value::from_iter),
            Kind::Number(_) => fields.number(name)?.map(Value::from),
            Kind::Leeway => fields.signed_seconds(name)?.map(Value::from),
        })
    }
}

/// Reads the fields of `table` that the request has.
pub fn read(table: &Table, fields: &Fields<'_>) -> Result<InertChange, AuthError> {
    let mut change = InertChange::default();
    for (name, kind) in table {
        if let Some(value) = kind.read(fields, name)? {
            change.0.push((name, (value != kind.default()).then(|| value.to_string())));
        }
    }
    Ok(change)
}

/// Returns every field of `table`, with its default if it is not stored.
pub fn values(table: &Table, stored: Option<&InertFields>) -> Values {
    let mut values: Values = table.iter().map(|(name, kind)| ((*name).to_owned(), kind.default())).collect();
    values.extend(stored_values(table, stored));
    values
}

/// Returns the fields of `table` that differ from their defaults.
pub fn stored_values(table: &Table, stored: Option<&InertFields>) -> Values {
    let value = |name: &str| serde_json::from_str(stored?.get(name)?).ok();
    table.iter().filter_map(|(name, _)| Some(((*name).to_owned(), value(name)?))).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const TABLE: &Table =
        &[("on", Kind::Flag(true)), ("mode", Kind::Choice(&["a", "b"])), ("keys", Kind::List)];

    fn write(old: Option<InertFields>, body: &str) -> Result<Option<InertFields>, AuthError> {
        Ok(read(TABLE, &Fields::parse(body.as_bytes()).unwrap())?.apply(old))
    }

    #[test]
    fn updates_merge_and_defaults_are_not_stored() {
        assert_eq!(write(None, r#"{"on": "true", "mode": "", "keys": [""]}"#).unwrap(), None);
        let stored = write(write(None, r#"{"keys": "x,y"}"#).unwrap(), r#"{"on": false}"#).unwrap();
        let shown = Value::Object(values(TABLE, stored.as_ref()));
        assert_eq!(shown, json!({"on": false, "mode": "a", "keys": ["x", "y"]}));
        assert_eq!(write(stored, r#"{"on": true, "keys": []}"#).unwrap(), None);
        assert_eq!(write(None, r#"{"mode": "c"}"#).unwrap_err().to_string(), "mode must be one of a, b");
    }
}
