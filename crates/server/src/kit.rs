//! Tells whether the newest recovery kit still has the nodes' settings (ADR 0076).
//!
//! The command that writes a kit leaves a [`KitRecord`] in the node's data directory, and the nodes pass the newest on
//! to each other. It is not in the replicated state, so no restore changes it.

mod problems;
mod record;
#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use hyperion_vault_core::shell::ShellCommand;
use zeroize::Zeroizing;

pub(crate) use self::problems::KitProblems;
pub use self::record::{KitNames, KitRecord};

/// No larger file fits into a kit.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The command that writes a new kit. `directory` has the settings of a node that is not a systemd service.
pub fn renewal_command(directory: Option<&Path>) -> ShellCommand {
    ShellCommand::new("server init --identity hyperion-vault-kit.txt --save-kit new-kit.txt")
        .options("--dir", directory.map(Path::display))
}

/// Refuses a pipe, which would block when it is opened a second time.
fn read_file(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let found = fs::metadata(path)?;
    if !found.is_file() || found.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("not a regular file of at most {FILE_BYTES_MAX} bytes")));
    }
    // Preallocate, because reallocation would leave a copy of a secret in memory.
    let mut bytes =
        Zeroizing::new(Vec::with_capacity(usize::try_from(found.len()).map_err(io::Error::other)?));
    File::open(path)?.take(found.len()).read_to_end(&mut bytes)?;
    Ok(bytes)
}
