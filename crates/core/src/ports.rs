//! Traits for injecting time and randomness. This crate defines them but never calls them.

use crate::time::Timestamp;

/// A wall clock.
pub trait Clock: Send + Sync + 'static {
    fn now(&self) -> Timestamp;
}

/// A source of cryptographically secure random bytes. On failure, implementations must terminate the process rather
/// than return.
pub trait Entropy: Send + Sync + 'static {
    fn fill(&self, bytes: &mut [u8]);
}
