//! Handles unknown fields in requests that configure access. Most produce only a warning, because Vault clients send
//! fields for unsupported features. A field that looks like a restriction is rejected, because ignoring it would grant more
//! access than intended.

use hyperion_vault_engine::fields::{Fields, ignored_warning};
use strsim::damerau_levenshtein;

use crate::AuthError;

/// Prefixes of the field names that restrict access in Vault's API.
const RESTRICTION_PREFIXES: [&str; 8] = [
    "allowed_",
    "bound_",
    "disallowed_",
    "max_age",
    "ocsp_ca_certificates",
    "ocsp_enabled",
    "required_",
    "token_",
];
/// Maximum edit distance at which a name is treated as a typo.
const EDIT_DISTANCE_MAX: usize = 2;
/// Shorter names are too similar to each other for typo detection.
const TYPO_NAME_BYTES_MIN: usize = 6;

/// Returns warnings for the fields that have not been read. Names in `harmless` are never rejected.
///
/// # Errors
/// Fails if a field looks like a restriction or like a misspelling of a known field.
pub fn check(fields: &Fields<'_>, harmless: &[&str]) -> Result<Vec<String>, AuthError> {
    let names = with_values(fields);
    for name in names.iter().filter(|name| !harmless.contains(name)) {
        if let Some(suggestion) = fields.missing().into_iter().find(|known| is_similar(name, known)) {
            return Err(AuthError::invalid(format!("unknown field {name}: did you mean {suggestion}?")));
        }
        if RESTRICTION_PREFIXES.iter().any(|limit| name.starts_with(limit)) {
            return Err(AuthError::invalid(format!(
                "{name} isn't supported, so the restriction would not be enforced"
            )));
        }
    }
    Ok(ignored_warning(&names).into_iter().collect())
}

/// Returns the names of the fields that are set but have not been read.
pub fn with_values<'a>(fields: &'a Fields<'_>) -> Vec<&'a str> {
    let value =
        |name: &str| fields.iter().filter(|(key, _)| *key == name).last().map(|(_, value)| value.get());
    let mut names = fields.unknown();
    names.retain(|name| value(name).is_some_and(is_set));
    names
}

/// Clients send zero values for fields that the user did not set.
fn is_set(json: &str) -> bool {
    !matches!(json, "null" | "\"\"" | "[]" | "{}" | "false" | "0" | "\"0\"")
}

fn is_similar(name: &str, known: &str) -> bool {
    let is_long_enough = name.len().min(known.len()) >= TYPO_NAME_BYTES_MIN;
    is_long_enough
        && (singular(name) == singular(known) || damerau_levenshtein(name, known) <= EDIT_DISTANCE_MAX)
}

/// Converts `policies` to `policy` and `claims` to `claim`.
fn singular(name: &str) -> String {
    match name.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None => name.strip_suffix('s').unwrap_or(name).to_owned(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn check_body(body: &str) -> Result<Vec<String>, String> {
        let fields = Fields::parse(body.as_bytes()).unwrap();
        for name in ["bound_claims", "policies", "token_roles", "ttl", "user_claim"] {
            fields.strings(name).unwrap_or_default();
        }
        check(&fields, &["token_type"]).map_err(|error| error.to_string())
    }

    /// Ignoring a misspelled `bound_claims` would let any GitHub job log in.
    #[test]
    fn rejects_unknown_restrictions() {
        for (body, expected) in [
            (r#"{"bound_claim":{"ref":"main"}}"#, "did you mean bound_claims?"),
            (r#"{"bond_claims":{"ref":"main"}}"#, "did you mean bound_claims?"),
            (r#"{"policy":"shop"}"#, "did you mean policies?"),
            (r#"{"bound_claims":[],"bound_claim":{"ref":"main"}}"#, "bound_claim isn't supported"),
            (r#"{"token_strictly_bind_ip":true}"#, "token_strictly_bind_ip isn't supported"),
            (r#"{"max_age":60}"#, "max_age isn't supported"),
        ] {
            let error = check_body(body).unwrap_err();
            assert!(error.contains(expected), "{body}: {error}");
        }
    }

    #[test]
    fn warns_about_harmless_fields() {
        assert_eq!(check_body(r#"{"ttl":"1h","user_claim":"sub"}"#), Ok(Vec::new()));
        let unset = r#"{"bound_claim":null,"token_strictly_bind_ip":false,"allowed_names":[],"max_age":0}"#;
        assert_eq!(check_body(unset), Ok(Vec::new()));
        let warnings = check_body(r#"{"verbose_oidc_logging":true,"token_type":"x","a":1}"#).unwrap();
        assert!(
            warnings.len() == 1
                && warnings.iter().all(|text| text.contains("[a token_type verbose_oidc_logging]"))
        );
    }
}
