//! Reads the lines of a log with bounded memory use.

use std::io::{self, BufRead, Read};

use crate::chain::LINE_BYTES_MAX;

/// A line, excluding its newline.
#[derive(Debug, PartialEq, Eq)]
pub enum Line<'a> {
    Complete(&'a [u8]),
    /// A final line with no terminating newline.
    Torn(&'a [u8]),
    /// The line exceeds [`LINE_BYTES_MAX`], so it cannot be a valid record.
    TooLong,
}

/// Reads lines in file order.
pub struct ForwardLines<R> {
    reader: R,
    buffer: Vec<u8>,
}

impl<R: BufRead> ForwardLines<R> {
    pub fn new(reader: R) -> ForwardLines<R> {
        ForwardLines { reader, buffer: Vec::new() }
    }

    /// Returns the next line, or `None` at the end of the file.
    #[expect(clippy::should_implement_trait, reason = "an iterator cannot lend its buffer")]
    pub fn next(&mut self) -> io::Result<Option<Line<'_>>> {
        let limit = LINE_BYTES_MAX + 1;
        self.buffer.clear();
        (&mut self.reader).take(limit as u64).read_until(b'\n', &mut self.buffer)?;
        Ok(match self.buffer.split_last() {
            None => None,
            Some((b'\n', line)) => Some(Line::Complete(line)),
            Some(_) if self.buffer.len() == limit => Some(Line::TooLong),
            Some(_) => Some(Line::Torn(&self.buffer)),
        })
    }
}
