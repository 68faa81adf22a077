//! Request fields that need more than [`Fields`] provides, and the `vault:v1:…` format.

use hyperion_vault_engine::EngineError;
use hyperion_vault_engine::fields::Fields;

use crate::bytes::{Base64, Bytes};

const PREFIX: &str = "vault:v";

/// Reads a string without leaving copies of it in freed memory. Returns `None` if the field is absent.
fn read_string<T>(
    fields: &Fields<'_>,
    name: &str,
    convert: impl FnOnce(&[u8]) -> Result<T, EngineError>,
) -> Result<Option<T>, EngineError> {
    let Some(json) = fields.raw(name).map(|value| value.get()) else { return Ok(None) };
    if json.starts_with(['{', '[']) {
        return Err(EngineError::Invalid(format!("{name} must be a string")));
    }
    let text = json.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(json);
    if !text.contains('\\') {
        return convert(text.as_bytes()).map(Some);
    }
    convert(&unescape(text.as_bytes()).ok_or_else(|| not_base64(name))?).map(Some)
}

/// Resolves the JSON escapes that can occur in base64. PHP escapes `/`, and .NET escapes `+`.
fn unescape(mut rest: &[u8]) -> Option<Bytes> {
    let mut text = Bytes::zeroed(rest.len());
    let mut length = 0;
    while !rest.is_empty() {
        (*text.get_mut(length)?, rest) = match rest {
            [b'\\', b'/', rest @ ..] => (b'/', rest),
            [b'\\', b'n' | b'r', rest @ ..] => (b'\n', rest),
            [b'\\', b'u', b'0', b'0', high, low, rest @ ..] => {
                (u8::from_str_radix(str::from_utf8(&[*high, *low]).ok()?, 16).ok()?, rest)
            }
            [b'\\', ..] | [] => return None,
            [byte, rest @ ..] => (*byte, rest),
        };
        length += 1;
    }
    Some(text.truncated(length))
}

fn not_base64(name: &str) -> EngineError {
    EngineError::Invalid(format!("failed to base64-decode {name}"))
}

fn base64(fields: &Fields<'_>, name: &str) -> Result<Option<Bytes>, EngineError> {
    read_string(fields, name, |text| Bytes::from_base64(text).ok_or_else(|| not_base64(name)))
}

/// Treats `null` as empty, because that is how Go encodes a nil slice.
pub(crate) fn required_base64(fields: &Fields<'_>, name: &str) -> Result<Bytes, EngineError> {
    base64(fields, name)?.or_else(|| fields.has(name).then(Bytes::default)).ok_or_else(|| missing(name))
}

/// Treats an absent field as empty.
pub(crate) fn optional_base64(fields: &Fields<'_>, name: &str) -> Result<Bytes, EngineError> {
    Ok(base64(fields, name)?.unwrap_or_default())
}

pub(crate) fn missing(name: &str) -> EngineError {
    EngineError::Invalid(format!("missing {name}"))
}

/// Treats an empty string as absent.
pub(crate) fn text(fields: &Fields<'_>, name: &'static str) -> Result<Option<String>, EngineError> {
    Ok(fields.text(name)?.filter(|text| !text.is_empty()))
}

pub(crate) fn flag(fields: &Fields<'_>, name: &'static str) -> Result<bool, EngineError> {
    Ok(fields.flag(name)?.unwrap_or(false))
}

pub(crate) fn unsigned(fields: &Fields<'_>, name: &'static str) -> Result<Option<u32>, EngineError> {
    let number = fields.number(name)?.map(u32::try_from).transpose();
    number.map_err(|_| EngineError::Invalid(format!("{name} must be between 0 and {}", u32::MAX)))
}

/// A ciphertext, signature or HMAC, with the key version that produced it.
pub(crate) struct Versioned {
    pub(crate) version: u32,
    pub(crate) bytes: Bytes,
}

impl Versioned {
    pub(crate) fn read(fields: &Fields<'_>, name: &str, encoding: Base64) -> Result<Versioned, EngineError> {
        let parse = |text: &[u8]| {
            Versioned::parse(text, encoding)
                .map_err(|reason| EngineError::Invalid(format!("invalid {name}: {reason}")))
        };
        read_string(fields, name, parse)?.ok_or_else(|| missing(name))
    }

    fn parse(text: &[u8], encoding: Base64) -> Result<Versioned, &'static str> {
        let rest = text.strip_prefix(PREFIX.as_bytes()).ok_or("no prefix")?;
        let mut parts = rest.splitn(2, |byte| *byte == b':');
        let (version, encoded) = parts.next().zip(parts.next()).ok_or("wrong number of fields")?;
        let version = str::from_utf8(version).ok().and_then(|version| version.parse::<u32>().ok());
        let joined = || Vec::from_iter(encoded.iter().copied().filter(|byte| !matches!(byte, b'\r' | b'\n')));
        let bytes = encoding.decode(encoded.trim_ascii_end()).or_else(|| encoding.decode(&joined()));
        Ok(Versioned {
            // The first releases of Vault numbered versions from 0.
            version: version.ok_or("version number could not be decoded")?.max(1),
            bytes: bytes.ok_or("could not decode base64")?,
        })
    }

    pub(crate) fn format(version: u32, bytes: &[u8], encoding: Base64) -> String {
        let mut text = [PREFIX, &version.to_string(), ":"].concat();
        encoding.append(bytes, &mut text);
        text
    }
}
