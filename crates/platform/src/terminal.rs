//! The terminal and the standard streams.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use signal_hook::flag::register_conditional_default;

pub use crate::os::keyboard::Keyboard;
pub use crate::os::stdin_peer_name;
use crate::os::streams::INTERRUPTIONS;
pub use crate::os::streams::{from_background, is_foreground, is_raw, stdin_has_data, width};

/// Turn xterm's bracketed paste mode on and off.
pub(crate) const MARK_PASTES: &[u8] = b"\x1b[?2004h";
pub(crate) const UNMARK_PASTES: &[u8] = b"\x1b[?2004l";

/// Handlers for the signals that would end this process before it has cleaned up.
pub struct Interruptions {
    may_terminate: Arc<AtomicBool>,
}

impl Interruptions {
    pub fn handle() -> io::Result<Interruptions> {
        let may_terminate = Arc::new(AtomicBool::new(true));
        for signal in INTERRUPTIONS {
            register_conditional_default(signal, Arc::clone(&may_terminate))?;
        }
        Ok(Interruptions { may_terminate })
    }

    pub fn ignore_during<T>(&self, work: impl FnOnce() -> T) -> T {
        self.may_terminate.store(false, Ordering::SeqCst);
        let result = work();
        self.may_terminate.store(true, Ordering::SeqCst);
        result
    }
}
