//! The user's directories. The XDG variables apply on every platform.

use std::io;
use std::path::PathBuf;

use crate::environment::variable;
use crate::{PROGRAM, os};

#[must_use]
pub fn home() -> Option<PathBuf> {
    named_by(os::files::HOME)
}

/// This program's folder for saved logins. It may not exist yet.
#[must_use]
pub fn config() -> Option<PathBuf> {
    Some(named_by("XDG_CONFIG_HOME").or_else(os::files::config_home)?.join(PROGRAM))
}

/// This program's folder for data that it can fetch again. It may not exist yet.
#[must_use]
pub fn cache() -> Option<PathBuf> {
    Some(named_by("XDG_CACHE_HOME").or_else(os::files::cache_home)?.join(PROGRAM))
}

/// A directory for plaintext, which other users may share. On Linux it is a tmpfs. macOS and Windows have none by
/// default, so there the user must choose a directory.
pub fn memory() -> io::Result<PathBuf> {
    os::memory_dir(named_by("XDG_RUNTIME_DIR"))
}

pub(crate) fn named_by(name: &str) -> Option<PathBuf> {
    variable(name).filter(|path| !path.is_empty()).map(PathBuf::from)
}
