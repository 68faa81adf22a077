//! Field access for secrets: a single value, a username and password, or the keys of a map.

use anyhow::Context;
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_formats::read_map;
use zeroize::Zeroizing;

/// The field name of a single-value secret.
pub(crate) const VALUE: &str = "value";
const USERNAME: &str = "username";
const PASSWORD: &str = "password";

/// A field's name and value.
pub(crate) type Field = (String, Zeroizing<Vec<u8>>);

/// Returns all fields in order.
///
/// # Errors
/// Fails if a map cannot be parsed.
pub(crate) fn all_fields(secret: &SecretMaterial) -> anyhow::Result<Vec<Field>> {
    let field = |name: &str, text: &SecretText| (name.to_owned(), bytes(text.expose()));
    Ok(match &secret.material {
        Material::Text(value) => vec![field(VALUE, value)],
        Material::Bytes(value) => vec![(VALUE.to_owned(), value.clone())],
        Material::UserPass { username, password } => {
            vec![field(USERNAME, username), field(PASSWORD, password)]
        }
        Material::Map(json) => {
            let entries = read_map(json.expose()).with_context(|| secret.name.clone())?;
            entries.iter().map(|(key, entry)| (key.to_owned(), bytes(entry.text()))).collect()
        }
    })
}

/// Returns the named field. For a map without a `value` key, `value` is the whole map, as in the API.
///
/// # Errors
/// Fails if a map cannot be parsed.
pub(crate) fn find_field(secret: &SecretMaterial, name: &str) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
    let found = all_fields(secret)?.into_iter().find(|(key, _)| key == name).map(|(_, field)| field);
    Ok(match (&secret.material, found) {
        (Material::Map(json), None) if name == VALUE => Some(bytes(json.expose())),
        (_, found) => found,
    })
}

/// Returns the value, the password, or the whole map as JSON.
pub(crate) fn primary_value(secret: &SecretMaterial) -> Zeroizing<Vec<u8>> {
    match &secret.material {
        Material::Text(text) | Material::Map(text) | Material::UserPass { password: text, .. } => {
            bytes(text.expose())
        }
        Material::Bytes(value) => value.clone(),
    }
}

fn bytes(text: &str) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(text.as_bytes().to_vec())
}
