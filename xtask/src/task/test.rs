//! `cargo xtask test`: builds and runs the tests.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::Context;

use super::background::Background;
use super::executable;
use super::selection::{NOT_QUICK, Scope, Selection};
use super::skipped::SkipLog;
use super::slowest::TimeLog;
use super::summary::Summary;
use crate::step::Step;
use crate::terminal::print_line;

const USAGE: &str = "\
cargo xtask test [--quick] [FILTER...]

Runs the tests whose names contain any FILTER, such as `lockout` or `cluster::formation`. Without one, runs them all.

  --quick  install nothing, and leave out the tests that need the hyperion-vault executable or another program

For options such as --nocapture, use `cargo test -p CRATE`, which shares the build.";

/// `--tests` leaves out the examples, benchmarks and fuzzers, which `cargo xtask lint` checks.
const BUILD: Step = Step::cargo(&["test", "--locked", "--tests", "--no-run"]);

const HAS_NEXTEST: Step = Step::cargo(&["nextest", "--version"]);
/// Runs each test in its own process, and prints no line for one that passes. Concurrency is set in
/// `.config/nextest.toml`.
const NEXTEST: Step =
    Step::cargo(&["nextest", "run", "--locked", "--tests", "--no-fail-fast", "--status-level=leak"]);
const PLAIN_TESTS: Step = Step::cargo(&["test", "--locked", "--tests", "--no-fail-fast", "--quiet"]);
/// Many tests wait, so one thread per core would leave a small machine idle.
const TEST_THREADS: &str = "--test-threads=4";
const LIST: Step = Step::cargo(&["test", "--locked", "--tests", "--quiet"]);

const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);
/// A copy of the tables at the end of the output, which CI prints again after the lints.
const COSTS: &str = "target/test-costs.log";

/// Installs the prerequisites and runs the selected tests. Prints the costliest tests, the cost of each step and the
/// tests that did not run.
pub(crate) fn test(root: &Path, arguments: &[&str]) -> anyhow::Result<bool> {
    let scope = if arguments.contains(&"--quick") { Scope::Quick } else { Scope::All };
    let filters: Vec<_> = arguments.iter().copied().filter(|argument| *argument != "--quick").collect();
    if filters.iter().any(|filter| filter.starts_with('-')) {
        print_line(USAGE);
        return Ok(matches!(filters[..], ["--help" | "-h"]));
    }
    let run = TestRun {
        root,
        selection: Selection::new(root, scope, &filters)?,
        // The build may replace this program's file, after which the system no longer reports its path.
        xtask: std::env::current_exe()?,
        skipped: SkipLog::create(root, "test")?,
        times: TimeLog::create(root)?,
    };
    let summary = run.all_steps()?;
    run.print_reports(&summary)?;
    Ok(summary.succeeded())
}

struct TestRun<'a> {
    root: &'a Path,
    selection: Selection<'a>,
    xtask: PathBuf,
    skipped: SkipLog,
    times: TimeLog,
}

impl TestRun<'_> {
    fn all_steps(&self) -> anyhow::Result<Summary> {
        // The installation mostly waits for downloads, so it runs beside the build.
        let setup = (self.selection.scope == Scope::All).then(|| self.start_setup()).transpose()?;
        let mut summary = Summary::default();
        let is_built = summary.record("build", || BUILD.run_with(&self.selection.packages(), &[], self.root));
        if let Some(setup) = setup {
            summary.record("cargo xtask setup, beside the build", || {
                let (succeeded, output) = setup.finish()?;
                print_line(&format!("\n$ cargo xtask setup\n{}", output.trim_end()));
                Ok(succeeded)
            });
        }
        if is_built {
            summary.record("tests", || self.run_tests());
        }
        Ok(summary)
    }

    fn start_setup(&self) -> anyhow::Result<Background> {
        let mut command = Command::new(&self.xtask);
        command.arg("setup").current_dir(self.root);
        Background::start(command, "setup", self.root)
    }

    fn run_tests(&self) -> anyhow::Result<bool> {
        let pid = std::process::id().to_string();
        let mut env = vec![self.skipped.variable(), ("VAULT_TEST_RUN_PID", &pid)];
        if self.selection.scope == Scope::Quick {
            env.push(("VAULT_TEST_QUICK", "true"));
        }
        let built =
            self.selection.needs_executable().then(|| executable::build(&[], self.root)).transpose()?;
        env.extend(built.as_deref().map(|path| (executable::VARIABLE, path)));
        if HAS_NEXTEST.succeeds(self.root) { self.run_nextest(&env) } else { self.run_cargo_test(&env) }
    }

    fn run_nextest(&self, env: &[(&str, &str)]) -> anyhow::Result<bool> {
        let runner = self.times.nextest_option(&self.xtask)?;
        let arguments = [&[runner.as_str()], &self.selection.arguments()[..]].concat();
        self.with_progress(|| NEXTEST.run_with(&arguments, env, self.root))
    }

    /// Prints the number of finished tests while `work` runs. On a terminal, nextest shows its own progress bar.
    fn with_progress<T>(&self, work: impl FnOnce() -> T) -> T {
        if std::io::stderr().is_terminal() {
            return work();
        }
        let (running, ended) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    print_line(&format!("{} tests have finished", self.times.finished_tests()));
                }
            });
            // Dropping the sender ends the thread.
            let _running = running;
            work()
        })
    }

    fn run_cargo_test(&self, env: &[(&str, &str)]) -> anyhow::Result<bool> {
        let arguments = self.selection.arguments();
        // Unlike nextest, `cargo test` succeeds if a filter matches nothing, or only ignored tests.
        let list = |options: &[&str]| LIST.output_with(&[&arguments[..], options].concat(), self.root);
        anyhow::ensure!(list(&["--list"])? != list(&["--list", "--ignored"])?, self.selection.no_match());
        PLAIN_TESTS.run_with(&[&arguments[..], &[TEST_THREADS]].concat(), env, self.root)
    }

    fn print_reports(&self, summary: &Summary) -> anyhow::Result<()> {
        let mut costs = format!("\n{}\n", summary.report());
        if self.times.finished_tests() > 0 {
            costs = format!("\n{}\n{costs}", self.times.report()?);
        }
        print_line(&costs);
        std::fs::write(self.root.join(COSTS), costs).context(COSTS)?;
        match self.selection.scope {
            Scope::All => print_line(&self.skipped.summary()?),
            Scope::Quick => {
                print_line(&format!("Left out: the tests of the packages {}.", NOT_QUICK.join(" and ")));
                print_line(&self.skipped.quick_summary()?);
                print_line("`cargo xtask test` runs them all.");
            }
        }
        Ok(())
    }
}
