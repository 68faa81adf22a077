//! Command lines and environments.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::windows::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::environment::variable;

pub const DEFAULT_EDITOR: &str = "notepad";
/// What `Command` can start, in the shell's order. By itself it only looks for `.exe`, and `npm` is `npm.cmd`.
const EXTENSIONS: [&str; 4] = ["com", "exe", "bat", "cmd"];
const VARIABLE_CHARACTERS_MAX: usize = 32_767;

/// Unlike the shell, this does not look for a bare name in the working directory.
#[must_use]
pub fn command(program: &OsStr) -> Command {
    Command::new(find(Path::new(program)).unwrap_or_else(|| program.into()))
}

fn find(program: &Path) -> Option<PathBuf> {
    let complete = |stem: &Path| {
        EXTENSIONS.iter().map(|extension| stem.with_added_extension(extension)).find(|path| path.is_file())
    };
    if program.components().count() > 1 {
        return complete(program);
    }
    let folders = variable("PATH")?;
    std::env::split_paths(&folders)
        .filter(|folder| folder.is_absolute())
        .find_map(|folder| complete(&folder.join(program)))
}

#[must_use]
pub fn shell(script: &OsStr) -> Command {
    let mut command = Command::new("cmd.exe");
    // With /s, only the outer quotes are removed.
    command.args(["/d", "/s", "/c"]).raw_arg(OsString::from_iter(["\"".as_ref(), script, "\"".as_ref()]));
    command.env("NoDefaultCurrentDirectoryInExePath", "1");
    command
}

/// Passes the arguments in variables, which the shell expands only once. They must not contain quotes.
#[must_use]
pub fn shell_with_arguments(script: &OsStr, arguments: &[&OsStr]) -> Command {
    let names: Vec<_> = (0..arguments.len()).map(|index| format!("HYPERION_ARGUMENT_{index}")).collect();
    let mut script = script.to_owned();
    names.iter().for_each(|name| script.push(format!(" \"%{name}%\"")));
    let mut command = shell(&script);
    command.envs(names.iter().zip(arguments));
    command
}

pub fn variable_value(bytes: &[u8]) -> io::Result<&OsStr> {
    let not_text = |_| io::Error::new(io::ErrorKind::InvalidData, "a variable on Windows must be UTF-8 text");
    std::str::from_utf8(bytes).map(OsStr::new).map_err(not_text)
}

#[must_use]
pub fn variable_bytes_max() -> usize {
    VARIABLE_CHARACTERS_MAX
}

#[must_use]
pub fn environment_bytes_max() -> usize {
    usize::MAX
}
