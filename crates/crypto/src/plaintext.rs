//! A buffer for unencrypted secret data.

use subtle::{Choice, ConstantTimeEq};
use zeroize::{ZeroizeOnDrop, Zeroizing};

/// Secret bytes of any length. Zeroized on drop, including spare capacity.
#[derive(ZeroizeOnDrop)]
pub struct Plaintext(Zeroizing<Vec<u8>>);

impl Plaintext {
    /// Returns the raw bytes. Any copy must be zeroized after use.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Length in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Takes ownership of the buffer. The caller must zeroize any other copies.
impl From<Vec<u8>> for Plaintext {
    fn from(bytes: Vec<u8>) -> Plaintext {
        Plaintext(Zeroizing::new(bytes))
    }
}

/// Takes ownership of the buffer. The caller must zeroize any other copies.
impl From<String> for Plaintext {
    fn from(text: String) -> Plaintext {
        Plaintext::from(text.into_bytes())
    }
}

impl From<&[u8]> for Plaintext {
    fn from(bytes: &[u8]) -> Plaintext {
        Plaintext::from(bytes.to_vec())
    }
}

/// Comparison time depends only on the lengths, not on the contents.
impl ConstantTimeEq for Plaintext {
    fn ct_eq(&self, other: &Plaintext) -> Choice {
        self.0.ct_eq(other.0.as_slice())
    }
}
