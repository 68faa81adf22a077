//! How `run` ends: as its program did.

use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};

use rustix::process::{Signal, kill_current_process_group};
use signal_hook::low_level::emulate_default_handler;

/// What a shell adds to the number of the signal that ended a program.
const SIGNALLED: i32 = 128;
/// Signals of the terminal's keys. A shell that runs a script ends with it only if the command ended by the very signal.
const OF_KEYS: [Signal; 2] = [Signal::INT, Signal::QUIT];
/// The first process of a container, which no signal ends that it doesn't listen for.
const PROCESS_1: u32 = 1;

pub(super) enum Ending {
    Exited(u8),
    Signalled {
        number: i32,
        /// The program had the terminal, so that the keys were pressed for it alone.
        had_terminal: bool,
    },
}

impl Ending {
    pub(super) fn of(status: ExitStatus, had_terminal: bool) -> Ending {
        match (status.code(), status.signal()) {
            (None, Some(number)) => Ending::Signalled { number, had_terminal },
            (code, _) => Ending::Exited(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)),
        }
    }

    /// Ends this process by the signal if it was one of the keys', and says else what to exit with.
    pub(super) fn follow(&self) -> ExitCode {
        let (number, had_terminal) = match *self {
            Ending::Exited(code) => return ExitCode::from(code),
            Ending::Signalled { number, had_terminal } => (number, had_terminal),
        };
        let of_keys = OF_KEYS.into_iter().find(|signal| signal.as_raw() == number);
        if let Some(signal) = of_keys.filter(|_| std::process::id() != PROCESS_1) {
            if had_terminal {
                // The script that this command stands in would have had it too.
                let _ = kill_current_process_group(signal);
            }
            let _ = emulate_default_handler(number);
        }
        ExitCode::from(u8::try_from(SIGNALLED + number).unwrap_or(1))
    }
}
