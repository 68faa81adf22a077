//! Free disk space.

use std::io;
use std::path::Path;

/// Returns the bytes available to this process at `path`, or `u64::MAX` if the file system reports no size (an
/// unbounded tmpfs, some network file systems).
pub(crate) fn free_bytes(path: &Path) -> io::Result<u64> {
    let file_system = rustix::fs::statvfs(path)?;
    Ok(match file_system.f_blocks {
        0 => u64::MAX,
        _ => file_system.f_bavail.saturating_mul(file_system.f_frsize),
    })
}
