//! Verifies ES512 signatures (RFC 7518, section 3.4), which the JWT library does not implement.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};

/// `point` is an uncompressed P-521 public key, and `signature` is R followed by S.
#[must_use]
pub fn is_valid_es512(point: &[u8], message: &[u8], signature: &[u8]) -> bool {
    UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, point).verify(message, signature).is_ok()
}
