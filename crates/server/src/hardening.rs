//! Protects keys and plaintext in memory by disabling core dumps, and `ptrace` and `/proc/<pid>/mem` access by other
//! processes of the same user.
//!
//! Root can still read everything; see the threat model in `SECURITY.md`.

use std::io;

use rustix::process::{DumpableBehavior, Resource, Rlimit, set_dumpable_behavior, setrlimit};

/// The operating system rejected a hardening step. This prevents startup.
#[derive(Debug, thiserror::Error)]
pub enum HardeningError {
    #[error("can't make the process undumpable (PR_SET_DUMPABLE): {0}")]
    Undumpable(#[source] io::Error),
    #[error("can't disable core dumps (RLIMIT_CORE): {0}")]
    CoreLimit(#[source] io::Error),
}

/// Disables core dumps and tracing of this process. Call it before reading any secret.
///
/// # Errors
/// Fails if a system call fails. The caller must then exit.
pub fn harden_process() -> Result<(), HardeningError> {
    let no_core = Rlimit { current: Some(0), maximum: Some(0) };
    setrlimit(Resource::Core, no_core).map_err(|error| HardeningError::CoreLimit(error.into()))?;
    hide_process()
}

/// Hides this process's memory and environment from other processes of the same user. Unlike the core limit, this is
/// not inherited across `exec`.
///
/// # Errors
/// Returns [`HardeningError::Undumpable`] if the system call fails.
pub fn hide_process() -> Result<(), HardeningError> {
    set_dumpable_behavior(DumpableBehavior::NotDumpable)
        .map_err(|error| HardeningError::Undumpable(error.into()))
}
