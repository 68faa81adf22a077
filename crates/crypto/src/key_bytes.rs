//! Heap-allocated key storage that is zeroized on drop.

use zeroize::{Zeroize, ZeroizeOnDrop};

/// Length of all keys in this crate, in bytes. XChaCha20-Poly1305 uses 256-bit keys.
pub const KEY_BYTES: usize = 32;

/// Key bytes, boxed so that moves leave no copies on the stack.
pub(crate) struct KeyBytes(Box<[u8; KEY_BYTES]>);

impl KeyBytes {
    /// Allocates a key and initializes it in place with `fill`.
    pub(crate) fn init_with(fill: impl FnOnce(&mut [u8; KEY_BYTES])) -> KeyBytes {
        let mut key = KeyBytes(Box::new([0; KEY_BYTES]));
        fill(&mut key.0);
        key
    }

    pub(crate) fn expose(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

impl Drop for KeyBytes {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl ZeroizeOnDrop for KeyBytes {}
