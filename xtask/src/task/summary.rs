//! Runs the steps of a task to the end, and reports what each one cost.

use std::path::Path;

use crate::cost::Cost;
use crate::step::Step;
use crate::terminal::print_line;

/// The name, success and cost of each completed step.
#[derive(Default)]
pub(super) struct Summary(Vec<(String, bool, Cost)>);

impl Summary {
    pub(super) fn run(&mut self, step: Step, root: &Path) -> bool {
        self.record(&step.command_line(), || step.run(root))
    }

    /// Records an error as a failed step, so that later steps still run.
    pub(super) fn record(&mut self, name: &str, work: impl FnOnce() -> anyhow::Result<bool>) -> bool {
        let (succeeded, cost) = Cost::of(work);
        let succeeded = succeeded.unwrap_or_else(|error| {
            print_line(&format!("error: {error:#}"));
            false
        });
        self.0.push((name.to_owned(), succeeded, cost));
        succeeded
    }

    pub(super) fn succeeded(&self) -> bool {
        self.0.iter().all(|(_, succeeded, _)| *succeeded)
    }

    /// Formats the table of the steps.
    pub(super) fn report(&self) -> String {
        let mut lines = vec![Cost::heading("step")];
        for (name, succeeded, cost) in &self.0 {
            lines.push(cost.row(name) + if *succeeded { "" } else { ": FAILED" });
        }
        lines.push(Cost::total(self.0.iter().map(|(_, _, cost)| *cost)).row("total"));
        lines.join("\n")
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
        assert!(!steps.succeeded());
        assert_eq!(steps.report().matches(": FAILED").count(), 2);
    }
}
