//! Proposals that write no audit record.

use std::pin::Pin;

/// Proposes a command that has already been audited, or that needs no audit record.
///
/// Only a crate that depends on this one can import the trait and call its method. Frontends hold the replica that
/// implements it, and `cargo xtask tidy` refuses them that dependency. Never re-export the trait.
pub trait ProposeRecorded<Command> {
    type Output;

    fn propose_recorded(&self, command: Command) -> Pin<Box<dyn Future<Output = Self::Output> + Send + '_>>;
}
