//! Runs the steps of a task to the end, and reports their durations.

use std::path::Path;
use std::time::Duration;

use crate::step::{Step, timed};
use crate::terminal::print_line;

/// The name, success and duration of each completed step.
#[derive(Default)]
pub(super) struct Summary(Vec<(String, bool, Duration)>);

impl Summary {
    pub(super) fn run(&mut self, step: Step, root: &Path) -> bool {
        self.record(&step.command_line(), || step.run(root))
    }

    /// Records an error as a failed step, so that later steps still run.
    pub(super) fn record(&mut self, name: &str, work: impl FnOnce() -> anyhow::Result<bool>) -> bool {
        let (succeeded, elapsed) = timed(work);
        let succeeded = succeeded.unwrap_or_else(|error| {
            print_line(&format!("error: {error:#}"));
            false
        });
        self.0.push((name.to_owned(), succeeded, elapsed));
        succeeded
    }

    /// Prints the results and returns whether all steps succeeded.
    pub(super) fn print(&self) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continues_after_failed_step() {
        let mut steps = Summary::default();
        assert!(!steps.run(Step::new("false", &[]), Path::new("/")));
        assert!(!steps.run(Step::new("/no/such/program", &[]), Path::new("/")));
        assert!(steps.run(Step::new("true", &[]), Path::new("/")));
        assert!(!steps.print());
    }
}
