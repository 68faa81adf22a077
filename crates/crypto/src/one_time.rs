//! Encryption of one-time values under a key derived from their access code. Only the recipient has the code, so access
//! to the disk or the KMS is not enough to decrypt them.

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::ZeroizeOnDrop;

use crate::cipher::{self, NONCE_BYTES};
use crate::envelope::{OpenError, SealError};
use crate::key_bytes::{KEY_BYTES, KeyBytes};
use crate::plaintext::Plaintext;

/// Format version written by [`OneTimeCode::seal`] as the first byte of its output:
///
/// ```text
/// format u8 | nonce, 24 bytes | ciphertext, as long as the plaintext | tag, 16 bytes
/// ```
pub const ONE_TIME_FORMAT: u8 = 1;

/// HKDF label for deriving the encryption key from the code.
const KEY_LABEL: &[u8] = b"hyperion-vault one-time answer: key, v1";
/// Domain separator. The trailing NUL ensures that no label is a prefix of another.
const DOMAIN: &[u8] = b"hyperion-vault one-time answer\0";

/// A random 32-byte code that decrypts a one-time value. Zeroized on drop.
#[derive(ZeroizeOnDrop)]
pub struct OneTimeCode(KeyBytes);

impl OneTimeCode {
    /// Initializes the code in place. `fill` must write the entire buffer, with random bytes or a client-supplied code.
    #[must_use]
    pub fn init_with(fill: impl FnOnce(&mut [u8; KEY_BYTES])) -> OneTimeCode {
        OneTimeCode(KeyBytes::init_with(fill))
    }

    /// Returns the raw code. Any copy must be zeroized after use.
    #[must_use]
    pub fn expose(&self) -> &[u8; KEY_BYTES] {
        self.0.expose()
    }

    /// Encrypts `plaintext` under this code. `nonce` must be random.
    ///
    /// Cannot fail for plaintexts within the vault's size limits.
    pub fn seal(&self, nonce: [u8; NONCE_BYTES], plaintext: &Plaintext) -> Result<Vec<u8>, SealError> {
        let aad = associated_data(ONE_TIME_FORMAT);
        let ciphertext =
            cipher::encrypt(self.key().expose(), &nonce, &aad, plaintext.expose()).map_err(|_| SealError)?;
        Ok([[ONE_TIME_FORMAT].as_slice(), nonce.as_slice(), ciphertext.as_slice()].concat())
    }

    /// Authenticates and decrypts a value that was sealed with this code.
    pub fn open(&self, sealed: &[u8]) -> Result<Plaintext, OpenError> {
        let (format, rest) = sealed.split_first().ok_or(OpenError::Refused)?;
        if *format != ONE_TIME_FORMAT {
            return Err(OpenError::UnknownFormat(*format));
        }
        let (nonce, ciphertext) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(OpenError::Refused)?;
        cipher::decrypt(self.key().expose(), nonce, &associated_data(*format), ciphertext)
            .map(Plaintext::from)
            .map_err(|_| OpenError::Refused)
    }

    #[expect(clippy::expect_used, reason = "HKDF-SHA256 supports up to 8,160 output bytes")]
    fn key(&self) -> KeyBytes {
        let hkdf = Hkdf::<Sha256>::new(None, self.0.expose());
        KeyBytes::init_with(|key| hkdf.expand(KEY_LABEL, key).expect("output length is valid for HKDF"))
    }
}

fn associated_data(format: u8) -> Vec<u8> {
    [DOMAIN, &[format]].concat()
}
