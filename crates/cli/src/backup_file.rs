//! Reads backup files, stripping the byte-order mark and carriage returns that Windows tools may add.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

const UTF_8_BOM: [u8; 3] = *b"\xef\xbb\xbf";
const UTF_16_BOMS: [[u8; 2]; 2] = [*b"\xff\xfe", *b"\xfe\xff"];
const UTF_16_ERROR: &str = "the file starts with a UTF-16 byte-order mark, as written by PowerShell's `>`; convert it to UTF-8, \
 and use `hyperion-vault backup FILE` for future backups";
const CARRIAGE_RETURN: u8 = b'\r';

/// Opens the file and skips a UTF-8 byte-order mark.
///
/// # Errors
/// Fails if the file is unreadable or encoded as UTF-16.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let mut file = File::open(path)?;
    let mut prefix = Vec::new();
    (&mut file).take(UTF_8_BOM.len() as u64).read_to_end(&mut prefix)?;
    if UTF_16_BOMS.iter().any(|mark| prefix.starts_with(mark)) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, UTF_16_ERROR));
    }
    let first_line = if prefix == UTF_8_BOM { UTF_8_BOM.len() as u64 } else { 0 };
    file.seek(SeekFrom::Start(first_line))?;
    Ok(file)
}

/// A reader that drops carriage returns.
pub(crate) struct StripCarriageReturns<R>(pub(crate) R);

impl<R: Read> Read for StripCarriageReturns<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.0.read(buffer)?;
            let mut kept = 0;
            for at in 0..count {
                if buffer.get(at) != Some(&CARRIAGE_RETURN) {
                    buffer.swap(kept, at);
                    kept += 1;
                }
            }
            // Returning 0 signals EOF, so read again if every byte was dropped.
            if kept > 0 || count == 0 {
                return Ok(kept);
            }
        }
    }
}

/// Removes carriage returns from a buffered chunk.
pub(crate) fn strip_carriage_returns<B: AsRef<[u8]> + FromIterator<u8>>(chunk: B) -> B {
    match chunk.as_ref().contains(&CARRIAGE_RETURN) {
        true => chunk.as_ref().iter().copied().filter(|byte| *byte != CARRIAGE_RETURN).collect(),
        false => chunk,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn lines(saved: &[u8]) -> io::Result<Vec<u8>> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("backup");
        std::fs::write(&path, saved)?;
        let mut read = Vec::new();
        StripCarriageReturns(open(&path)?).read_to_end(&mut read)?;
        Ok(read)
    }

    #[test]
    fn strips_bom_and_carriage_returns() {
        let read_lines = |saved| lines(saved).unwrap();
        for saved in [b"{1}\n{2}\n".as_slice(), b"{1}\r\n{2}\r\n", b"\xef\xbb\xbf{1}\r\n{2}\r\n"] {
            assert_eq!(read_lines(saved), b"{1}\n{2}\n");
        }
        assert_eq!((read_lines(b""), read_lines(b"\r\r"), read_lines(b"{")), (vec![], vec![], vec![b'{']));
        assert_eq!(strip_carriage_returns(b"{1}\r\n".to_vec()), b"{1}\n");
        let rejection = lines(b"\xff\xfe{\0\r\0\n\0").unwrap_err();
        assert!(rejection.to_string().contains("UTF-16 byte-order mark"));
    }
}
