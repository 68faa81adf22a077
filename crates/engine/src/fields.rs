//! Lenient parsing of request bodies, as Vault clients expect. A body is a JSON object or empty, regardless of its content
//! type. Numbers may be strings and lists may be comma-separated. Unread fields are tracked so that handlers can warn.
//!
//! Raw values borrow from the body, so parsing it makes no copies of secrets that would need zeroizing.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};

use hyperion_vault_core::syntax::JsonFault;
use hyperion_vault_core::time::Seconds;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::duration;

/// Maximum number of fields in a body.
const FIELDS_MAX: usize = 1_024;

/// An invalid request body. Messages never include submitted values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFields {
    #[error("failed to parse JSON input: the body must be a JSON object")]
    NotAnObject,
    #[error("failed to parse JSON input: {0}")]
    Syntax(JsonFault),
    #[error("failed to parse JSON input: more than {FIELDS_MAX} fields")]
    TooMany,
    #[error("error converting input for field \"{field}\": {expected}")]
    WrongType { field: &'static str, expected: &'static str },
}

/// The top-level fields of a request body.
pub struct Fields<'a> {
    fields: Vec<Field<'a>>,
    /// The field names that the handler has read so far.
    known: Mutex<Vec<&'static str>>,
}

struct Field<'a> {
    name: Cow<'a, str>,
    value: &'a RawValue,
    is_known: AtomicBool,
    /// Whether an empty value has replaced `null`.
    is_cleared: bool,
}

impl Clone for Fields<'_> {
    fn clone(&self) -> Self {
        let fields = self.fields.iter().map(|field| Field {
            name: field.name.clone(),
            is_known: AtomicBool::new(field.is_known.load(Ordering::Relaxed)),
            ..*field
        });
        Fields { fields: fields.collect(), known: Mutex::new(self.known.lock().clone()) }
    }
}

impl<'a> Fields<'a> {
    /// # Errors
    /// [`InvalidFields`] if the body has too many fields, or is not an object, `null` or empty.
    pub fn parse(body: &'a [u8]) -> Result<Fields<'a>, InvalidFields> {
        if body.trim_ascii().is_empty() {
            return Ok(Fields::new(Vec::new()));
        }
        let fields: Option<FieldList<'a>> = serde_json::from_slice(body).map_err(|error| {
            JsonFault::find(body, &error).map_or(InvalidFields::NotAnObject, InvalidFields::Syntax)
        })?;
        let fields = fields.map(|list| list.0).unwrap_or_default();
        if fields.len() > FIELDS_MAX { Err(InvalidFields::TooMany) } else { Ok(Fields::new(fields)) }
    }

    fn new(fields: Vec<Field<'a>>) -> Fields<'a> {
        Fields { fields, known: Mutex::default() }
    }

    /// Returns the raw JSON value, or `None` if it is absent or `null`. As in Go, the last duplicate wins.
    #[must_use]
    pub fn raw(&self, name: &str) -> Option<&'a RawValue> {
        let mut found = None;
        for field in self.fields.iter().filter(|field| field.name == name) {
            field.is_known.store(true, Ordering::Relaxed);
            found = Some(field.value);
        }
        found.filter(|value| value.get() != "null")
    }

    /// Returns whether the field is present, even if it is `null`.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field.name == name)
    }

    /// Includes those that [`nulls::clear`](crate::nulls::clear) has emptied.
    #[must_use]
    pub fn has_nulls(&self) -> bool {
        self.fields.iter().any(|field| field.is_cleared || field.value.get() == "null")
    }

    /// Does not mark the field as read.
    #[must_use]
    pub fn is_null(&self, name: &str) -> bool {
        self.fields.iter().rfind(|field| field.name == name).is_some_and(|field| field.value.get() == "null")
    }

    /// Whether the field was `null` before [`nulls::clear`](crate::nulls::clear) emptied it.
    #[must_use]
    pub fn is_cleared(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field.is_cleared && field.name == name)
    }

    pub(crate) fn clear(&mut self, name: &str, empty: &'static RawValue) {
        for field in self.fields.iter_mut().filter(|field| field.name == name) {
            field.value = empty;
            field.is_cleared = true;
        }
    }

    /// # Errors
    /// [`InvalidFields`] if the value is not a string, number or boolean.
    pub fn text(&self, name: &'static str) -> Result<Option<String>, InvalidFields> {
        let expected = "expected a string";
        self.read_field(name, expected, |value| scalar(value.get()))
    }

    /// # Errors
    /// [`InvalidFields`] if the value is not an integer.
    pub fn number(&self, name: &'static str) -> Result<Option<i64>, InvalidFields> {
        self.read_field(name, "expected a whole number", |value| parse_integer(&scalar(value.get())?))
    }

    /// # Errors
    /// [`InvalidFields`] if the value is not a boolean.
    pub fn flag(&self, name: &'static str) -> Result<Option<bool>, InvalidFields> {
        self.read_field(name, "expected true or false", |value| match scalar(value.get())?.as_str() {
            "true" | "1" | "t" | "T" | "TRUE" | "True" => Some(true),
            "false" | "0" | "f" | "F" | "FALSE" | "False" | "" => Some(false),
            _ => None,
        })
    }

    /// # Errors
    /// [`InvalidFields`] if the value is not a duration.
    pub fn seconds(&self, name: &'static str) -> Result<Option<Seconds>, InvalidFields> {
        let expected = "expected seconds or a duration such as 30m";
        self.read_field(name, expected, |value| duration::parse(&scalar(value.get())?).ok())
    }

    /// Like [`Fields::seconds`], but accepts a minus sign.
    ///
    /// # Errors
    /// [`InvalidFields`] if the value is not a duration.
    pub fn signed_seconds(&self, name: &'static str) -> Result<Option<i64>, InvalidFields> {
        self.read_field(name, "expected seconds or a duration such as 30m", |value| {
            let text = scalar(value.get())?;
            let (sign, length) = text.strip_prefix('-').map_or((1, text.as_str()), |length| (-1, length));
            Some(sign * i64::try_from(duration::parse(length).ok()?.get()).ok()?)
        })
    }

    /// Reads a list from an array, a comma-separated string or a single value.
    ///
    /// # Errors
    /// [`InvalidFields`] if the value has another type.
    pub fn strings(&self, name: &'static str) -> Result<Option<Vec<String>>, InvalidFields> {
        self.read_field(name, "expected a list of strings", |value| list(value.get()))
    }

    /// Like [`Fields::strings`], for integers.
    ///
    /// # Errors
    /// [`InvalidFields`].
    pub fn numbers(&self, name: &'static str) -> Result<Option<Vec<i64>>, InvalidFields> {
        self.read_field(name, "expected a list of whole numbers", |value| {
            list(value.get())?.iter().map(|text| parse_integer(text)).collect()
        })
    }

    /// Reads an object of strings.
    ///
    /// # Errors
    /// [`InvalidFields`].
    pub fn string_map(&self, name: &'static str) -> Result<Option<Vec<(String, String)>>, InvalidFields> {
        let expected = "expected an object of strings";
        self.read_field(name, expected, |value| {
            let inner = Fields::parse(value.get().as_bytes()).ok()?;
            inner
                .fields
                .iter()
                .map(|field| Some((field.name.to_string(), scalar(field.value.get())?)))
                .collect()
        })
    }

    /// Like [`Fields::string_map`], but skips `null` values.
    ///
    /// # Errors
    /// [`InvalidFields`].
    pub fn non_null_string_map(
        &self,
        name: &'static str,
    ) -> Result<Option<Vec<(String, String)>>, InvalidFields> {
        let expected = "expected an object of strings";
        self.read_field(name, expected, |value| {
            let inner = Fields::parse(value.get().as_bytes()).ok()?;
            let entries = inner.fields.iter().filter(|field| field.value.get() != "null");
            entries.map(|field| Some((field.name.to_string(), scalar(field.value.get())?))).collect()
        })
    }

    /// Reads a nested object.
    ///
    /// # Errors
    /// [`InvalidFields`].
    pub fn object(&self, name: &'static str) -> Result<Option<Fields<'a>>, InvalidFields> {
        self.read_field(name, "expected an object", |value| Fields::parse(value.get().as_bytes()).ok())
    }

    /// Iterates over the names and raw values, without marking them as read.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &'a RawValue)> {
        self.fields.iter().map(|field| (&*field.name, field.value))
    }

    /// Returns the sorted names of the fields that have not been read.
    #[must_use]
    pub fn unknown(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self
            .fields
            .iter()
            .filter(|field| !field.is_known.load(Ordering::Relaxed))
            .map(|field| &*field.name)
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Returns the names that the handler tried to read but the body lacks.
    #[must_use]
    pub fn missing(&self) -> Vec<&'static str> {
        let known = self.known.lock();
        known.iter().copied().filter(|name| !self.has(name)).collect()
    }

    /// Returns the names that the handler has read or tried to read, and that are not among `declared`.
    #[must_use]
    pub fn undeclared(&self, declared: &[crate::Field]) -> Vec<&str> {
        let read = self.fields.iter().filter(|field| field.is_known.load(Ordering::Relaxed));
        let mut names: Vec<&str> = self.missing();
        names.extend(read.map(|field| &*field.name));
        names.retain(|name| declared.iter().all(|field| field.name != *name));
        names
    }

    fn read_field<T>(
        &self,
        field: &'static str,
        expected: &'static str,
        convert: impl FnOnce(&'a RawValue) -> Option<T>,
    ) -> Result<Option<T>, InvalidFields> {
        self.known.lock().push(field);
        let Some(value) = self.raw(field) else { return Ok(None) };
        convert(value).map(Some).ok_or(InvalidFields::WrongType { field, expected })
    }
}

/// Returns Vault's warning about unrecognized fields, or `None` if there are none.
#[must_use]
pub fn ignored_warning(names: &[&str]) -> Option<String> {
    let warning = || format!("Endpoint ignored these unrecognized parameters: [{}]", names.join(" "));
    (!names.is_empty()).then(warning)
}

/// Converts a JSON string, number or boolean to a string.
fn scalar(json: &str) -> Option<String> {
    match json.as_bytes().first()? {
        b'"' => serde_json::from_str(json).ok(),
        b'{' | b'[' => None,
        _ => Some(json.to_owned()),
    }
}

/// Also accepts exponents, because Go clients can encode large numbers as `1e+06`.
fn parse_integer(text: &str) -> Option<i64> {
    if let Ok(number) = text.trim().parse() {
        return Some(number);
    }
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    let number: f64 = text.trim().parse().ok()?;
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the result is used only for integers that fit both types"
    )]
    (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)
}

fn list(json: &str) -> Option<Vec<String>> {
    if json.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(json).ok()?;
        return items.into_iter().map(|item| scalar(item.get())).collect();
    }
    let text = scalar(json)?;
    Some(text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect())
}

struct FieldList<'a>(Vec<Field<'a>>);

impl<'de: 'a, 'a> Deserialize<'de> for FieldList<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<FieldList<'a>, D::Error> {
        struct ListVisitor;
        impl<'de> Visitor<'de> for ListVisitor {
            type Value = FieldList<'de>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<FieldList<'de>, A::Error> {
                let mut fields = Vec::new();
                while let Some((name, value)) = map.next_entry::<Cow<'de, str>, &'de RawValue>()? {
                    fields.push(Field { name, value, is_known: AtomicBool::new(false), is_cleared: false });
                    // One extra field is enough to detect that the limit is exceeded.
                    if fields.len() > FIELDS_MAX {
                        while map.next_entry::<serde::de::IgnoredAny, serde::de::IgnoredAny>()?.is_some() {}
                        break;
                    }
                }
                Ok(FieldList(fields))
            }
        }
        deserializer.deserialize_map(ListVisitor)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn accepts_empty_and_null_bodies() {
        for body in ["", "  \n", "null", "{}"] {
            assert_eq!(Fields::parse(body.as_bytes()).unwrap().iter().count(), 0, "{body}");
        }
        let error = Fields::parse(br#"{"a":"b",}"#).err().unwrap().to_string();
        assert!(
            error.starts_with("failed to parse JSON input: line 1, column 10: a trailing comma"),
            "{error}"
        );
        for body in ["[]", "7", "\"a\""] {
            assert_eq!(Fields::parse(body.as_bytes()).err(), Some(InvalidFields::NotAnObject), "{body}");
        }
    }

    #[test]
    fn coerces_value_types() {
        let body = r#"{"n":"7","m":7,"e":1e3,"yes":"true","ttl":"1h","secs":60,"l":"a, b,","k":["a",1],"s":"x","o":{"a":"b"},"v":[1,"2"],"w":3,"z":null,"esc\u0061pe":1}"#;
        let fields = Fields::parse(body.as_bytes()).unwrap();
        assert_eq!(fields.number("n"), Ok(Some(7)));
        assert_eq!(fields.number("m"), Ok(Some(7)));
        assert_eq!(fields.number("e"), Ok(Some(1_000)));
        assert_eq!(fields.flag("yes"), Ok(Some(true)));
        assert_eq!(fields.seconds("ttl"), Ok(Some(Seconds::new(3_600))));
        assert_eq!(fields.seconds("secs"), Ok(Some(Seconds::new(60))));
        assert_eq!(fields.strings("l").unwrap().unwrap(), ["a", "b"]);
        assert_eq!(fields.strings("k").unwrap().unwrap(), ["a", "1"]);
        assert_eq!(fields.text("s").unwrap().as_deref(), Some("x"));
        assert_eq!(fields.string_map("o").unwrap().unwrap(), [("a".to_owned(), "b".to_owned())]);
        assert_eq!(fields.numbers("v").unwrap().unwrap(), [1, 2]);
        assert_eq!(fields.numbers("w").unwrap().unwrap(), [3]);
        assert_eq!(fields.text("z"), Ok(None));
        assert_eq!(fields.text("absent"), Ok(None));
        assert_eq!(fields.unknown(), ["escape"]);
    }

    #[test]
    fn type_error_omits_value() {
        let fields = Fields::parse(br#"{"ttl":"CANARY","versions":{"CANARY":1}}"#).unwrap();
        for error in [fields.seconds("ttl").err(), fields.numbers("versions").err()] {
            let message = error.unwrap().to_string();
            assert!(message.starts_with("error converting input for field") && !message.contains("CANARY"));
        }
    }
}
