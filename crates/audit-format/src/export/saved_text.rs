//! Reads ASCII lines as editors, mail programs and PowerShell save them: with a byte-order mark, in UTF-16, with CRLF,
//! with blank lines, or without the last line feed.

use std::io::{BufRead, BufReader, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;

use super::ExportFault;
use crate::lines::{ForwardLines, Line};

pub(super) struct SavedLines<'a> {
    lines: ForwardLines<Box<dyn BufRead + 'a>>,
    /// The number of the line that was returned last, starting at 1.
    pub(super) number: u64,
}

impl<'a> SavedLines<'a> {
    /// An export can be larger than memory, so it is decoded as a stream. Its lines are ASCII and hashed, so a character
    /// that the decoder replaces fails the check.
    pub(super) fn new(file: impl Read + 'a) -> SavedLines<'a> {
        let text = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(file);
        SavedLines { lines: ForwardLines::new(Box::new(BufReader::new(text))), number: 0 }
    }

    /// Returns the next line that is not blank, without the whitespace around it.
    pub(super) fn next(&mut self) -> Result<Option<Vec<u8>>, ExportFault> {
        while let Some(line) = self.lines.next()? {
            self.number += 1;
            let (Line::Complete(line) | Line::Torn(line)) = line else { return Err(ExportFault::TooLong) };
            let line = line.trim_ascii();
            if !line.is_empty() {
                return Ok(Some(line.to_vec()));
            }
        }
        Ok(None)
    }
}
