//! SHA-256 from aws-lc, whose assembly is faster than `sha2` on CPUs without SHA extensions.

use aws_lc_rs::digest::{Context, SHA256};

/// Hashes the concatenation of `parts`. They may be secret: aws-lc zeroizes its state.
#[must_use]
pub fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    parts.iter().for_each(|part| context.update(part));
    let mut hash = [0; 32];
    hash.copy_from_slice(context.finish().as_ref());
    hash
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    #[test]
    fn matches_an_independent_implementation() {
        for length in 0..200_u8 {
            let bytes = Vec::from_iter(0..length);
            let (start, end) = bytes.split_at(bytes.len() / 3);
            assert_eq!(sha256(&[start, end]), <[u8; 32]>::from(Sha256::digest(&bytes)), "{length}");
        }
    }
}
