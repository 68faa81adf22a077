//! Reads the terminal key by key.

use std::fs::File;
use std::io::{self, Write, stdin};
use std::os::fd::AsFd;

use rustix::io::retry_on_intr;
use rustix::process::{Signal, getpgrp, kill_current_process_group};
use rustix::termios::{
    InputModes, LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr,
};

use crate::terminal::{MARK_PASTES, UNMARK_PASTES};

/// Standard input without echo, line editing or signal keys. Dropping it restores them and discards unread input.
pub struct Keyboard {
    original: Termios,
    raw: Termios,
    screen: File,
    marks_pastes: bool,
}

impl Keyboard {
    /// Returns `None` on a system that offers only whole lines.
    pub fn open(marks_pastes: bool) -> io::Result<Option<Keyboard>> {
        let screen = File::options().write(true).open("/dev/tty");
        let screen = screen.or_else(|_| io::stderr().as_fd().try_clone_to_owned().map(File::from))?;
        let original = tcgetattr(stdin())?;
        let mut raw = original.clone();
        raw.local_modes -= LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG | LocalModes::IEXTEN;
        raw.input_modes -= InputModes::ICRNL;
        tcsetattr(stdin(), OptionalActions::Now, &raw)?;
        let mut keyboard = Keyboard { original, raw, screen, marks_pastes };
        if marks_pastes {
            keyboard.show(MARK_PASTES)?;
        }
        Ok(Some(keyboard))
    }

    /// Returns 0 after the timeout, which is in tenths of a second, or if the terminal is closed.
    pub fn read(&mut self, buffer: &mut [u8], timeout_tenths: Option<u8>) -> io::Result<usize> {
        self.raw.special_codes[SpecialCodeIndex::VMIN] = u8::from(timeout_tenths.is_none());
        self.raw.special_codes[SpecialCodeIndex::VTIME] = timeout_tenths.unwrap_or(0);
        tcsetattr(stdin(), OptionalActions::Now, &self.raw)?;
        Ok(retry_on_intr(|| rustix::io::read(stdin(), &mut *buffer))?)
    }

    pub fn show(&mut self, text: &[u8]) -> io::Result<()> {
        self.screen.write_all(text)
    }

    /// Restores the terminal, and then sends the signal that it would have sent for Ctrl-C.
    pub fn interrupt(self) -> io::Result<()> {
        drop(self);
        if tcgetpgrp(stdin()) == Ok(getpgrp()) {
            kill_current_process_group(Signal::INT)?;
        }
        Ok(())
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        // These fail only if the terminal is gone.
        if self.marks_pastes {
            let _ = self.show(UNMARK_PASTES);
        }
        let _ = self.show(b"\n");
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &self.original);
    }
}
