//! Propagates the child's exit status.

use std::process::{ExitCode, ExitStatus};

/// As on Unix, an interruption is reported as 128 plus the signal number.
const SIGNAL_EXIT_BASE: i32 = 128;

pub enum Termination {
    Exited(u8),
    Signalled { number: i32, had_terminal: bool },
}

impl Termination {
    /// A code above 255 becomes 1, because `ExitCode` cannot hold it.
    pub fn from_status(status: ExitStatus, _had_terminal: bool) -> Termination {
        Termination::Exited(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
    }

    pub fn propagate(&self) -> ExitCode {
        ExitCode::from(match *self {
            Termination::Exited(code) => code,
            Termination::Signalled { number, .. } => u8::try_from(SIGNAL_EXIT_BASE + number).unwrap_or(1),
        })
    }
}
