//! The check that lets a change in, for continuous integration and for everybody else.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::Context;

use super::skipped::SkipLog;
use super::{python, slowest};
use crate::say::say;
use crate::step::{Step, timed};
use crate::tidy;

const FORMAT: Step = Step::cargo(&["fmt", "--all", "--check"]);

/// What `cargo clippy` does, but with a real build: one build of the dependencies serves the lints, the tests and the
/// binary that the tests start. Clippy takes its arguments with this between them.
const LINTS: &[(&str, &str)] =
    &[("RUSTC_WORKSPACE_WRAPPER", "clippy-driver"), ("CLIPPY_ARGS", "--deny__CLIPPY_HACKERY__warnings")];
const BUILD: Step = Step::cargo(&["build", "--workspace", "--all-targets", "--locked"]).with_env(LINTS);

const HAS_NEXTEST: Step = Step::cargo(&["nextest", "--version"]);
/// Each test in a process of its own, as many at once as the tests can bear.
const NEXTEST: Step =
    Step::cargo(&["nextest", "run", "--workspace", "--locked", "--no-fail-fast"]).with_env(LINTS);
const PLAIN_TESTS: Step =
    Step::cargo(&["test", "--workspace", "--locked", "--no-fail-fast", "--lib", "--bins", "--tests"])
        .with_env(LINTS);

const DOC: Step =
    Step::cargo(&["doc", "--workspace", "--locked", "--no-deps", "--document-private-items", "--keep-going"])
        .with_env(&[("RUSTDOCFLAGS", "-Dwarnings")]);

pub(super) const DENY: Step = Step::new(
    "target/tools/cargo-deny/bin/cargo-deny",
    &["--workspace", "--locked", "--log-level=error", "check", "bans", "licenses", "sources"],
);
/// Advisories need access to GitHub and change without a commit, so only a user's own cargo-deny checks them.
const HAS_OWN_DENY: Step = Step::cargo(&["deny", "--version"]);
const ADVISORIES: Step = Step::cargo(&["deny", "--workspace", "check", "advisories"]);

/// Checks everything and writes nothing but to `target`, and what the tests need on the machine. Prints what each step
/// took, and the slowest tests.
pub(crate) fn check(root: &Path) -> anyhow::Result<bool> {
    let needs = SettingUp::start(root)?;
    let skipped = SkipLog::create(root, "test")?;
    let mut steps = Steps::default();
    steps.run(FORMAT, root);
    steps.record("cargo xtask tidy", || tidy::run(root));
    let is_built = steps.run(BUILD, root);
    steps.record("cargo xtask setup, rest of", || needs.finish());
    let has_nextest = HAS_NEXTEST.succeeds(root);
    if is_built {
        slowest::forget(root);
        let tests = if has_nextest { NEXTEST } else { PLAIN_TESTS };
        steps.record(&tests.shown(), || tests.run_with(&[], &[skipped.variable()], root));
    } else {
        say("\nno test was run: the build failed, perhaps for a warning alone");
    }
    steps.run(DOC, root);
    steps.record("ruff and mypy", || python::lint(root));
    steps.run(DENY, root);
    if HAS_OWN_DENY.succeeds(root) {
        steps.run(ADVISORIES, root);
    } else {
        say("advisories were not checked: install cargo-deny on the PATH to enable that");
    }
    if is_built
        && has_nextest
        && let Err(error) = slowest::say_slowest(root)
    {
        say(&format!("the slowest tests can't be told: {error:#}"));
    }
    let succeeded = steps.summary();
    say(&format!("\n{}", skipped.summary()?));
    Ok(succeeded)
}

/// What was run, what came of it, and how long it took.
#[derive(Default)]
struct Steps(Vec<(String, bool, Duration)>);

impl Steps {
    fn run(&mut self, step: Step, root: &Path) -> bool {
        self.record(&step.shown(), || step.run(root))
    }

    /// Goes on after a failure, so that one run tells everything.
    fn record(&mut self, what: &str, work: impl FnOnce() -> anyhow::Result<bool>) -> bool {
        let (succeeded, took) = timed(work);
        let succeeded = succeeded.unwrap_or_else(|error| {
            say(&format!("error: {error:#}"));
            false
        });
        self.0.push((what.to_owned(), succeeded, took));
        succeeded
    }

    /// Prints all of them; whether all succeeded.
    fn summary(&self) -> bool {
        say("\n   took  step");
        for (what, succeeded, took) in &self.0 {
            say(&format!("{:>5} s  {what}{}", took.as_secs(), if *succeeded { "" } else { ": FAILED" }));
        }
        say(&format!("{:>5} s  in all", self.0.iter().map(|(_, _, took)| took.as_secs()).sum::<u64>()));
        self.0.iter().all(|(_, succeeded, _)| *succeeded)
    }
}

/// `cargo xtask setup` beside the build: it waits for the network, which the build doesn't need.
struct SettingUp {
    process: Child,
    log: PathBuf,
}

impl SettingUp {
    fn start(root: &Path) -> anyhow::Result<SettingUp> {
        let log = root.join("target/setup.log");
        // A clean clone has none where something else is said to be the target folder.
        std::fs::create_dir_all(root.join("target"))?;
        let output = File::create(&log).with_context(|| log.display().to_string())?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("setup").current_dir(root).stdout(output.try_clone()?).stderr(output);
        Ok(SettingUp { process: command.spawn().context("can't run cargo xtask setup")?, log })
    }

    /// Waits for it and shows what it said.
    fn finish(mut self) -> anyhow::Result<bool> {
        let status = self.process.wait()?;
        say("\n$ cargo xtask setup");
        say(String::from_utf8_lossy(&std::fs::read(&self.log)?).trim_end());
        Ok(status.success())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_fails_fails_the_check_and_not_those_after_it() {
        let mut steps = Steps::default();
        assert!(!steps.run(Step::new("false", &[]), Path::new("/")));
        assert!(!steps.run(Step::new("/no/such/program", &[]), Path::new("/")));
        assert!(steps.run(Step::new("true", &[]), Path::new("/")));
        assert!(!steps.summary());
    }
}
