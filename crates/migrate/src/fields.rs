//! Compares settings between servers that format the same value differently.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::auth::JwtRole;
use jiff::SignedDuration;
use serde_json::{Map, Value, json};

use crate::journal::Fingerprint;

/// A setting as the Vault API returns it.
pub(crate) type Fields = Map<String, Value>;

pub(crate) const MERGE_REQUESTS: &str = JwtRole::MERGE_REQUESTS_FIELD;

/// The fields that a server omits from a response while they are unset.
const OMITTED_WHILE_UNSET: [&str; 12] = [
    "allow_slashes_in_identity_templates",
    "allowed_managed_keys",
    "allowed_redirect_uris",
    "allowed_response_headers",
    "audit_non_hmac_request_keys",
    "audit_non_hmac_response_keys",
    "delegated_auth_accessors",
    "groups_claim_required",
    "listing_visibility",
    "oidc_scopes",
    "passthrough_request_headers",
    MERGE_REQUESTS,
];

/// The fields that a server returns as a duration in Go's format.
const DURATIONS: [&str; 2] = ["delete_version_after", "max_connection_lifetime"];

/// A field's value as a set of strings for each key. A value that is not an object has only the empty key.
type Canonical = BTreeMap<String, BTreeSet<String>>;

/// Returns the named fields, with `null` for missing ones.
pub(crate) fn select(fields: &Fields, names: &[&str]) -> Fields {
    names.iter().map(|name| ((*name).to_owned(), fields.get(*name).cloned().unwrap_or_default())).collect()
}

/// Returns an empty map for a value that is not an object.
pub(crate) fn object(value: Value) -> Fields {
    if let Value::Object(fields) = value { fields } else { Fields::new() }
}

pub(crate) fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default()
}

pub(crate) fn list<'a>(fields: &'a Fields, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    fields.get(name).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
}

/// Returns every string in a value.
pub(crate) fn texts(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(values) => values.iter_mut().flat_map(texts).collect(),
        Value::Object(entries) => entries.values_mut().flat_map(texts).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}

pub(crate) fn is_set(fields: &Fields, name: &str) -> bool {
    !canonical(fields, name).is_empty()
}

/// Returns the fields of `wanted` that have another value in `found`.
pub(crate) fn differing<'a>(wanted: &'a Fields, found: &Fields) -> Vec<&'a str> {
    let known = wanted.keys().filter(|name| is_known(found, name));
    known.filter(|name| canonical(wanted, name) != canonical(found, name)).map(String::as_str).collect()
}

/// Returns the fields that are set in `wanted`, and that the server of `found` does not have.
pub(crate) fn unknown<'a>(wanted: &'a Fields, found: &Fields) -> Vec<&'a str> {
    wanted.keys().filter(|name| is_set(wanted, name) && !is_known(found, name)).map(String::as_str).collect()
}

/// Covers the fields of `found` that a write of `wanted` could change.
pub(crate) fn fingerprint(wanted: &Fields, found: &Fields) -> Fingerprint {
    let set = wanted.keys().filter(|name| is_set(found, name));
    Fingerprint::of(&set.map(|name| (name, canonical(found, name))).collect::<BTreeMap<_, _>>())
}

/// Builds the body that changes `found` to `wanted`. A `null` would leave a field as it is, instead of clearing it.
pub(crate) fn update(wanted: &Fields, found: &Fields) -> Fields {
    let value = |name: &str, value: &Value| match (value, found.get(name)) {
        (Value::Null, Some(Value::Array(_))) => Some(json!([])),
        (Value::Null, Some(Value::Object(_))) => Some(json!({})),
        (Value::Null, Some(Value::String(_))) => Some(json!("")),
        (Value::Null, Some(Value::Bool(_))) if name == MERGE_REQUESTS => Some(json!("auto")),
        (Value::Null, _) => None,
        _ => Some(value.clone()),
    };
    wanted.iter().filter_map(|(name, wanted)| Some((name.clone(), value(name, wanted)?))).collect()
}

/// Parses a duration in Go's format, rounding up to whole seconds. A negative duration disables a setting, like 0.
pub(crate) fn duration_secs(text: &str) -> Option<u64> {
    let duration: SignedDuration = text.parse().ok()?;
    Some(u64::try_from(duration.as_secs()).map_or(0, |secs| secs + u64::from(duration.subsec_nanos() > 0)))
}

fn is_known(found: &Fields, name: &str) -> bool {
    found.contains_key(name) || OMITTED_WHILE_UNSET.contains(&name)
}

/// Whether a JWT role's claims make this vault refuse merge requests by default.
pub(crate) fn implies_refusal(role: &Fields) -> bool {
    let claims = role.get("bound_claims").and_then(Value::as_object).into_iter().flatten();
    let bound_claims = claims.map(|(claim, _)| (claim.clone(), Vec::new())).collect();
    let user_claim = text(role, "user_claim").to_owned();
    JwtRole { user_claim, bound_claims, ..JwtRole::default() }.is_for_gitlab_ref()
}

/// Returns an empty map for a field that is missing or has its default, which is usually its type's zero value.
fn canonical(fields: &Fields, name: &str) -> Canonical {
    match fields.get(name) {
        Some(value @ Value::Bool(refuses)) if name == MERGE_REQUESTS => {
            let is_default = *refuses == implies_refusal(fields);
            (!is_default).then(|| (String::new(), strings(name, value))).into_iter().collect()
        }
        None | Some(Value::Bool(false)) => Canonical::new(),
        Some(Value::Number(number)) if number.as_u64() == Some(0) => Canonical::new(),
        Some(Value::Object(entries)) => {
            entries.iter().map(|(key, value)| (key.clone(), strings(name, value))).collect()
        }
        Some(value) => {
            let strings = strings(name, value);
            (!strings.is_empty()).then(|| (String::new(), strings)).into_iter().collect()
        }
    }
}

fn strings(name: &str, value: &Value) -> BTreeSet<String> {
    let string = match value {
        Value::Array(values) => return values.iter().flat_map(|value| strings(name, value)).collect(),
        Value::Null => String::new(),
        Value::String(text) => normalize(name, text.trim()),
        other => other.to_string(),
    };
    (!string.is_empty()).then_some(string).into_iter().collect()
}

fn normalize(name: &str, text: &str) -> String {
    if name.ends_with("_cidrs") {
        let host_bits = if text.contains(':') { "/128" } else { "/32" };
        return text.strip_suffix(host_bits).unwrap_or(text).to_owned();
    }
    match duration_secs(text).filter(|_| DURATIONS.contains(&name)) {
        Some(0) => String::new(),
        Some(secs) => secs.to_string(),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_formatting_but_not_values() {
        let wanted =
            object(json!({"bound_claims": {"id": 7, "env": ["a", "b"]}, "token_bound_cidrs": ["10.0.0.1"],
            "pem": "x\n", "list": null, "delete_version_after": 10_800, "extra": true, "unset": false}));
        let mut found = object(json!({"bound_claims": {"env": ["b", "a"], "id": ["7"]}, "list": [],
            "token_bound_cidrs": ["10.0.0.1/32"], "pem": "x", "delete_version_after": "3h0m0s", "own": 1}));
        assert!(differing(&wanted, &found).is_empty());
        assert_eq!(unknown(&wanted, &found), ["extra"]);
        let before = fingerprint(&wanted, &found);
        found.insert("own".to_owned(), json!(2));
        assert_eq!(fingerprint(&wanted, &found), before);
        found.insert("list".to_owned(), json!(["a"]));
        assert_eq!(differing(&wanted, &found), ["list"]);
        assert_ne!(fingerprint(&wanted, &found), before);
        assert_eq!(update(&wanted, &found)["list"], json!([]));
    }

    #[test]
    fn compares_the_rule_for_merge_requests_by_its_effect() {
        let role = |fourth_claim: &str, refuses: Value| {
            let claims = json!({"project_path": "org/shop", "ref": "main", "ref_type": "branch", fourth_claim: "true"});
            let mut role =
                object(json!({"user_claim": "sub", "bound_claims": claims, MERGE_REQUESTS: refuses}));
            role.retain(|_, value| !value.is_null());
            role
        };
        for (claim, implied) in [("ref_protected", true), ("environment", false)] {
            let [hidden, shown, opposite] =
                [json!(null), json!(implied), json!(!implied)].map(|it| role(claim, it));
            assert!(differing(&shown, &hidden).is_empty());
            assert_eq!(fingerprint(&shown, &shown), fingerprint(&hidden, &hidden));
            assert_eq!(differing(&opposite, &hidden), [MERGE_REQUESTS]);
            assert_eq!(differing(&opposite, &shown), [MERGE_REQUESTS]);
            let automatic = select(&hidden, &["user_claim", "bound_claims", MERGE_REQUESTS]);
            assert_eq!(differing(&automatic, &opposite), [MERGE_REQUESTS]);
            assert_eq!(update(&automatic, &opposite)[MERGE_REQUESTS], "auto");
            assert!(!update(&automatic, &hidden).contains_key(MERGE_REQUESTS));
        }
    }

    #[test]
    fn parses_go_durations() {
        let parsed = ["0s", "768h0m0s", "1.5s", "500ms", "-1s", "soon"].map(duration_secs);
        assert_eq!(parsed, [Some(0), Some(2_764_800), Some(2), Some(1), Some(0), None]);
    }
}
