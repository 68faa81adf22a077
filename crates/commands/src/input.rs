//! Reads files and environment variables, handling text encodings and size limits.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context, bail};
use hyperion_vault_core::text_file;
pub(crate) use hyperion_vault_platform::environment::{environment, variable};
use zeroize::Zeroizing;

pub const TOKEN_FILE_BYTES_MAX: u64 = 4_096;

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

/// Preallocates the buffer, because reallocation would leave unwiped copies.
fn read_from(file: impl Read, path: &Path, bytes_max: u64) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(usize::try_from(bytes_max + 1).unwrap_or(usize::MAX)));
    file.take(bytes_max + 1).read_to_end(&mut bytes).with_context(|| display_name(path))?;
    if bytes.len() as u64 > bytes_max {
        bail!("{} is larger than {bytes_max} bytes", display_name(path));
    }
    Ok(bytes)
}

/// Returns `None` if the variable is unset, empty or not UTF-8.
pub fn env_text(name: &str) -> Option<Zeroizing<String>> {
    let text = Zeroizing::new(variable(name)?.into_string().ok()?);
    let text = text_file::without_mark(&text);
    Some(Zeroizing::new(text.to_owned())).filter(|text| !text.is_empty())
}
