//! Per-version data encryption keys.

use zeroize::ZeroizeOnDrop;

use crate::key_bytes::{KEY_BYTES, KeyBytes};

/// A 32-byte data encryption key (DEK) for a single secret version. Zeroized on drop.
#[derive(ZeroizeOnDrop)]
pub struct DataKey(KeyBytes);

impl DataKey {
    /// Copies the key from `bytes`, which the caller must zeroize.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; KEY_BYTES]) -> DataKey {
        DataKey::init_with(|key| key.copy_from_slice(bytes))
    }

    /// Initializes the key in place to avoid leaving copies in memory. `fill` must write the entire buffer.
    #[must_use]
    pub fn init_with(fill: impl FnOnce(&mut [u8; KEY_BYTES])) -> DataKey {
        DataKey(KeyBytes::init_with(fill))
    }

    /// Returns the raw key. Any copy must be zeroized after use.
    #[must_use]
    pub fn expose(&self) -> &[u8; KEY_BYTES] {
        self.0.expose()
    }
}
