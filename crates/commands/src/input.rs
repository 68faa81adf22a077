//! Reads files and environment variables, handling text encodings and size limits.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context, ensure};
use hyperion_vault_core::text_file;
pub(crate) use hyperion_vault_platform::environment::{environment, variable};
use zeroize::Zeroizing;

pub const TOKEN_FILE_BYTES_MAX: u64 = 4_096;
const FIRST_BUFFER_BYTES: u64 = 16 * 1024;

/// Reads a text file of at most `bytes_max` bytes.
///
/// # Errors
/// Fails if the file is unreadable, too large or not text.
pub fn read_text(path: &Path, bytes_max: u64) -> anyhow::Result<Zeroizing<String>> {
    text_file::decode(&read(path, bytes_max)?).with_context(|| path.display().to_string())
}

/// Reads a PEM file of certificates or keys.
///
/// # Errors
/// Fails if the file is unreadable, too large or cannot be decoded.
pub(crate) fn read_pem(path: &Path, bytes_max: u64) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    text_file::decode_pem(&read(path, bytes_max)?).with_context(|| path.display().to_string())
}

/// Reads a binary file, or standard input for `-`.
///
/// # Errors
/// Fails if the file is unreadable or too large.
pub fn read_bytes(path: &Path, bytes_max: u64) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    match path == Path::new("-") {
        true => read_from(io::stdin().lock(), path, bytes_max),
        false => read(path, bytes_max),
    }
}

fn read(path: &Path, bytes_max: u64) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let file = File::open(path).with_context(|| path.display().to_string())?;
    read_from(file, path, bytes_max)
}

/// Names a file for use in messages.
pub fn display_name(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

/// Grows the buffer itself, because reallocation would leave unwiped copies. Wiping covers a buffer's whole capacity, so
/// one of `bytes_max` would be slow for a small file.
fn read_from(mut file: impl Read, path: &Path, bytes_max: u64) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::new());
    let mut capacity = FIRST_BUFFER_BYTES;
    loop {
        capacity = capacity.min(bytes_max + 1);
        let mut larger = Zeroizing::new(Vec::with_capacity(usize::try_from(capacity)?));
        larger.extend_from_slice(&bytes);
        bytes = larger;
        let room = capacity - bytes.len() as u64;
        file.by_ref().take(room).read_to_end(&mut bytes).with_context(|| display_name(path))?;
        if (bytes.len() as u64) < capacity {
            return Ok(bytes);
        }
        ensure!(capacity <= bytes_max, "{} is larger than {bytes_max} bytes", display_name(path));
        capacity *= 4;
    }
}

/// Returns `None` if the variable is unset, empty or not UTF-8.
pub fn env_text(name: &str) -> Option<Zeroizing<String>> {
    let text = Zeroizing::new(variable(name)?.into_string().ok()?);
    let text = text_file::without_mark(&text);
    Some(Zeroizing::new(text.to_owned())).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MAX: u64 = 1 << 20;

    /// Importing a small file allocated and wiped the 16 MiB that a file may have.
    #[test]
    fn the_buffer_is_in_proportion_to_the_file() {
        for length in [0, 100, 16_383, 16_384, 16_385, 100_000, 1 << 20] {
            let file = Vec::from_iter((0..=250).cycle().take(length));
            let bytes = read_from(file.as_slice(), Path::new("file"), BYTES_MAX).unwrap();
            assert!(*bytes == file, "{length}");
            assert!(bytes.capacity() <= 4 * length.max(4_096), "{length}: {}", bytes.capacity());
        }
    }

    #[test]
    fn refuses_a_file_above_the_limit() {
        let error = read_from(io::repeat(0).take(BYTES_MAX + 1), Path::new("file"), BYTES_MAX).unwrap_err();
        assert_eq!(error.to_string(), "file is larger than 1048576 bytes");
    }
}
