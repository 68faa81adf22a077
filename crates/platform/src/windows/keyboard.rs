//! Reads the console key by key, in the mode in which it behaves like a Unix terminal.

use std::fs::File;
use std::io::{self, Write, stderr, stdin};
use std::time::Duration;

use winapi_util::console::{mode, set_mode};

use crate::terminal::{MARK_PASTES, UNMARK_PASTES};
use crate::timed_read;

// The flags of `SetConsoleMode`.
const PROCESSED_INPUT: u32 = 0x1;
const LINE_INPUT: u32 = 0x2;
const ECHO_INPUT: u32 = 0x4;
const VIRTUAL_TERMINAL_INPUT: u32 = 0x200;
const PROCESSED_OUTPUT: u32 = 0x1;
const VIRTUAL_TERMINAL_PROCESSING: u32 = 0x4;

/// Standard input without echo, line editing or signal keys. Dropping it restores them.
pub struct Keyboard {
    screen: File,
    input_mode: u32,
    output_mode: u32,
}

impl Keyboard {
    /// Returns `None` without a console that handles escape sequences. The console decides that, whatever `TERM` says.
    pub fn open(_marks_pastes: bool) -> io::Result<Option<Keyboard>> {
        let Ok(input_mode) = mode(stdin()) else { return Ok(None) };
        let screen = File::options().read(true).write(true).open("CONOUT$")?;
        let output_mode = mode(&screen)?;
        if set_mode(&screen, output_mode | PROCESSED_OUTPUT | VIRTUAL_TERMINAL_PROCESSING).is_err() {
            return Ok(None);
        }
        let mut keyboard = Keyboard { screen, input_mode, output_mode };
        let raw = input_mode & !(PROCESSED_INPUT | LINE_INPUT | ECHO_INPUT);
        set_mode(stdin(), raw | VIRTUAL_TERMINAL_INPUT)?;
        keyboard.show(MARK_PASTES)?;
        Ok(Some(keyboard))
    }

    /// Returns 0 after the timeout, which is in tenths of a second, or if the console is closed.
    pub fn read(&mut self, buffer: &mut [u8], timeout_tenths: Option<u8>) -> io::Result<usize> {
        let timeout = timeout_tenths.map(|tenths| Duration::from_millis(100) * u32::from(tenths));
        timed_read::read(stdin(), &self.screen, buffer, timeout)
    }

    pub fn show(&mut self, text: &[u8]) -> io::Result<()> {
        // Only the standard streams convert UTF-8 for the console. A file is subject to its code page.
        if mode(stderr()).is_ok() { stderr().write_all(text) } else { self.screen.write_all(text) }
    }

    /// Restores the console. The caller then fails, because Windows has no process group to signal.
    pub fn interrupt(self) -> io::Result<()> {
        drop(self);
        Ok(())
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        // These fail only if the console is gone.
        let _ = self.show(UNMARK_PASTES);
        let _ = self.show(b"\r\n");
        let _ = set_mode(stdin(), self.input_mode);
        let _ = set_mode(&self.screen, self.output_mode);
    }
}
