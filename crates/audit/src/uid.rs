//! Identifies a secret and its versions in audit records.

use hyperion_vault_core::secret::{SecretId, VersionNumber};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A version that a caller read or wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeenVersion {
    pub secret: SecretId,
    pub number: VersionNumber,
    /// Whether the vault is known to have generated its value. The version may be gone when a report needs that.
    pub is_generated: bool,
}

/// The random ID of a secret, which tells it from the other secrets that have had its name. It is written in hex.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Uid(pub SecretId);

impl Serialize for Uid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{:032x}", u128::from_be_bytes(*self.0.as_bytes())))
    }
}

impl<'de> Deserialize<'de> for Uid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Uid, D::Error> {
        let number =
            u128::from_str_radix(&String::deserialize(deserializer)?, 16).map_err(D::Error::custom)?;
        Ok(Uid(SecretId::from_bytes(number.to_be_bytes())))
    }
}
