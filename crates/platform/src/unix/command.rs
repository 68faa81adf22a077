//! Command lines and environments.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

pub use super::system::{environment_bytes_max, variable_bytes_max};

pub const DEFAULT_EDITOR: &str = "vi";

/// Finds a program as the system's shell does.
#[must_use]
pub fn command(program: &OsStr) -> Command {
    Command::new(program)
}

/// Runs a command line in the system's shell.
#[must_use]
pub fn shell(script: &OsStr) -> Command {
    let mut command = Command::new("sh");
    command.arg("-c").arg(script);
    command
}

/// Like [`shell`], and appends arguments that the shell does not interpret.
#[must_use]
pub fn shell_with_arguments(script: &OsStr, arguments: &[&OsStr]) -> Command {
    let mut script = script.to_owned();
    script.push(" \"$@\"");
    let mut command = shell(&script);
    command.arg("sh").args(arguments);
    command
}

/// Fails on Windows if the value is not UTF-8.
pub fn variable_value(bytes: &[u8]) -> io::Result<&OsStr> {
    Ok(OsStr::from_bytes(bytes))
}
