//! Records the CPU time of each test, with its child processes, and lists the tests that took the most.
//!
//! Nextest starts each test through `cargo xtask measure-test`, which appends one line to a log.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use crate::cost::Cost;
use crate::terminal::print_line;

/// Each line has the CPU seconds, the elapsed seconds, the test binary and the test's name.
const LOG: &str = "target/test-times.log";
const LISTED_MAX: usize = 20;

pub(super) struct TimeLog(PathBuf);

impl TimeLog {
    /// Creates an empty log, replacing that of an earlier run.
    pub(super) fn create(root: &Path) -> anyhow::Result<TimeLog> {
        let path = root.join(LOG);
        fs::write(&path, "").with_context(|| path.display().to_string())?;
        Ok(TimeLog(path))
    }

    /// Returns the option that makes nextest start each test through `xtask`, the path of this program.
    pub(super) fn nextest_option(&self, xtask: &Path) -> anyhow::Result<String> {
        let runner = serde_json::to_string(&(xtask, "measure-test", &self.0))?;
        Ok(format!("--config=target.'cfg(unix)'.runner={runner}"))
    }

    pub(super) fn finished_tests(&self) -> usize {
        fs::read_to_string(&self.0).map_or(0, |log| log.lines().count())
    }

    /// Formats the table of the costliest tests.
    pub(super) fn report(&self) -> anyhow::Result<String> {
        let log = fs::read_to_string(&self.0).with_context(|| self.0.display().to_string())?;
        let tests = costliest_first(&log);
        let mut lines = vec![Cost::heading(&format!("costliest tests (all are in {LOG})"))];
        lines.extend(tests.iter().take(LISTED_MAX).map(|(cost, name)| cost.row(name)));
        let total = Cost::total(tests.iter().map(|(cost, _)| *cost));
        lines.push(total.row(&format!("all {} tests", tests.len())));
        Ok(lines.join("\n"))
    }
}

/// Runs a test binary for nextest, and appends the test's cost to `log`. Returns whether it succeeded.
#[expect(clippy::disallowed_methods, reason = "nextest names the test in the environment")]
pub(crate) fn measure_test(log: &str, program: &str, arguments: &[&str]) -> anyhow::Result<bool> {
    let (status, cost) = Cost::of(|| Command::new(program).args(arguments).status());
    let status = status.with_context(|| format!("can't run {program}"))?;
    if status.code().is_none() {
        print_line(&format!("the test ended with {status}"));
    }
    // Nextest also runs each binary to list its tests.
    if let (Ok(binary), Ok(test)) = (std::env::var("NEXTEST_BINARY_ID"), std::env::var("NEXTEST_TEST_NAME")) {
        let line =
            format!("{:.2} {:.2} {binary} {test}\n", cost.cpu.as_secs_f64(), cost.elapsed.as_secs_f64());
        // A single write, because tests end concurrently.
        File::options().append(true).open(log)?.write_all(line.as_bytes())?;
    }
    Ok(status.success())
}

fn costliest_first(log: &str) -> Vec<(Cost, &str)> {
    let mut tests: Vec<_> = log.lines().filter_map(parse_line).collect();
    tests.sort_by_key(|(cost, _)| std::cmp::Reverse(cost.cpu));
    tests
}

fn parse_line(line: &str) -> Option<(Cost, &str)> {
    let seconds = |field: &str| Duration::try_from_secs_f64(field.parse().ok()?).ok();
    let (cpu, rest) = line.split_once(' ')?;
    let (elapsed, name) = rest.split_once(' ')?;
    Some((Cost { cpu: seconds(cpu)?, elapsed: seconds(elapsed)? }, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_by_duration_across_suites() {
        let log = "0.50 30.00 a waits\n10.25 11.00 a computes\n2.00 2.00 b middling\n";
        let tests = costliest_first(log).into_iter().map(|(cost, name)| (cost.cpu.as_millis(), name));
        assert_eq!(Vec::from_iter(tests), [(10_250, "a computes"), (2_000, "b middling"), (500, "a waits")]);
    }
}
