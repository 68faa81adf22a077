//! Serial numbers of certificates.

use std::fmt;

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::EngineError;

use super::asn1;

/// RFC 5280 allows 20, but some CAs exceed it.
const BYTES_MAX: usize = 64;

/// Displays as Vault does, which is also the key of a certificate's row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Serial(Vec<u8>);

impl Serial {
    /// Returns a positive number of exactly 20 bytes.
    pub(crate) fn random(entropy: &dyn Entropy) -> Serial {
        Serial::positive(random_bytes(entropy))
    }

    /// Like [`Serial::random`], but keeps only 120 random bits, so that new certificates are stored side by side.
    pub(crate) fn issued_at(now: Timestamp, entropy: &dyn Entropy) -> Serial {
        Serial::positive(now.ordered_id(random_bytes(entropy)))
    }

    fn positive(mut bytes: [u8; 20]) -> Serial {
        bytes[0] = (bytes[0] & 0x3f) | 0x40;
        Serial(bytes.into())
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Serial> {
        (1..=BYTES_MAX).contains(&bytes.len()).then(|| Serial(asn1::without_leading_zeros(bytes).into()))
    }

    pub(crate) fn parse(text: &str) -> Result<Serial, EngineError> {
        let serial =
            hex::decode(text.replace([':', '-'], "")).ok().and_then(|bytes| Serial::from_bytes(&bytes));
        serial.ok_or_else(|| EngineError::invalid("a serial number must be hexadecimal, such as 4f:0a:9c"))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&colon_hex(&self.0))
    }
}

fn random_bytes(entropy: &dyn Entropy) -> [u8; 20] {
    let mut bytes = [0; 20];
    entropy.fill(&mut bytes);
    bytes
}

pub(crate) fn colon_hex(bytes: &[u8]) -> String {
    let digit = |half: u8| char::from_digit(half.into(), 16).unwrap_or_default();
    bytes.iter().flat_map(|byte| [':', digit(byte >> 4), digit(byte & 15)]).skip(1).collect()
}
