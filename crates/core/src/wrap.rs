//! Identifies the master key and rotation used to wrap a data key.

use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use crate::time::Timestamp;

/// Domain separation label, NUL-terminated so that it can't be a prefix of another label.
const LABEL: &[u8] = b"hyperion-vault wrap epoch\0";

/// A master key during the period between two of its rotations.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct WrapEpoch {
    /// KMS identifier of the master key.
    #[n(0)]
    pub kms_key_id: String,
    /// Time of the latest known master key rotation at or before wrapping, if any.
    #[n(1)]
    pub rotation_at: Option<Timestamp>,
}

/// A unique, fixed-size epoch identifier for use in row keys.
pub type WrapEpochId = [u8; 16];

impl WrapEpoch {
    /// Returns the SHA-256 hash of the epoch, truncated to 16 bytes.
    #[must_use]
    pub fn id(&self) -> WrapEpochId {
        let at = self.rotation_at.map(|at| at.as_unix_ms().to_be_bytes());
        let digest = Sha256::new()
            .chain_update(LABEL)
            .chain_update([u8::from(at.is_some())])
            .chain_update(at.unwrap_or_default())
            .chain_update(self.kms_key_id.as_bytes())
            .finalize();
        let mut id = WrapEpochId::default();
        id.iter_mut().zip(digest).for_each(|(byte, digest)| *byte = digest);
        id
    }
}

/// Returns the SHA-256 hash that identifies a wrapped data key.
#[must_use]
pub fn wrapped_fingerprint(wrapped: &[u8]) -> [u8; 32] {
    Sha256::digest(wrapped).into()
}
