//! Envelope encryption: each secret version is encrypted under its own data key.

use hyperion_vault_core::secret::SealedVersion;

use crate::associated_data::AssociatedData;
use crate::cipher::{self, NONCE_BYTES};
use crate::data_key::DataKey;
use crate::plaintext::Plaintext;

/// Format version written by [`seal`]: XChaCha20-Poly1305 over an encoded [`SecretPayload`](crate::SecretPayload),
/// authenticated with [`AssociatedData`], with the tag appended.
pub const ENVELOPE_FORMAT: u8 = 1;

/// An encrypted value, without its wrapped data key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sealed {
    pub format: u8,
    pub nonce: [u8; NONCE_BYTES],
    /// The encrypted bytes followed by a 16-byte tag.
    pub ciphertext: Vec<u8>,
}

/// The plaintext exceeds the cipher's 256 GiB limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("plaintext is too long to encrypt")]
pub struct SealError;

/// An error decrypting a sealed version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The data is corrupt or was written by a newer release.
    #[error("unsupported envelope format {0}")]
    UnknownFormat(u8),
    /// Authentication failed. A wrong key, wrong associated data and a modified ciphertext are indistinguishable.
    #[error("decryption failed: the ciphertext was modified, or the key or context is wrong")]
    Refused,
}

/// Encrypts `plaintext` and binds it to `associated_data`. Consumes the key to prevent reuse. `nonce` must be random.
///
/// Cannot fail for plaintexts within the vault's size limits.
pub fn seal(
    key: DataKey,
    nonce: [u8; NONCE_BYTES],
    associated_data: &AssociatedData<'_>,
    plaintext: &Plaintext,
) -> Result<Sealed, SealError> {
    let aad = associated_data.encode(ENVELOPE_FORMAT);
    let ciphertext =
        cipher::encrypt(key.expose(), &nonce, &aad, plaintext.expose()).map_err(|_| SealError)?;
    Ok(Sealed { format: ENVELOPE_FORMAT, nonce, ciphertext })
}

/// Authenticates and decrypts a version that was sealed with the same `key` and `associated_data`.
pub fn open(
    key: &DataKey,
    sealed: &SealedVersion,
    associated_data: &AssociatedData<'_>,
) -> Result<Plaintext, OpenError> {
    if sealed.envelope_format != ENVELOPE_FORMAT {
        return Err(OpenError::UnknownFormat(sealed.envelope_format));
    }
    let aad = associated_data.encode(sealed.envelope_format);
    cipher::decrypt(key.expose(), &sealed.nonce, &aad, &sealed.ciphertext)
        .map(Plaintext::from)
        .map_err(|_| OpenError::Refused)
}

impl Sealed {
    /// Builds the stored record by attaching the wrapped data key and the ID of the KMS key that wrapped it.
    #[must_use]
    pub fn with_wrapped_key(self, kms_key_id: String, wrapped_data_key: Vec<u8>) -> SealedVersion {
        SealedVersion {
            envelope_format: self.format,
            kms_key_id,
            wrapped_data_key,
            nonce: self.nonce,
            ciphertext: self.ciphertext,
            wrapped_rotation_at: None,
            recovery: None,
        }
    }
}
