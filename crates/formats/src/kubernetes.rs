//! Kubernetes Secret manifests.

use std::fmt::Write;

use base64::Engine;
use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use zeroize::{Zeroize, Zeroizing};

use crate::entries::Entries;
use crate::limits::{KUBERNETES_NAME_BYTES_MAX, KUBERNETES_SECRET_BYTES_MAX};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;
use crate::tree::{Mapping, Tree};
use crate::write::WriteError;
use crate::yaml;

/// Returns the decoded data of a Secret manifest. Documents that are not Kubernetes manifests are returned unchanged.
pub(crate) fn extract_secret_data(mut tree: Tree) -> Result<Tree, ReadError> {
    if tree.get_str("apiVersion").is_none() || tree.get_str("kind").is_none() {
        return Ok(tree);
    }
    if tree.get_str("kind") != Some("Secret") {
        return Err(ReadErrorCause::NotASecret.into());
    }
    let mut texts = Mapping::default();
    if let Some(Tree::Map(data)) = tree.take("data") {
        for (key, line, value) in data.into_parts() {
            let Some(text) = decode_base64(&value) else {
                return Err(ReadError::of(&key, line, ReadErrorCause::NotBase64Text));
            };
            texts.insert(key, line, Tree::Text(text))?;
        }
    }
    if let Some(Tree::Map(data)) = tree.take("stringData") {
        for (key, line, value) in data.into_parts() {
            texts.insert(key, line, value)?;
        }
    }
    Ok(Tree::Map(texts))
}

fn decode_base64(value: &Tree) -> Option<Zeroizing<String>> {
    let base64 = match value {
        Tree::Text(text) => text.as_str(),
        value if value.is_null() => "",
        // YAML parses all-digit base64 as a number.
        Tree::Literal(text) => text,
        _ => return None,
    };
    // Handwritten manifests may wrap base64 across lines.
    let base64: Zeroizing<Vec<u8>> =
        Zeroizing::new(base64.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect());
    match String::from_utf8(STANDARD.decode(&*base64).ok()?) {
        Ok(text) => Some(Zeroizing::new(text)),
        Err(error) => {
            error.into_bytes().zeroize();
            None
        }
    }
}

pub(crate) fn write(entries: &Entries, name: &str) -> Result<SecretBuffer, WriteError> {
    if !is_name(name) {
        return Err(WriteError::KubernetesName);
    }
    let mut out = SecretBuffer::default();
    out.push_str("apiVersion: v1\nkind: Secret\nmetadata:\n  name: \"");
    out.push_str(name);
    out.push_str("\"\ntype: Opaque\ndata:");
    out.push_str(if entries.is_empty() { " {}\n" } else { "\n" });
    let mut bytes = 0;
    for (key, entry) in entries.iter() {
        if !is_key(key) {
            return Err(WriteError::KubernetesKey { key: key.to_owned() });
        }
        bytes += if entry.is_base64() { entry.text().len() / 4 * 3 } else { entry.text().len() };
        out.push_str("  ");
        yaml::push_key(&mut out, key);
        // Writing to memory doesn't fail.
        let _ = match entry.is_base64() {
            true => writeln!(out, ": \"{}\"", entry.text()),
            false => writeln!(out, ": \"{}\"", Base64Display::new(entry.text().as_bytes(), &STANDARD)),
        };
    }
    if bytes > KUBERNETES_SECRET_BYTES_MAX { Err(WriteError::KubernetesSize) } else { Ok(out) }
}

/// Checks that `name` is an RFC 1123 subdomain.
fn is_name(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
    };
    name.len() <= KUBERNETES_NAME_BYTES_MAX && name.split('.').all(is_label)
}

fn is_key(key: &str) -> bool {
    key.len() <= KUBERNETES_NAME_BYTES_MAX
        && key != "."
        && !key.starts_with("..")
        && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
