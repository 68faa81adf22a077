//! What macOS does differently from Linux.

use std::io;
use std::path::PathBuf;

use rustix::process::{Pid, Signal};

/// `ARG_MAX` since macOS 11. A single variable has no limit of its own.
const ARGUMENT_BYTES_MAX: usize = 1024 * 1024;

pub(super) const OWN_SIGNALS: [(Signal, &str, bool); 0] = [];

pub(super) fn real_time_signals() -> impl Iterator<Item = Signal> {
    std::iter::empty()
}

/// Detects only an ignored SIGHUP, as under `nohup`. No safe call reads a signal's action, so a child that inherits
/// the action signals itself.
pub(super) fn ignored_signals() -> u64 {
    let probe = std::process::Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).env_clear().output();
    u64::from(probe.is_ok_and(|probe| probe.status.success())) << (Signal::HUP.as_raw() - 1)
}

/// Only launchd inherits orphans.
pub(super) fn children() -> Vec<Pid> {
    Vec::new()
}

#[must_use]
pub fn variable_bytes_max() -> usize {
    ARGUMENT_BYTES_MAX
}

#[must_use]
pub fn environment_bytes_max() -> usize {
    ARGUMENT_BYTES_MAX
}

pub(crate) fn hide_process() -> io::Result<()> {
    Ok(())
}

pub(crate) fn memory_dir(chosen: Option<PathBuf>) -> io::Result<PathBuf> {
    let advice =
        "macOS has no memory file system; set XDG_RUNTIME_DIR to a RAM disk or a folder on an encrypted disk";
    chosen.ok_or_else(|| io::Error::other(advice))
}

#[must_use]
pub fn stdin_peer_name() -> Option<String> {
    None
}
