//! Commands that a task runs one after the other.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::terminal::print_line;

/// One command, shown before it runs so that it can be repeated by hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) program: &'static str,
    pub(crate) args: &'static [&'static str],
    /// Variables added to the inherited environment.
    pub(crate) env: &'static [(&'static str, &'static str)],
}

impl Step {
    pub(crate) const fn new(program: &'static str, args: &'static [&'static str]) -> Step {
        Step { program, args, env: &[] }
    }

    pub(crate) const fn cargo(args: &'static [&'static str]) -> Step {
        Step::new("cargo", args)
    }

    pub(crate) const fn with_env(self, env: &'static [(&'static str, &'static str)]) -> Step {
        Step { env, ..self }
    }

    pub(crate) fn command(self, root: &Path) -> Command {
        let mut command = Command::new(self.program);
        command.args(self.args).current_dir(root).envs(self.env.iter().copied());
        // Build scripts watch some of these, so a build by a task would invalidate one from the shell.
        for name in own_package_variables() {
            command.env_remove(name);
        }
        command
    }

    pub(crate) fn command_line(self) -> String {
        format!("{}{} {}", assignments(self.env), self.program, self.args.join(" "))
    }

    /// Runs the command with inherited standard streams and returns whether it succeeded.
    pub(crate) fn run(self, root: &Path) -> anyhow::Result<bool> {
        self.run_with(&[], &[], root)
    }

    /// Runs the command with additional arguments and environment variables.
    pub(crate) fn run_with(self, args: &[&str], env: &[(&str, &str)], root: &Path) -> anyhow::Result<bool> {
        let command_line = format!("{}{} {}", assignments(env), self.command_line(), args.join(" "));
        print_line(&format!("\n$ {}", command_line.trim_end()));
        let (status, elapsed) = timed(|| self.command(root).args(args).envs(env.iter().copied()).status());
        let status = status.with_context(|| format!("can't run {command_line}"))?;
        print_line(&format!(
            "  {} after {} s",
            if status.success() { "ok" } else { "FAILED" },
            elapsed.as_secs()
        ));
        Ok(status.success())
    }

    /// Runs the command and returns its standard output.
    pub(crate) fn output(self, root: &Path) -> anyhow::Result<Vec<u8>> {
        self.output_with(&[], root)
    }

    /// Like [`Step::output`], with additional arguments.
    pub(crate) fn output_with(self, args: &[&str], root: &Path) -> anyhow::Result<Vec<u8>> {
        let output = self.command(root).args(args).stderr(Stdio::inherit()).output();
        let output = output.with_context(|| format!("can't run {}", self.command_line()))?;
        anyhow::ensure!(output.status.success(), "{} failed", self.command_line());
        Ok(output.stdout)
    }

    /// Runs the command silently and returns whether it succeeded. Used to detect installed tools.
    pub(crate) fn succeeds(self, root: &Path) -> bool {
        let status = self.command(root).stdout(Stdio::null()).stderr(Stdio::null()).status();
        status.is_ok_and(|status| status.success())
    }
}

/// Returns the names of the variables with which `cargo run` describes this program's package.
#[expect(clippy::disallowed_methods, reason = "only the names are read")]
fn own_package_variables() -> impl Iterator<Item = String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
}

/// Formats variables as a shell command prefix.
fn assignments(env: &[(&str, &str)]) -> String {
    env.iter().map(|(name, value)| format!("{name}={value} ")).collect()
}

/// Returns the result and duration of `work`.
#[expect(clippy::disallowed_methods, reason = "the duration is only reported")]
pub(crate) fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let start = Instant::now();
    let done = work();
    (done, start.elapsed())
}

/// Runs every step, continuing after a non-zero exit status. Returns whether all succeeded.
pub(crate) fn run_all(steps: &[Step], root: &Path) -> anyhow::Result<bool> {
    let mut failed = Vec::new();
    for step in steps {
        if !step.run(root)? {
            failed.push(step.command_line());
        }
    }
    for step in &failed {
        print_line(&format!("failed: {step}"));
    }
    Ok(failed.is_empty())
}
