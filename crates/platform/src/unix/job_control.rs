//! Job control: moves the child to the foreground so that only it receives Ctrl-C.

use std::fs::File;
use std::io::{IsTerminal, stdin, stdout};

use rustix::process::{Pid, Signal, getpgrp, kill_current_process_group, kill_process_group};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use super::streams::from_background;

pub(super) struct Terminal {
    device: File,
    is_lent: bool,
}

impl Terminal {
    /// Returns `None` if there is no controlling terminal.
    pub(super) fn controlling() -> Option<Terminal> {
        let device = File::open("/dev/tty").ok()?;
        Some(Terminal { device, is_lent: false })
    }

    /// In a pipeline such as `run … | less`, the pager needs the terminal.
    pub(super) fn is_interactive(&self) -> bool {
        stdin().is_terminal() && stdout().is_terminal() && self.is_foreground()
    }

    fn is_foreground(&self) -> bool {
        tcgetpgrp(&self.device) == Ok(getpgrp())
    }

    /// Moves a group to the foreground, and resumes it in case terminal access stopped it.
    pub(super) fn lend(&mut self, group: Pid) {
        self.is_lent = self.set_foreground(group);
        let _ = kill_process_group(group, Signal::CONT);
    }

    /// Reclaims the foreground and returns whether the child had it.
    pub(super) fn reclaim(&mut self) -> bool {
        let was_lent = std::mem::take(&mut self.is_lent);
        if was_lent {
            self.set_foreground(getpgrp());
        }
        was_lent
    }

    /// Blocks SIGTTOU, which would stop a background process that calls `tcsetpgrp`.
    fn set_foreground(&self, group: Pid) -> bool {
        from_background(|| tcsetpgrp(&self.device, group)).is_ok()
    }

    /// Suspends this process along with the child until the shell resumes it. A child that only stopped for terminal
    /// access is moved to the foreground instead.
    pub(super) fn stop_with(&mut self, group: Pid) {
        if self.is_lent || !self.is_foreground() {
            self.reclaim();
            let _ = kill_current_process_group(Signal::TSTP);
        }
        match self.is_foreground() {
            true => self.lend(group),
            false => drop(kill_process_group(group, Signal::CONT)),
        }
    }
}
