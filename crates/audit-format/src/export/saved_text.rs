//! Reads ASCII lines as editors, mail programs and PowerShell save them: with a byte-order mark, in UTF-16, with CRLF,
//! with blank lines, or without the last line feed.

use std::io::{self, BufRead, BufReader, Read};

use super::ExportFault;
use crate::lines::{ForwardLines, Line};

/// Stands for any character outside ASCII, which no line of an export has.
const NOT_ASCII: u8 = 0xff;

pub(super) struct SavedLines<'a> {
    lines: ForwardLines<Box<dyn BufRead + 'a>>,
    /// The number of the line that was returned last, starting at 1.
    pub(super) number: u64,
}

impl<'a> SavedLines<'a> {
    pub(super) fn new(mut file: impl Read + 'a) -> io::Result<SavedLines<'a>> {
        let mut start = Vec::new();
        (&mut file).take(3).read_to_end(&mut start)?;
        let (mark_bytes, unit): (usize, Option<Unit>) = match start.as_slice() {
            [0xef, 0xbb, 0xbf] => (3, None),
            [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
            [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
            _ => (0, None),
        };
        let bytes = BufReader::new(io::Cursor::new(start.split_off(mark_bytes)).chain(file));
        let text: Box<dyn BufRead + 'a> = match unit {
            Some(unit) => Box::new(BufReader::new(Utf16 { bytes, unit })),
            None => Box::new(bytes),
        };
        Ok(SavedLines { lines: ForwardLines::new(text), number: 0 })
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

type Unit = fn([u8; 2]) -> u16;

struct Utf16<R> {
    bytes: R,
    unit: Unit,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let mut pairs = Vec::new();
        (&mut self.bytes).take(2 * out.len() as u64).read_to_end(&mut pairs)?;
        for (byte, pair) in out.iter_mut().zip(pairs.chunks(2)) {
            let unit = pair.try_into().ok().map(self.unit);
            *byte = unit.and_then(|unit| u8::try_from(unit).ok()).filter(u8::is_ascii).unwrap_or(NOT_ASCII);
        }
        Ok(pairs.len().div_ceil(2))
    }
}
