//! Propagates the child's exit status.

use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};

use rustix::process::{Signal, kill_current_process_group};
use signal_hook::low_level::emulate_default_handler;

/// Shells report death by a signal as 128 plus the signal number.
const SIGNAL_EXIT_BASE: i32 = 128;
/// A shell only aborts a script on these signals if the command itself died from them.
const KEYBOARD_SIGNALS: [Signal; 2] = [Signal::INT, Signal::QUIT];
/// PID 1 cannot be terminated by a signal's default action.
const INIT_PID: u32 = 1;

pub enum Termination {
    Exited(u8),
    Signalled {
        number: i32,
        /// The child was in the foreground, so only its group received keyboard signals.
        had_terminal: bool,
    },
}

impl Termination {
    pub fn from_status(status: ExitStatus, had_terminal: bool) -> Termination {
        match (status.code(), status.signal()) {
            (None, Some(number)) => Termination::Signalled { number, had_terminal },
            (code, _) => Termination::Exited(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)),
        }
    }

    /// Re-raises SIGINT or SIGQUIT, and otherwise returns the exit code.
    pub fn propagate(&self) -> ExitCode {
        let (number, had_terminal) = match *self {
            Termination::Exited(code) => return ExitCode::from(code),
            Termination::Signalled { number, had_terminal } => (number, had_terminal),
        };
        let keyboard_signal = KEYBOARD_SIGNALS.into_iter().find(|signal| signal.as_raw() == number);
        if let Some(signal) = keyboard_signal.filter(|_| std::process::id() != INIT_PID) {
            if had_terminal {
                // Pass the signal to the calling script, which would normally have received it too.
                let _ = kill_current_process_group(signal);
            }
            let _ = emulate_default_handler(number);
        }
        ExitCode::from(u8::try_from(SIGNAL_EXIT_BASE + number).unwrap_or(1))
    }
}
