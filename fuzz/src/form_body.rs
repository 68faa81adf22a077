//! Form-encoded bodies of the Vault API.

use std::collections::BTreeMap;

use hyperion_vault_core::urlencoded;

use crate::vault_form::{is_form, to_json};

/// No JSON is taken for a form. A form becomes an object of strings, which survives a round trip.
pub fn check(input: &[u8]) -> bool {
    if !is_form(input) {
        return false;
    }
    assert!(serde_json::from_slice::<serde_json::Value>(input).is_err());
    let Ok(json) = to_json(input) else { return false };
    let fields: BTreeMap<String, String> = serde_json::from_slice(&json).unwrap();
    assert!(json.len() <= 2 * input.len() + 8 * fields.len());
    let pairs = Vec::from_iter(fields.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    assert_eq!(*to_json(urlencoded::encode(&pairs).as_bytes()).unwrap(), *json);
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    ["password=a+b%21%C3%BC", "a=1&a=2&b&&=c", "policy=path \"a\" {\n}"].map(Vec::from).into()
}
