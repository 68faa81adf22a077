//! Windows.

pub(crate) mod command;
pub(crate) mod files;
pub(crate) mod keyboard;
pub(crate) mod program;
pub(crate) mod signals;
pub(crate) mod streams;
pub(crate) mod termination;

use std::io;
use std::path::PathBuf;

/// Crash dumps are a setting of the system.
pub(crate) fn disable_core_dumps() -> io::Result<()> {
    Ok(())
}

pub(crate) fn hide_process() -> io::Result<()> {
    Ok(())
}

pub(crate) fn memory_dir(chosen: Option<PathBuf>) -> io::Result<PathBuf> {
    let advice = "Windows has no memory file system; set XDG_RUNTIME_DIR to a RAM disk or a folder on an encrypted disk";
    chosen.ok_or_else(|| io::Error::other(advice))
}

#[must_use]
pub fn stdin_peer_name() -> Option<String> {
    None
}

/// Windows has no sessions.
#[must_use]
pub fn lead_session_if_asked() -> Option<std::process::ExitCode> {
    None
}

/// Windows cannot replace a process, and its shells remove a variable that is set to nothing.
pub(crate) fn restart_without(_names: &[std::ffi::OsString]) {}
