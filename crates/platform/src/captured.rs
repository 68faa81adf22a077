//! The output of a child, for this process to filter and pass on.

use std::io::{self, Read};

use crate::os::streams::write_all;

/// One of this process's output streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    Output,
    Error,
}

impl Stream {
    /// Writes without a buffer, even while a child owns the terminal.
    pub fn write_all(self, bytes: &[u8]) -> io::Result<()> {
        write_all(self, bytes)
    }

    #[must_use]
    pub fn is_terminal(self) -> bool {
        match self {
            Stream::Output => io::IsTerminal::is_terminal(&io::stdout()),
            Stream::Error => io::IsTerminal::is_terminal(&io::stderr()),
        }
    }
}

pub struct Captured {
    /// Blocks until the child writes. A pseudo-terminal ends with an error instead of an empty read.
    pub source: Box<dyn Read + Send>,
    /// Where the child would have written.
    pub destination: Stream,
}
