//! The checks that every change must pass, locally and in CI.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::Context;

use super::skipped::SkipLog;
use super::{python, slowest};
use crate::step::{Step, timed};
use crate::terminal::print_line;
use crate::tidy;

const FORMAT: Step = Step::cargo(&["fmt", "--all", "--check"]);

/// Runs Clippy during the build, so that lints, tests and the tested binary share one build of the dependencies.
/// `__CLIPPY_HACKERY__` is Clippy's argument separator.
const LINTS: &[(&str, &str)] =
    &[("RUSTC_WORKSPACE_WRAPPER", "clippy-driver"), ("CLIPPY_ARGS", "--deny__CLIPPY_HACKERY__warnings")];
const BUILD: Step = Step::cargo(&["build", "--workspace", "--all-targets", "--locked"]).with_env(LINTS);

const HAS_NEXTEST: Step = Step::cargo(&["nextest", "--version"]);
/// Runs each test in its own process. Concurrency is set in `.config/nextest.toml`.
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

/// Installs the prerequisites and runs all checks without modifying source files. Prints the duration of each step and
/// the slowest tests.
pub(crate) fn check(root: &Path) -> anyhow::Result<bool> {
    let needs = BackgroundSetup::start(root)?;
    let skipped = SkipLog::create(root, "test")?;
    let mut steps = Steps::default();
    steps.run(FORMAT, root);
    steps.record("cargo xtask tidy", || tidy::run(root));
    let is_built = steps.run(BUILD, root);
    steps.record("waiting for cargo xtask setup", || needs.finish());
    let has_nextest = HAS_NEXTEST.succeeds(root);
    if is_built {
        slowest::remove_report(root);
        let tests = if has_nextest { NEXTEST } else { PLAIN_TESTS };
        steps.record(&tests.command_line(), || tests.run_with(&[], &[skipped.variable()], root));
    } else {
        print_line("\nno tests were run because the build failed (warnings are errors)");
    }
    steps.run(DOC, root);
    steps.record("ruff and mypy", || python::lint(root));
    steps.run(DENY, root);
    if HAS_OWN_DENY.succeeds(root) {
        steps.run(ADVISORIES, root);
    } else {
        print_line("advisories were not checked: install cargo-deny on the PATH to enable that");
    }
    if is_built
        && has_nextest
        && let Err(error) = slowest::print_slowest(root)
    {
        print_line(&format!("cannot list the slowest tests: {error:#}"));
    }
    let succeeded = steps.summary();
    print_line(&format!("\n{}", skipped.summary()?));
    Ok(succeeded)
}

/// The name, success and duration of each completed step.
#[derive(Default)]
struct Steps(Vec<(String, bool, Duration)>);

impl Steps {
    fn run(&mut self, step: Step, root: &Path) -> bool {
        self.record(&step.command_line(), || step.run(root))
    }

    /// Records an error as a failed step, so that later steps still run.
    fn record(&mut self, name: &str, work: impl FnOnce() -> anyhow::Result<bool>) -> bool {
        let (succeeded, elapsed) = timed(work);
        let succeeded = succeeded.unwrap_or_else(|error| {
            print_line(&format!("error: {error:#}"));
            false
        });
        self.0.push((name.to_owned(), succeeded, elapsed));
        succeeded
    }

    /// Prints the results and returns whether all steps succeeded.
    fn summary(&self) -> bool {
        print_line("\n   time  step");
        for (name, succeeded, elapsed) in &self.0 {
            print_line(&format!(
                "{:>5} s  {name}{}",
                elapsed.as_secs(),
                if *succeeded { "" } else { ": FAILED" }
            ));
        }
        print_line(&format!(
            "{:>5} s  total",
            self.0.iter().map(|(_, _, elapsed)| elapsed.as_secs()).sum::<u64>()
        ));
        self.0.iter().all(|(_, succeeded, _)| *succeeded)
    }
}

/// Runs `cargo xtask setup` concurrently with the build, since it mostly waits for downloads.
struct BackgroundSetup {
    process: Child,
    log: PathBuf,
}

impl BackgroundSetup {
    fn start(root: &Path) -> anyhow::Result<BackgroundSetup> {
        let log = root.join("target/setup.log");
        // The directory may not exist if `CARGO_TARGET_DIR` is set.
        std::fs::create_dir_all(root.join("target"))?;
        let output = File::create(&log).with_context(|| log.display().to_string())?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("setup").current_dir(root).stdout(output.try_clone()?).stderr(output);
        Ok(BackgroundSetup { process: command.spawn().context("can't run cargo xtask setup")?, log })
    }

    /// Waits for the process and prints its output.
    fn finish(mut self) -> anyhow::Result<bool> {
        let status = self.process.wait()?;
        print_line("\n$ cargo xtask setup");
        print_line(String::from_utf8_lossy(&std::fs::read(&self.log)?).trim_end());
        Ok(status.success())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continues_after_failed_step() {
        let mut steps = Steps::default();
        assert!(!steps.run(Step::new("false", &[]), Path::new("/")));
        assert!(!steps.run(Step::new("/no/such/program", &[]), Path::new("/")));
        assert!(steps.run(Step::new("true", &[]), Path::new("/")));
        assert!(!steps.summary());
    }
}
