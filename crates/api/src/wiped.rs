//! Buffers chunks without leaving copies in freed memory.

use bytes::Bytes;
use zeroize::{Zeroize, Zeroizing};

/// A growable buffer that is wiped on drop.
#[derive(Default)]
pub struct Wiped(Zeroizing<Vec<u8>>);

impl Wiped {
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Wiped {
        Wiped(Zeroizing::new(Vec::with_capacity(bytes)))
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends a chunk, then wipes it if it is uniquely owned.
    pub fn take(&mut self, chunk: Bytes) {
        let needed = self.0.len() + chunk.len();
        if needed > self.0.capacity() {
            // Grow manually, because `Vec` would free the old allocation without wiping it.
            let mut larger = Zeroizing::new(Vec::with_capacity(needed.max(self.0.capacity() * 2)));
            larger.extend_from_slice(&self.0);
            self.0 = larger;
        }
        self.0.extend_from_slice(&chunk);
        wipe(chunk);
    }

    #[must_use]
    pub fn into_bytes(self) -> Zeroizing<Vec<u8>> {
        self.0
    }
}

/// Wipes the bytes if they are uniquely owned.
pub fn wipe(bytes: Bytes) {
    if let Ok(mut owned) = bytes.try_into_mut() {
        owned.as_mut().zeroize();
    }
}
