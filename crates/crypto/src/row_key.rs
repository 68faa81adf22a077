//! Encryption of the rows of a secrets engine under the key of their mount.

use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::cipher::{self, NONCE_BYTES};
use crate::envelope::{OpenError, SealError};
use crate::key_bytes::{KEY_BYTES, KeyBytes};

/// Format version written by [`RowKey::seal`] as the first byte of its output:
///
/// ```text
/// format u8 | nonce, 24 bytes | ciphertext, as long as the plaintext | tag, 16 bytes
/// ```
const ROW_FORMAT: u8 = 1;
/// Domain separator. The trailing NUL ensures that no label is a prefix of another.
const DOMAIN: &[u8] = b"hyperion-vault engine row\0";

/// The random key of one engine mount. Zeroized on drop.
#[derive(ZeroizeOnDrop)]
pub struct RowKey(KeyBytes);

impl RowKey {
    /// Returns `None` unless there are exactly [`KEY_BYTES`].
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<RowKey> {
        bytes.try_into().ok().map(RowKey::new)
    }

    pub(crate) fn new(bytes: &[u8; KEY_BYTES]) -> RowKey {
        RowKey(KeyBytes::init_with(|key| key.copy_from_slice(bytes)))
    }

    /// Encrypts `value` and binds it to `context`. `nonce` must be random.
    pub fn seal(&self, nonce: [u8; NONCE_BYTES], context: &[u8], value: &[u8]) -> Result<Vec<u8>, SealError> {
        let ciphertext = cipher::encrypt(self.0.expose(), &nonce, &associated_data(context), value);
        Ok([[ROW_FORMAT].as_slice(), &nonce, &ciphertext.map_err(|_| SealError)?].concat())
    }

    /// Authenticates and decrypts a value that was sealed with this key and `context`.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, OpenError> {
        let (format, rest) = sealed.split_first().ok_or(OpenError::Refused)?;
        if *format != ROW_FORMAT {
            return Err(OpenError::UnknownFormat(*format));
        }
        let (nonce, ciphertext) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(OpenError::Refused)?;
        let value = cipher::decrypt(self.0.expose(), nonce, &associated_data(context), ciphertext);
        value.map(Zeroizing::new).map_err(|_| OpenError::Refused)
    }
}

fn associated_data(context: &[u8]) -> Vec<u8> {
    [DOMAIN, &[ROW_FORMAT], context].concat()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_stable_and_authenticated() {
        let [key, other] = [1, 2].map(|byte| RowKey::from_bytes(&[byte; KEY_BYTES]).unwrap());
        let sealed = key.seal([3; NONCE_BYTES], b"context", b"value").unwrap();
        assert_eq!(hex::encode(&sealed), include_str!("../tests/vectors/engine_row_format_1.hex").trim());
        assert_eq!(*key.open(b"context", &sealed).unwrap(), b"value");
        assert!(key.open(b"contexu", &sealed).is_err() && other.open(b"context", &sealed).is_err());
        for index in 0..sealed.len() {
            let mut altered = sealed.clone();
            altered[index] ^= 1;
            assert!(
                key.open(b"context", &altered).is_err() && key.open(b"context", &sealed[..index]).is_err()
            );
        }
    }
}
