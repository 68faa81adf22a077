//! Zeroized bytes and text, and their base64 encoding.

use std::fmt;
use std::ops::{Deref, DerefMut};

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use hyperion_vault_core::ports::Entropy;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

/// Like Go's decoder, this accepts nonzero trailing bits.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

#[derive(Clone, Copy)]
pub(crate) enum Base64 {
    Standard,
    /// URL-safe, without padding.
    Jws,
}

impl Base64 {
    pub(crate) fn append(self, bytes: &[u8], text: &mut String) {
        match self {
            Base64::Standard => base64_simd::STANDARD.encode_append(bytes, text),
            Base64::Jws => URL_SAFE_NO_PAD.encode_string(bytes, text),
        }
    }

    pub(crate) fn decode(self, text: &[u8]) -> Option<Bytes> {
        // Room for either decoder, because growing would leave a copy in freed memory.
        let mut bytes = Bytes::from(Vec::with_capacity(base64::decoded_len_estimate(text.len())));
        let buffer: &mut Vec<u8> = &mut bytes.0;
        let is_valid = match self {
            // The fast decoder accepts only the canonical form.
            Base64::Standard => {
                base64_simd::STANDARD.decode_append(text, buffer).is_ok()
                    || LENIENT.decode_vec(text, buffer).is_ok()
            }
            Base64::Jws => URL_SAFE_NO_PAD.decode_vec(text, buffer).is_ok(),
        };
        is_valid.then_some(bytes)
    }
}

/// Bytes that are zeroized on drop and serialized as base64.
#[derive(Clone, Default)]
pub(crate) struct Bytes(Zeroizing<Vec<u8>>);

impl Bytes {
    pub(crate) fn zeroed(length: usize) -> Bytes {
        Bytes::from(vec![0; length])
    }

    pub(crate) fn random(entropy: &dyn Entropy, length: usize) -> Bytes {
        let mut bytes = Bytes::zeroed(length);
        entropy.fill(&mut bytes);
        bytes
    }

    pub(crate) fn concat(parts: &[&[u8]]) -> Bytes {
        Bytes::from(parts.concat())
    }

    /// Ignores line breaks, which the `base64` command inserts.
    pub(crate) fn from_base64(text: &[u8]) -> Option<Bytes> {
        Base64::Standard.decode(text).or_else(|| {
            let mut joined = Zeroizing::new(Vec::with_capacity(text.len()));
            joined.extend(text.iter().filter(|byte| !matches!(byte, b'\r' | b'\n')));
            Base64::Standard.decode(&joined)
        })
    }

    pub(crate) fn truncated(mut self, length: usize) -> Bytes {
        self.0.truncate(length);
        self
    }

    /// Prepends zeros to a big-endian number. Returns `None` if it is longer than `length`.
    pub(crate) fn left_padded(number: &[u8], length: usize) -> Option<Bytes> {
        Some(Bytes::concat(&[&vec![0; length.checked_sub(number.len())?], number]))
    }
}

impl Drop for Bytes {
    fn drop(&mut self) {
        // `Zeroizing` wipes spare capacity in bulk, but elements one by one.
        self.0.clear();
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Bytes {
        Bytes(Zeroizing::new(bytes))
    }
}

impl From<&[u8]> for Bytes {
    fn from(bytes: &[u8]) -> Bytes {
        Bytes::from(bytes.to_vec())
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl DerefMut for Bytes {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Text::base64(self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        struct Base64Visitor;
        impl Visitor<'_> for Base64Visitor {
            type Value = Bytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("base64")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Bytes, E> {
                Bytes::from_base64(text.as_bytes()).ok_or_else(|| E::custom("invalid base64"))
            }
        }
        deserializer.deserialize_str(Base64Visitor)
    }
}

/// A string for a response that is zeroized on drop.
#[derive(Default)]
pub(crate) struct Text(Zeroizing<String>);

impl Text {
    pub(crate) fn base64(bytes: &[u8]) -> Text {
        Text::from(base64_simd::STANDARD.encode_to_string(bytes))
    }
}

impl From<String> for Text {
    fn from(text: String) -> Text {
        Text(Zeroizing::new(text))
    }
}

impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_decoder_does_not_change_what_is_accepted() {
        for groups in 0..20 {
            for end in ["", "QQ==", "QR==", "QUJ=", "QQ", "QQ=", "Q===", "====", "QQ==QQ==", "-_-_", "QQ=Q"] {
                let text = "a+/9".repeat(groups) + end;
                let decoded = Base64::Standard.decode(text.as_bytes()).map(|bytes| bytes.to_vec());
                assert_eq!(decoded, LENIENT.decode(&text).ok(), "{text}");
            }
        }
    }
}
