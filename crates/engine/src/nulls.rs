//! What `null` means in a write. Vault reads it as the empty value, which takes a grant away but also lifts a restriction.
//! Here it empties the fields that declare [`OnNull::Clears`], and a client is warned of every value that it leaves in place,
//! and of every list from which it removes entries.

use std::collections::BTreeSet;

use serde_json::value::RawValue;

use crate::fields::Fields;
use crate::{Field, FieldKind};

/// The fields that have two names. A value under either one overrides `null` under the other.
const SPELLINGS: [(&str, &str); 5] = [
    ("bound_cidr_list", "secret_id_bound_cidrs"),
    ("bound_cidrs", "token_bound_cidrs"),
    ("num_uses", "token_num_uses"),
    ("policies", "token_policies"),
    ("root_credentials_rotate_statements", "root_rotation_statements"),
];
/// The most bytes of removed entries that a warning names. It may travel in a header.
const NAMED_BYTES_MAX: usize = 400;
/// How responses show a field that has no value.
const UNSET: [&str; 7] = [r#""""#, "[]", "{}", "false", "0", r#""default""#, r#""default-service""#];
/// The object in which a database connection reports most of its fields.
const DETAILS: &str = "connection_details";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnNull {
    /// The field counts as omitted, or returns to its default in [`Inputs::patched`](crate::Inputs::patched).
    Blank,
    /// The handler receives the empty value. Only for a field whose empty value cannot allow more than another.
    Clears,
    /// The field counts as omitted even in a patch, because its default could lift a restriction.
    Keeps,
}

/// Replaces `null` with the empty value in the fields that it clears.
#[must_use]
pub fn clear<'a>(mut sent: Fields<'a>, declared: &[Field]) -> Fields<'a> {
    if !sent.has_nulls() {
        return sent;
    }
    for field in declared.iter().filter(|field| field.on_null == OnNull::Clears) {
        if let Some(empty) = empty_value(field.kind).filter(|_| is_only_null(&sent, field.name)) {
            sent.clear(field.name, empty);
        }
    }
    sent
}

/// Warns of the declared fields that are `null` in a write, and set in the JSON of its record both before and after it.
/// Vault ignores `null` for a duration too, so only one that is declared a restriction gets a warning.
#[must_use]
pub fn kept_warnings(sent: &Fields<'_>, declared: &[Field], [before, after]: [&[u8]; 2]) -> Vec<String> {
    let (Ok(before), Ok(after)) = (Fields::parse(before), Fields::parse(after)) else { return Vec::new() };
    let kept = |field: &Field| {
        let value = stored(&after, field.name)?;
        let is_default = field.default.is_some() && field.kind != FieldKind::Flag && !field.is_set_in(&after);
        (!is_default && stored(&before, field.name)? == value).then(|| warning(field.name, value))
    };
    let nulls = declared.iter().filter(|field| is_only_null(sent, field.name));
    nulls
        .filter(|field| field.kind != FieldKind::Duration || field.on_null == OnNull::Keeps)
        .filter_map(kept)
        .collect()
}

/// Like [`kept_warnings`], for a route without declarations. `kept` has the stored fields for which it ignores `null`.
#[must_use]
pub fn warnings_among(sent: &Fields<'_>, kept: &serde_json::Value) -> Vec<String> {
    let json = kept.to_string();
    let Ok(kept) = Fields::parse(json.as_bytes()) else { return Vec::new() };
    let nulls = sent.iter().map(|(name, _)| name).filter(|name| is_only_null(sent, name));
    nulls.filter_map(|name| Some(warning(name, stored(&kept, name)?))).collect()
}

/// Warns of the lists that are `null` in a write, and have lost entries between the JSON of its record before and after
/// it. Only a writer who `can_read` the record is told which.
#[must_use]
pub fn removal_warnings(sent: &Fields<'_>, [before, after]: [&[u8]; 2], can_read: bool) -> Vec<String> {
    let (Ok(before), Ok(after)) = (Fields::parse(before), Fields::parse(after)) else { return Vec::new() };
    let entries = |record: &Fields<'_>, name: &str| -> Vec<String> {
        stored(record, name).and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    };
    let mut warned = Vec::new();
    let mut warnings = Vec::new();
    for (name, _) in sent.iter().filter(|(name, _)| sent.is_cleared(name) || is_only_null(sent, name)) {
        let left = BTreeSet::from_iter(entries(&after, name));
        let mut removed = entries(&before, name);
        removed.retain(|entry| !left.contains(entry));
        if !removed.is_empty() && !warned.contains(&name) {
            warned.extend([name].into_iter().chain(other_spelling(name)));
            warnings.push(removal_warning(name, &removed, can_read));
        }
    }
    warnings
}

fn removal_warning(name: &str, removed: &[String], can_read: bool) -> String {
    let count = if removed.len() == 1 { "1 entry".to_owned() } else { format!("{} entries", removed.len()) };
    let list = removed.join(", ");
    // Warnings are logged, and a statement for a database may contain a password.
    let are_names =
        list.len() <= NAMED_BYTES_MAX && !removed.iter().any(|entry| entry.contains(char::is_whitespace));
    let list = if can_read && are_names { format!(": {list}") } else { String::new() };
    format!("null removed {count} from {name}{list}. To keep a list as it is, leave its field out")
}

fn empty_value(kind: FieldKind) -> Option<&'static RawValue> {
    let json = match kind {
        FieldKind::List => "[]",
        FieldKind::Json => "{}",
        FieldKind::Flag => "false",
        FieldKind::Number => "0",
        _ => r#""""#,
    };
    serde_json::from_str(json).ok()
}

fn other_spelling(name: &str) -> Option<&'static str> {
    let (old, new) = SPELLINGS.into_iter().find(|(old, new)| name == *old || name == *new)?;
    Some(if name == old { new } else { old })
}

fn is_only_null(sent: &Fields<'_>, name: &str) -> bool {
    sent.is_null(name) && other_spelling(name).is_none_or(|other| !sent.has(other) || sent.is_null(other))
}

/// Returns the JSON of a field that has a value.
fn stored<'a>(record: &Fields<'a>, name: &str) -> Option<&'a str> {
    let value = record.raw(name).or_else(|| record.raw(other_spelling(name)?));
    let value = value.or_else(|| record.object(DETAILS).ok()??.raw(name))?;
    Some(value.get()).filter(|json| !UNSET.contains(json))
}

/// Shows only the type of the value, because the writer may not be allowed to read it.
fn warning(name: &str, value: &str) -> String {
    let empty = match value.bytes().next() {
        Some(b'[') => "[]",
        Some(b'{') => "{}",
        Some(b'"') => r#""""#,
        Some(b't') => "false",
        _ => "0",
    };
    format!(
        "{name} keeps its value, because null does not clear it. To change it, send a value such as {empty}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECLARED: &[Field] = &[
        Field::new("token_policies", FieldKind::List, "").cleared_by_null(),
        Field::new("policies", FieldKind::List, "").cleared_by_null(),
        Field::new("bound_cidrs", FieldKind::List, ""),
        Field::new("ttl", FieldKind::Duration, ""),
    ];

    fn sent(body: &str) -> Fields<'_> {
        clear(Fields::parse(body.as_bytes()).unwrap(), DECLARED)
    }

    #[test]
    fn null_clears_a_grant_unless_the_request_also_has_a_value() {
        for (body, expected) in [
            (r#"{"token_policies": null}"#, Some("[]")),
            (r#"{"token_policies": null, "policies": null}"#, Some("[]")),
            (r#"{"token_policies": "a", "token_policies": null}"#, Some("[]")),
            (r#"{"token_policies": null, "token_policies": "a"}"#, Some(r#""a""#)),
            (r#"{"token_policies": null, "policies": "a"}"#, None),
            (r#"{"ttl": null}"#, None),
        ] {
            assert_eq!(sent(body).raw("token_policies").map(RawValue::get), expected, "{body}");
        }
    }

    #[test]
    fn warns_once_of_the_entries_that_null_removes() {
        let records: [&[u8]; 2] = [br#"{"token_policies":["a","b","c"]}"#, br#"{"token_policies":["b"]}"#];
        let nulls = sent(r#"{"token_policies": null, "policies": null}"#);
        let advice = "To keep a list as it is, leave its field out";
        for (can_read, list) in [(true, ": a, c"), (false, "")] {
            let expected = format!("null removed 2 entries from token_policies{list}. {advice}");
            assert_eq!(removal_warnings(&nulls, records, can_read), [expected]);
        }
        assert!(removal_warnings(&nulls, [records[1], records[1]], true).is_empty());
        for body in [r#"{"token_policies": []}"#, r#"{"token_policies": null, "policies": "b"}"#, "{}"] {
            assert!(removal_warnings(&sent(body), records, true).is_empty(), "{body}");
        }
    }

    #[test]
    fn warns_only_of_a_value_that_stays() {
        let set: &[u8] = br#"{"token_bound_cidrs":["CANARY"],"ttl":1}"#;
        let unset: &[u8] = br#"{"token_bound_cidrs":[]}"#;
        let nulls = sent(r#"{"bound_cidrs": null, "ttl": null}"#);
        assert_eq!(
            kept_warnings(&nulls, DECLARED, [set, set]),
            [
                "bound_cidrs keeps its value, because null does not clear it. To change it, send a value such as []"
            ]
        );
        for records in [[set, unset], [unset, set], [unset, unset]] {
            assert!(kept_warnings(&nulls, DECLARED, records).is_empty());
        }
    }
}
