//! The parts of a secret: its value, a username and a password, or the members of a map.

use anyhow::Context;
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_formats::read_map;
use zeroize::Zeroizing;

/// What the value of a secret is called, where that is all it has.
pub(crate) const VALUE: &str = "value";
const USERNAME: &str = "username";
const PASSWORD: &str = "password";

/// One part, by its name.
pub(crate) type Part = (String, Zeroizing<Vec<u8>>);

/// All parts, in their order.
///
/// # Errors
/// A map that can't be read as entries.
pub(crate) fn parts_of(secret: &SecretMaterial) -> anyhow::Result<Vec<Part>> {
    let part = |name: &str, text: &SecretText| (name.to_owned(), bytes(text.expose()));
    Ok(match &secret.material {
        Material::Text(value) => vec![part(VALUE, value)],
        Material::Bytes(value) => vec![(VALUE.to_owned(), value.clone())],
        Material::UserPass { username, password } => {
            vec![part(USERNAME, username), part(PASSWORD, password)]
        }
        Material::Map(json) => {
            let entries = read_map(json.expose()).with_context(|| secret.name.clone())?;
            entries.iter().map(|(key, entry)| (key.to_owned(), bytes(entry.text()))).collect()
        }
        _ => Vec::new(),
    })
}

/// The part of this name, if the secret has it. The `value` of a map without such a member is all of it, as it is to older
/// clients.
///
/// # Errors
/// As above.
pub(crate) fn part_of(secret: &SecretMaterial, name: &str) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
    let found = parts_of(secret)?.into_iter().find(|(known, _)| known == name).map(|(_, part)| part);
    Ok(match (&secret.material, found) {
        (Material::Map(json), None) if name == VALUE => Some(bytes(json.expose())),
        (_, found) => found,
    })
}

/// What a program wants of it: the value, the password, or all of a map in JSON.
pub(crate) fn main_part(secret: &SecretMaterial) -> Zeroizing<Vec<u8>> {
    match &secret.material {
        Material::Text(text) | Material::Map(text) | Material::UserPass { password: text, .. } => {
            bytes(text.expose())
        }
        Material::Bytes(value) => value.clone(),
        _ => Zeroizing::default(),
    }
}

fn bytes(text: &str) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(text.as_bytes().to_vec())
}
