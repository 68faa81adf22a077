//! Third-party validators, installed by `cargo xtask setup`.

use std::path::{Path, PathBuf};
use std::process::Command;

use hyperion_vault_fixtures::tools;

/// Returns a command for the installed validator `name`.
pub(crate) fn validator(name: &str) -> Command {
    Command::new(tools::installed("validators").join("bin").join(name))
}

/// Returns the workspace root.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Runs `command`, and returns whether it succeeded and its combined stdout and stderr.
pub(crate) fn run_captured(command: &mut Command) -> (bool, String) {
    let output = command.output().expect("the tools are not set up: run `cargo xtask setup`");
    let report = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&report).into_owned())
}
