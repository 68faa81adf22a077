//! Opens backup files, skipping the byte-order mark that Windows tools may add.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

const UTF_8_BOM: [u8; 3] = *b"\xef\xbb\xbf";
const UTF_16_BOMS: [[u8; 2]; 2] = [*b"\xff\xfe", *b"\xfe\xff"];
const UTF_16_ERROR: &str = "the file starts with a UTF-16 byte-order mark, as written by PowerShell's `>`; convert it to UTF-8, \
 and use `hyperion-vault backup FILE` for future backups";

/// Opens the file and skips a UTF-8 byte-order mark.
///
/// # Errors
/// Fails if the file is unreadable or encoded as UTF-16.
pub fn open(path: &Path) -> io::Result<File> {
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
