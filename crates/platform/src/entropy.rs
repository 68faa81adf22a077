//! The operating system's random generator.

use hyperion_vault_core::ports::Entropy;

/// The operating system's cryptographically secure generator.
#[derive(Debug, Clone, Copy, Default)]
pub struct OsEntropy;

impl Entropy for OsEntropy {
    /// Aborts the process if the generator fails, because keys and tokens would otherwise be predictable.
    #[expect(clippy::disallowed_methods, reason = "this adapter implements the entropy port")]
    fn fill(&self, bytes: &mut [u8]) {
        if let Err(error) = getrandom::fill(bytes) {
            tracing::error!(%error, "the system random number generator failed; aborting");
            std::process::abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fills_entire_buffer_with_fresh_bytes() {
        let (mut first, mut second) = ([0u8; 64], [0u8; 64]);
        OsEntropy.fill(&mut first);
        OsEntropy.fill(&mut second);
        assert_ne!(first, second);
        // The probability that a half is all zeros by chance is 2^-256.
        assert!(first.chunks(32).all(|half| half.iter().any(|byte| *byte != 0)));
    }
}
