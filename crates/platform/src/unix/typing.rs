//! Passes every key from the real terminal to a child's pseudo-terminal, which then does the editing and signalling.

use std::fs::File;
use std::io::{self, Write, stdin};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use nix::sys::select::{FdSet, select};
use nix::sys::time::{TimeVal, TimeValLike};
use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::process::{Signal, kill_current_process_group};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};

use super::streams::{from_background, is_foreground};
use crate::captured::IS_TYPING;

/// Interval between checks of whether a shell has moved this process to the foreground.
const CHECK_INTERVAL_MS: u16 = 100;
/// Time for the child's last output to reach the screen, before the shell prints its prompt.
const SUSPEND_DELAY: Duration = Duration::from_millis(50);

/// Keeps the real terminal raw while this process is in the foreground. Dropping it restores the terminal.
pub(super) struct Typing(Arc<Mutex<Modes>>);

struct Modes {
    original: Termios,
    is_raw: bool,
    has_ended: bool,
}

impl Modes {
    /// Returns whether this process may read the terminal.
    fn claim(&mut self) -> bool {
        if !is_foreground() {
            self.is_raw = false;
        } else if !self.is_raw {
            let mut raw = self.original.clone();
            raw.make_raw();
            self.is_raw = from_background(|| tcsetattr(stdin(), OptionalActions::Now, &raw)).is_ok();
        }
        self.is_raw
    }

    /// Fails only if the terminal is gone.
    fn restore(&mut self) {
        if std::mem::take(&mut self.is_raw) {
            let _ = from_background(|| tcsetattr(stdin(), OptionalActions::Now, &self.original));
        }
    }
}

impl Typing {
    pub(super) fn start(master: File) -> io::Result<Typing> {
        let modes = Modes { original: tcgetattr(stdin())?, is_raw: false, has_ended: false };
        let typing = Typing(Arc::new(Mutex::new(modes)));
        typing.0.lock().claim();
        let modes = Arc::clone(&typing.0);
        thread::Builder::new().name("typing".to_owned()).spawn(move || forward(&modes, master))?;
        Ok(typing)
    }

    /// Stops this process until the shell resumes it.
    pub(super) fn suspend(&self) {
        thread::park_timeout(SUSPEND_DELAY);
        let mut modes = self.0.lock();
        modes.restore();
        let _ = kill_current_process_group(Signal::TSTP);
        modes.claim();
    }
}

impl Drop for Typing {
    fn drop(&mut self) {
        let mut modes = self.0.lock();
        modes.has_ended = true;
        modes.restore();
    }
}

/// Reads only under the lock and only what has arrived, so that it never takes input from the next program.
fn forward(modes: &Mutex<Modes>, mut master: File) -> io::Result<()> {
    let input = stdin();
    // On macOS, `poll` does not support /dev/tty.
    let is_ready = |timeout_ms: u16| {
        let mut inputs = FdSet::new();
        inputs.insert(input.as_fd());
        let mut timeout = TimeVal::milliseconds(timeout_ms.into());
        select(None, &mut inputs, None, None, &mut timeout).is_ok_and(|count| count > 0)
    };
    let mut keys = [0; 1_024];
    loop {
        is_ready(CHECK_INTERVAL_MS);
        let mut modes = modes.lock();
        if modes.has_ended {
            return Ok(());
        }
        if !modes.claim() {
            drop(modes);
            thread::park_timeout(Duration::from_millis(CHECK_INTERVAL_MS.into()));
        } else if is_ready(0) {
            let count = match rustix::io::read(&input, &mut keys) {
                Ok(0) => return Ok(()),
                Err(Errno::INTR | Errno::AGAIN) => 0,
                read => read?,
            };
            drop(modes);
            let keys = keys.split_at(count).0;
            if let Some(last) = keys.last() {
                IS_TYPING.store(!matches!(last, b'\r' | b'\n'), Ordering::SeqCst);
            }
            master.write_all(keys)?;
        }
    }
}
