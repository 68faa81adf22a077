//! Runs external packaging tools.

use std::process::{Command, Stdio};

use anyhow::Context;

/// Runs the command and returns its standard output. Standard error is inherited.
pub(super) fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("can't run {name}"))?;
    anyhow::ensure!(output.status.success(), "{name} failed: {command:?}");
    String::from_utf8(output.stdout).with_context(|| name)
}
