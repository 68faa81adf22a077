//! The environment variables of this process.

use std::ffi::OsString;

#[expect(clippy::disallowed_methods, reason = "the only module that reads the environment")]
pub fn environment() -> impl Iterator<Item = (OsString, OsString)> {
    std::env::vars_os()
}

/// On Windows, the case of `name` is ignored.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the only module that reads the environment")]
pub fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name)
}
