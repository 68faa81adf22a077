//! AEAD associated data for sealed secret versions.

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::{SecretId, VersionNumber};

/// Domain separator. The trailing NUL ensures that no label is a prefix of another.
const DOMAIN: &[u8] = b"hyperion-vault sealed version\0";

/// Identifies the secret version that a ciphertext belongs to.
///
/// Rebuilt from the secret's ID, name and version instead of being stored with the ciphertext, so a ciphertext copied
/// to another row fails to decrypt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AssociatedData<'a> {
    pub secret_id: &'a SecretId,
    pub name: &'a SecretName,
    pub version: VersionNumber,
}

impl AssociatedData<'_> {
    /// Encodes the authenticated bytes:
    ///
    /// ```text
    /// NUL-terminated domain | format u8 | secret id, 16 bytes | version u64 BE | name length u64 BE | name
    /// ```
    ///
    /// The encoding is unambiguous because the name is length-prefixed and all other fields have a fixed size. Outside
    /// the built-in mount, the name begins with the mount's ID.
    pub(crate) fn encode(&self, format: u8) -> Vec<u8> {
        let name = self.name.as_qualified().as_bytes();
        let mut bytes = Vec::with_capacity(DOMAIN.len() + 1 + 16 + 8 + 8 + name.len());
        bytes.extend_from_slice(DOMAIN);
        bytes.push(format);
        bytes.extend_from_slice(self.secret_id.as_bytes());
        bytes.extend_from_slice(&self.version.get().to_be_bytes());
        bytes.extend_from_slice(&(name.len() as u64).to_be_bytes());
        bytes.extend_from_slice(name);
        bytes
    }
}
