//! Parses the two ways in which a client pairs MFA methods with codes.

use hyperion_vault_api::text::SecretText;
use hyperion_vault_engine::fields::Fields;

/// Reads `METHOD:CODE`. A proxy may join repeated headers with commas.
pub(crate) fn in_header(value: &str) -> impl Iterator<Item = (&str, &str)> {
    value.split(',').map(|pair| {
        let (method, code) = pair.split_once(':').unwrap_or((pair, ""));
        (method.trim(), code)
    })
}

/// Returns `None` unless each value is a string, or a list of one string.
pub(crate) fn in_payload(payload: &Fields<'_>) -> Option<Vec<(String, SecretText)>> {
    let code = |json: &str| {
        serde_json::from_str::<SecretText>(json)
            .or_else(|_| serde_json::from_str::<[SecretText; 1]>(json).map(|[code]| code))
            .ok()
    };
    payload.iter().map(|(method, json)| Some((method.to_owned(), code(json.get())?))).collect()
}
