//! Lets a field's declaration say where the stored role or configuration keeps it.

use std::collections::BTreeMap;

use hyperion_vault_auth::{AuthError, invalid, name, non_empty};
use hyperion_vault_core::auth::{AuthName, InertChange, InertFields};
use hyperion_vault_engine::{Field, FieldKind, Input};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

/// Like [`inputs!`](hyperion_vault_engine::inputs), and also converts from a stored row with `load`, and back with `store`.
///
/// `as row.MEMBER` names the [`Slot`] of a field. Without it, the handler converts the field. `row.inert` keeps any field
/// under its name, so this is the whole declaration of a new one:
///
/// ```text
/// /// Refuses a token that was issued longer ago.
/// max_token_age: Span as row.inert => since(19),
/// ```
macro_rules! stored_inputs {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident for $row:ty {$(
            $(#[doc = $help:literal])*
            $(#[serde $serde:tt])?
            $field:ident: $type:ty $(= $default:literal)? $(as row $(.$member:ident)*)?
                $(=> $($method:ident $(($argument:expr))?)+)?,
        )+}
    ) => {
        hyperion_vault_engine::inputs! {
            $(#[$meta])*
            $vis struct $name {$(
                $(#[doc = $help])*
                $(#[serde $serde])?
                $field: $type $(= $default)? $(=> $($method $(($argument))?)+)?,
            )+}
        }

        impl $name {
            const fn declared(name: &str) -> hyperion_vault_engine::Field {
                hyperion_vault_engine::Field::find(<Self as hyperion_vault_engine::Inputs>::FIELDS, name)
            }

            $vis fn load(row: &$row) -> $name {
                let mut fields = $name::default();
                $($(
                    let field = &const { Self::declared(stringify!($field)) };
                    fields.$field = $crate::jwt::stored::Slot::load(&(*row)$(.$member)*, field);
                )?)+
                fields
            }

            fn store(self, row: &mut $row) -> Result<(), hyperion_vault_auth::AuthError> {
                $($(
                    let field = &const { Self::declared(stringify!($field)) };
                    $crate::jwt::stored::Slot::store(&mut (*row)$(.$member)*, field, self.$field)?;
                )?)+
                Ok(())
            }
        }
    };
}
pub(super) use stored_inputs;

/// The part of a stored row that holds a field of type `T`.
pub(super) trait Slot<T> {
    fn load(&self, field: &Field) -> T;

    fn store(&mut self, field: &Field, value: T) -> Result<(), AuthError>;
}

/// Stores JSON under the field's name, unless the field has its default.
impl<T: Input + PartialEq + Serialize + DeserializeOwned> Slot<T> for Option<InertFields> {
    fn load(&self, field: &Field) -> T {
        let stored = self.as_ref().and_then(|stored| serde_json::from_str(stored.get(field.name)?).ok());
        stored.unwrap_or_else(|| T::from_default(field.default.unwrap_or_default()))
    }

    fn store(&mut self, field: &Field, value: T) -> Result<(), AuthError> {
        let is_set = value != T::from_default(field.default.unwrap_or_default());
        *self = InertChange(vec![(field.name, is_set.then(|| json!(value).to_string()))]).apply(self.take());
        Ok(())
    }
}

/// A choice of two values, of which the second is stored as true. An empty text changes nothing.
impl Slot<String> for bool {
    fn load(&self, field: &Field) -> String {
        choices(field).get(usize::from(*self)).copied().unwrap_or_default().to_owned()
    }

    fn store(&mut self, field: &Field, value: String) -> Result<(), AuthError> {
        match choices(field).iter().position(|choice| *choice == value) {
            Some(index) => *self = index == 1,
            None if value.is_empty() => {}
            None => return Err(invalid(field.name, format!("must be {}", choices(field).join(" or ")))),
        }
        Ok(())
    }
}

fn choices(field: &Field) -> &'static [&'static str] {
    if let FieldKind::Choice(values) = field.kind { values } else { &[] }
}

impl Slot<String> for String {
    fn load(&self, _: &Field) -> String {
        self.clone()
    }

    fn store(&mut self, _: &Field, value: String) -> Result<(), AuthError> {
        *self = value;
        Ok(())
    }
}

impl Slot<String> for Option<String> {
    fn load(&self, _: &Field) -> String {
        self.clone().unwrap_or_default()
    }

    fn store(&mut self, _: &Field, value: String) -> Result<(), AuthError> {
        *self = non_empty(value);
        Ok(())
    }
}

impl Slot<String> for Option<AuthName> {
    fn load(&self, _: &Field) -> String {
        self.as_ref().map(AuthName::to_string).unwrap_or_default()
    }

    fn store(&mut self, field: &Field, value: String) -> Result<(), AuthError> {
        *self = non_empty(value).map(|text| name(field.name, &text)).transpose()?;
        Ok(())
    }
}

impl Slot<Vec<String>> for Vec<String> {
    fn load(&self, _: &Field) -> Vec<String> {
        self.clone()
    }

    fn store(&mut self, _: &Field, value: Vec<String>) -> Result<(), AuthError> {
        *self = value;
        Ok(())
    }
}

impl Slot<Vec<String>> for Option<Vec<String>> {
    fn load(&self, _: &Field) -> Vec<String> {
        self.clone().unwrap_or_default()
    }

    fn store(&mut self, _: &Field, value: Vec<String>) -> Result<(), AuthError> {
        *self = Some(value).filter(|list| !list.is_empty());
        Ok(())
    }
}

impl Slot<Option<Self>> for BTreeMap<String, String> {
    fn load(&self, _: &Field) -> Option<Self> {
        Some(self.clone()).filter(|map| !map.is_empty())
    }

    fn store(&mut self, _: &Field, value: Option<Self>) -> Result<(), AuthError> {
        *self = value.unwrap_or_default();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use hyperion_vault_core::auth::JwtRole;
    use hyperion_vault_engine::fields::Fields;
    use hyperion_vault_engine::{Inputs, Span};

    use super::*;

    stored_inputs! {
        #[derive(Serialize)]
        struct Added for JwtRole {
            max_token_age: Span = "1h" as row.inert,
        }
    }

    #[test]
    fn one_declaration_parses_stores_and_returns_a_new_field() {
        let mut role = JwtRole::default();
        for (body, seconds) in [("{}", 3_600), (r#"{"max_token_age": "1m"}"#, 60), ("{}", 60)] {
            let fields = Fields::parse(body.as_bytes()).unwrap();
            Added::load(&role).updated(&fields).unwrap().store(&mut role).unwrap();
            assert_eq!(json!(Added::load(&role)), json!({"max_token_age": seconds}));
            assert_eq!(role.inert.is_some(), seconds == 60);
        }
    }
}
