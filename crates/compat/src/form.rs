//! Converts a form-encoded body to the JSON object that handlers and parameter constraints read.

use std::collections::BTreeMap;

use hyperion_vault_core::urlencoded;
use hyperion_vault_engine::secret_json;
use zeroize::Zeroizing;

const FIELDS_MAX: usize = 1_024;
const NOT_UTF8: &str = "a field is not valid UTF-8";

/// Whether a body with the form content type is a form. `curl -d` also sends JSON with that type, and malformed JSON must
/// remain an error instead of becoming the name of a field.
pub(crate) fn is_form(body: &[u8]) -> bool {
    !body.trim_ascii_start().starts_with(b"[")
        && body.iter().find(|byte| b"={\"".contains(byte)) == Some(&b'=')
}

/// As in Vault, every value is a string, and the values of a repeated name are joined with commas.
pub(crate) fn to_json(body: &[u8]) -> Result<Zeroizing<Vec<u8>>, &'static str> {
    check_escapes(body)?;
    let body = str::from_utf8(body).map_err(|_| NOT_UTF8)?;
    let decode = |text| urlencoded::decode(text).map_err(|_| NOT_UTF8);
    let mut fields: BTreeMap<String, Vec<Zeroizing<String>>> = BTreeMap::new();
    for (index, (name, value)) in urlencoded::pairs(body).enumerate() {
        if index == FIELDS_MAX {
            return Err("it has too many fields");
        }
        fields.entry(decode(name)?.as_str().to_owned()).or_default().push(decode(value)?);
    }
    let values: Vec<_> = fields.values().map(|values| join(values)).collect();
    let object: BTreeMap<_, _> = fields.keys().zip(values.iter().map(|value| value.as_str())).collect();
    secret_json::to_vec(&object).map_err(|_| "it can't be converted to JSON")
}

fn join(values: &[Zeroizing<String>]) -> Zeroizing<String> {
    Zeroizing::new(Vec::from_iter(values.iter().map(|value| value.as_str())).join(","))
}

/// Unlike a browser, `curl -d` sends a value as it was typed.
fn check_escapes(text: &[u8]) -> Result<(), &'static str> {
    let mut escapes = text.split(|byte| *byte == b'%').skip(1);
    if !escapes.all(|rest| rest.get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))) {
        return Err("a % is not followed by two hexadecimal digits; write it as %25");
    }
    // Each would take six bytes in JSON, which the request's memory budget doesn't allow for.
    if text.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace()) {
        return Err("a control character is not percent-encoded");
    }
    Ok(())
}
