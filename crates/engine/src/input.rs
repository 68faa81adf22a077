//! Declares each field of a request once: its type, default, help, form, and its place in the response or stored row.

mod types;

pub use self::types::{Span, WriteOnly};
use crate::fields::Fields;
use crate::nulls::OnNull;
use crate::{EngineError, Field, FieldKind};

/// Declares a struct that implements [`Inputs`] and `Default`.
///
/// ```text
/// inputs! {
///     #[derive(Serialize, Deserialize)]
///     #[serde(default)]
///     pub(crate) struct Role {
///         /// The name or ID of the issuer.
///         issuer_ref: String = "default" => common labeled("Issuer"),
///         /// The default lifetime.
///         ttl: Span => since(19),
///     }
/// }
/// ```
///
/// - The comment is the help for users.
/// - The type implements [`Input`], which parses the field.
/// - The optional default is written as a user would type it.
/// - The optional words after `=>` are methods of [`Field`]. A field is advanced unless one of them says otherwise.
///   A new field needs [`since`](Field::since()), and a grant [`cleared_by_null`](Field::cleared_by_null).
#[macro_export]
macro_rules! inputs {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident {$(
            $(#[doc = $help:literal])*
            $(#[serde $serde:tt])?
            $field:ident: $type:ty $(= $default:literal)? $(=> $($method:ident $(($argument:expr))?)+)?,
        )+}
    ) => {
        $(#[$meta])*
        $vis struct $name {
            $($(#[serde $serde])? $vis $field: $type,)+
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: $crate::Input::from_default(concat!($($default)?)),)+ }
            }
        }

        impl $crate::Inputs for $name {
            const FIELDS: &'static [$crate::Field] = &[$(
                $crate::input::declare::<$type>(stringify!($field), concat!($($help),*))
                    $(.with_default($default))?
                    $($(.$method($($argument)?))+)?,
            )+];

            fn apply(
                &mut self,
                fields: &$crate::fields::Fields<'_>,
                blank: $crate::input::Blank,
            ) -> Result<(), $crate::EngineError> {
                $(
                    let field = &const { $crate::Field::find(Self::FIELDS, stringify!($field)) };
                    $crate::input::update(&mut self.$field, field, fields, blank)?;
                )+
                Ok(())
            }
        }
    };
}

/// Concatenates constant slices, such as the fields of several structs.
#[macro_export]
macro_rules! join {
    ($($part:expr),+ $(,)?) => {
        &const { $crate::input::concat::<_, { 0 $(+ $part.len())+ }>(&[$($part),+]) }
    };
}

/// Orders fields for help and forms, where a stored struct cannot be reordered. The named fields come first, and the
/// others keep their order. An unknown or repeated name fails the build.
#[macro_export]
macro_rules! arrange {
    ($fields:expr; $($name:ident),+ $(,)?) => {
        &const { $crate::input::move_to_front(*$crate::join!($fields), &[$(stringify!($name)),+]) }
    };
}

/// A struct that [`inputs!`](crate::inputs) declares.
pub trait Inputs: Default {
    /// In the order of their declaration.
    const FIELDS: &'static [Field];

    fn apply(&mut self, fields: &Fields<'_>, blank: Blank) -> Result<(), EngineError>;

    /// Takes the values that the request has. It ignores `null`.
    fn updated(mut self, fields: &Fields<'_>) -> Result<Self, EngineError> {
        self.apply(fields, Blank::IsParsed).map(|()| self)
    }

    /// Like [`Inputs::updated`], but a blank value restores the default, as `null` does in a JSON merge patch.
    fn patched(mut self, fields: &Fields<'_>) -> Result<Self, EngineError> {
        self.apply(fields, Blank::RestoresDefault).map(|()| self)
    }

    /// Reads a request in which omitted and blank fields have their defaults.
    fn read(fields: &Fields<'_>) -> Result<Self, EngineError> {
        Self::default().patched(fields)
    }
}

/// The meaning of `null`, and of an empty string for a number or duration. Some clients send these for every field
/// that is not set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Blank {
    IsParsed,
    RestoresDefault,
}

/// The type of a declared field.
pub trait Input: Default {
    const KIND: FieldKind;
    const IS_SECRET: bool = false;

    /// Parses a declared default. The text is empty if there is none.
    fn from_default(_text: &str) -> Self {
        Self::default()
    }

    /// Returns `None` if the field is absent or `null`.
    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError>;
}

#[doc(hidden)]
#[must_use]
pub const fn declare<T: Input>(name: &'static str, help: &'static str) -> Field {
    let field = Field::new(name, T::KIND, help.trim_ascii()).advanced();
    if T::IS_SECRET { field.secret().credential() } else { field }
}

#[doc(hidden)]
pub fn update<T: Input>(
    value: &mut T,
    field: &Field,
    fields: &Fields<'_>,
    blank: Blank,
) -> Result<(), EngineError> {
    if blank == Blank::RestoresDefault && is_blank(field, fields) {
        *value = T::from_default(field.default.unwrap_or_default());
    } else if let Some(sent) = T::read(fields, field)? {
        *value = sent;
    }
    Ok(())
}

fn is_blank(field: &Field, fields: &Fields<'_>) -> bool {
    match fields.raw(field.name) {
        None => fields.has(field.name) && field.on_null != OnNull::Keeps,
        // For these two, an empty string is a value: no items, or false.
        Some(_) if matches!(field.kind, FieldKind::List | FieldKind::Flag) => false,
        Some(json) => json.get() == r#""""#,
    }
}

#[doc(hidden)]
#[must_use]
#[expect(clippy::indexing_slicing, reason = "`join!` calls this at compile time")]
pub const fn concat<T: Copy, const N: usize>(mut parts: &[&[T]]) -> [T; N] {
    let mut all = [parts[0][0]; N];
    let mut filled = 0;
    while let [part, rest @ ..] = parts {
        all.split_at_mut(filled).1.split_at_mut(part.len()).0.copy_from_slice(part);
        filled += part.len();
        parts = rest;
    }
    all
}

#[doc(hidden)]
#[must_use]
#[expect(clippy::indexing_slicing, reason = "`arrange!` calls this at compile time")]
pub const fn move_to_front<const N: usize>(mut fields: [Field; N], names: &[&str]) -> [Field; N] {
    let mut placed = 0;
    while placed < names.len() {
        let mut next = placed;
        while !fields[placed].name.eq_ignore_ascii_case(names[placed]) {
            next += 1;
            fields.swap(placed, next);
        }
        placed += 1;
    }
    fields
}

#[cfg(test)]
mod tests {
    use serde::Serialize;
    use serde_json::json;

    use super::*;

    inputs! {
        #[derive(Serialize)]
        struct Sample {
            /// Help that takes
            /// two lines.
            mode: String = "a" => one_of(&["a", "b"]),
            is_on: bool = "true",
            ttl: Span = "30s" => common,
            names: Vec<String> = "x,y",
            #[serde(skip)]
            password: WriteOnly,
        }
    }

    const CHANGED: &str = r#"{"mode": "b", "is_on": "0", "ttl": "1m", "names": "z", "password": "CANARY"}"#;
    const NULLS: &str = r#"{"mode": null, "is_on": null, "ttl": null, "names": null}"#;
    const EMPTY: &str = r#"{"mode": "", "is_on": "", "ttl": "", "names": ""}"#;

    fn fields(body: &str) -> Fields<'_> {
        Fields::parse(body.as_bytes()).unwrap()
    }

    fn changed() -> Sample {
        Sample::read(&fields(CHANGED)).unwrap()
    }

    #[test]
    fn arranging_orders_the_help_but_not_the_stored_form() {
        let arranged = arrange!(Sample::FIELDS; names, is_on);
        let names = Vec::from_iter(arranged.iter().map(|field| field.name));
        assert_eq!(names, ["names", "is_on", "mode", "ttl", "password"]);
        assert_eq!(Field::find(Sample::FIELDS, "mode").help, "Help that takes two lines.");
        let stored = serde_json::to_string(&Sample::default()).unwrap();
        assert_eq!(stored, r#"{"mode":"a","is_on":true,"ttl":30,"names":["x","y"]}"#);
    }

    #[test]
    fn write_only_field_is_read_and_marked_as_secret() {
        assert_eq!(changed().password.as_str(), "CANARY");
        assert!(Field::find(Sample::FIELDS, "password").is_secret);
    }

    #[test]
    fn update_ignores_null_and_parses_empty_strings() {
        let updated = |body| json!(changed().updated(&fields(body)).unwrap());
        assert_eq!(updated(NULLS), json!({"mode": "b", "is_on": false, "ttl": 60, "names": ["z"]}));
        assert_eq!(updated(EMPTY), json!({"mode": "a", "is_on": false, "ttl": 0, "names": []}));
    }

    #[test]
    fn patch_restores_the_defaults_of_blank_fields() {
        let patched = |body| json!(changed().patched(&fields(body)).unwrap());
        assert_eq!(patched("{}"), json!(changed()));
        assert_eq!(patched(NULLS), json!(Sample::default()));
        assert_eq!(patched(EMPTY), json!({"mode": "a", "is_on": false, "ttl": 30, "names": []}));
    }

    #[test]
    fn rejects_an_unknown_choice() {
        let error = Sample::read(&fields(r#"{"mode": "c"}"#)).err();
        assert_eq!(error, Some(EngineError::invalid("mode must be one of a, b")));
    }

    /// Auth methods use the missing fields to recognize a misspelled restriction.
    #[test]
    fn every_declared_field_becomes_known() {
        let fields = fields(r#"{"ttl": null, "nomes": "x"}"#);
        Sample::read(&fields).unwrap();
        assert_eq!(fields.unknown(), ["nomes"]);
        assert_eq!(fields.missing(), ["mode", "is_on", "names", "password"]);
    }
}
