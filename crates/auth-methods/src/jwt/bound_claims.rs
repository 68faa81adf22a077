//! The `bound_claims` of a role, which read back as they were written because Terraform compares them.

use std::collections::BTreeMap;

use hyperion_vault_auth::AuthError;
use hyperion_vault_core::auth::{InertChange, JwtRole};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Field, FieldKind, Input};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::stored::Slot;

/// The key of the written text among the inert fields.
const WRITTEN: &str = "bound_claims";
/// Longer claims are not stored a second time, and read back as lists of strings.
const WRITTEN_BYTES_MAX: usize = 4_096;

type Claims = BTreeMap<String, Vec<String>>;

#[derive(Default)]
pub(super) struct BoundClaims {
    claims: Claims,
    written: Option<String>,
}

impl Slot<BoundClaims> for JwtRole {
    fn load(&self, _: &Field) -> BoundClaims {
        let written = self.token.inert.as_ref().and_then(|stored| stored.get(WRITTEN));
        BoundClaims { claims: self.bound_claims.clone(), written: written.map(str::to_owned) }
    }

    fn store(&mut self, _: &Field, value: BoundClaims) -> Result<(), AuthError> {
        self.bound_claims = value.claims;
        self.token.inert = InertChange(vec![(WRITTEN, value.written)]).apply(self.token.inert.take());
        Ok(())
    }
}

impl Input for BoundClaims {
    const KIND: FieldKind = FieldKind::Json;

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError> {
        let Some(object) = fields.object(field.name)? else { return Ok(None) };
        let message = "bound_claims must have a string, or a list of strings, for each claim";
        let claims = parse(&object).ok_or_else(|| EngineError::invalid(message))?;
        let written =
            fields.raw(field.name).map(|json| json.get()).filter(|json| json.len() <= WRITTEN_BYTES_MAX);
        Ok(Some(BoundClaims { claims, written: written.map(str::to_owned) }))
    }
}

impl Serialize for BoundClaims {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // An earlier release may have changed the claims without their text.
        let is_current = |text: &&str| {
            Fields::parse(text.as_bytes()).is_ok_and(|object| parse(&object).as_ref() == Some(&self.claims))
        };
        let written =
            self.written.as_deref().filter(is_current).and_then(|text| serde_json::from_str(text).ok());
        (!self.claims.is_empty()).then(|| written.unwrap_or_else(|| json!(self.claims))).serialize(serializer)
    }
}

/// Parses one value or a list of values per claim. Unlike other lists, strings are not split at commas.
fn parse(object: &Fields<'_>) -> Option<Claims> {
    let text = |value: Value| match value {
        Value::String(text) => Some(text),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    };
    let values = |json: &str| -> Option<Vec<String>> {
        match serde_json::from_str(json).ok()? {
            Value::Array(values) => values.into_iter().map(text).collect(),
            value => Some(vec![text(value)?]),
        }
    };
    object.iter().map(|(name, value)| Some((name.to_owned(), values(value.get())?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_scalar_and_list_bound_claims() {
        let field = Field::new("bound_claims", FieldKind::Json, "");
        let read = |body: &[u8]| BoundClaims::read(&Fields::parse(body).unwrap(), &field);
        let bound = read(br#"{"bound_claims":{"ref":"a,b","id":7,"env":["prod","dev"]}}"#).unwrap().unwrap();
        assert_eq!(json!(bound.claims), json!({"env": ["prod", "dev"], "id": ["7"], "ref": ["a,b"]}));
        assert_eq!(json!(bound), json!({"env": ["prod", "dev"], "id": 7, "ref": "a,b"}));
        assert!(read(br#"{"bound_claims":{"ref":{"a":"b"}}}"#).is_err());
        assert!(read(b"{}").unwrap().is_none());
    }
}
