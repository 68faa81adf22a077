//! Protects keys and plaintext in memory from core dumps and, on Linux, from other processes of the same user.
//!
//! Root can still read everything; see the threat model in `SECURITY.md`.

use std::io;

use crate::os;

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
    os::disable_core_dumps().map_err(HardeningError::CoreLimit)?;
    hide_process()
}

/// On Linux, hides this process's memory and environment from other processes of the same user. Unlike the core limit,
/// this is not inherited across `exec`.
///
/// # Errors
/// Returns [`HardeningError::Undumpable`] if the system call fails.
pub fn hide_process() -> Result<(), HardeningError> {
    os::hide_process().map_err(HardeningError::Undumpable)
}
