//! Decides from the results and the excuses whether a part passed.

use std::fmt;

use super::excuses::Excuse;
use super::part::Part;
use super::suite::{Outcome, Results};

pub(super) struct Verdict {
    part: Part,
    summary: String,
    excused: Vec<String>,
    problems: Vec<String>,
}

impl Verdict {
    /// An excuse for a test that `filters` leave out is not judged.
    pub(super) fn new(part: Part, results: &Results, excuses: &[Excuse], filters: &[&str]) -> Verdict {
        let excuses = Vec::from_iter(excuses.iter().filter(|excuse| excuse.part == part));
        let mut excused = Vec::new();
        let mut problems = Vec::new();
        for (test, outcome) in results {
            match (outcome, excuses.iter().find(|excuse| excuse.test == *test)) {
                (Outcome::Passed, None) => {}
                (Outcome::Passed, Some(_)) => problems.push(format!("stale excuse: {test} passes")),
                (Outcome::Failed, None) => problems.push(format!("break: {test}")),
                (Outcome::Failed, Some(Excuse { kind, reason, .. })) => {
                    excused.push(format!("excused: {test} ({kind}: {reason})"));
                }
                (Outcome::NotRun, _) => problems.push(format!("did not run: {test}")),
            }
        }
        for Excuse { test, .. } in excuses {
            let is_selected = filters.is_empty() || filters.iter().any(|filter| test.contains(filter));
            if is_selected && !results.contains_key(test) {
                problems.push(format!("stale excuse: {test} is not a test of this part"));
            }
        }
        if results.is_empty() {
            problems.push("no test ran".to_owned());
        }
        let passed = results.values().filter(|outcome| **outcome == Outcome::Passed).count();
        Verdict { part, summary: format!("{passed} of {} tests passed", results.len()), excused, problems }
    }

    pub(super) fn of_error(part: Part, error: &anyhow::Error) -> Verdict {
        let problems = vec![format!("error: {error:#}")];
        Verdict { part, summary: "no valid results".to_owned(), excused: Vec::new(), problems }
    }

    pub(super) fn passed(&self) -> bool {
        self.problems.is_empty()
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let result = if self.passed() { "ok" } else { "FAILED" };
        write!(f, "{}: {result}, {}", self.part.name(), self.summary)?;
        self.excused.iter().chain(&self.problems).try_for_each(|line| write!(f, "\n  {line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Failed, NotRun, Passed};
    use super::*;
    use crate::task::previous::excuses;

    fn judge(part: Part, results: &[(&str, Outcome)], filters: &[&str]) -> String {
        let excuses = excuses::parse("binary, old-server | cli::help | wording | shorter").unwrap();
        let results = results.iter().map(|(test, outcome)| ((*test).to_owned(), *outcome)).collect();
        Verdict::new(part, &results, &excuses, filters).to_string()
    }

    #[test]
    fn excused_failure_passes_and_is_listed() {
        assert_eq!(
            judge(Part::OldServer, &[("cli::help", Failed), ("api::read", Passed)], &[]),
            "old-server: ok, 1 of 2 tests passed\n  excused: cli::help (wording: shorter)"
        );
    }

    #[test]
    fn excuse_covers_only_its_test_and_parts() {
        assert_eq!(
            judge(Part::OldCli, &[("cli::help", Failed)], &[]),
            "old-cli: FAILED, 0 of 1 tests passed\n  break: cli::help"
        );
        assert_eq!(
            judge(Part::Binary, &[("cli::help_all", Failed)], &["help_all"]),
            "binary: FAILED, 0 of 1 tests passed\n  break: cli::help_all"
        );
    }

    #[test]
    fn excuse_for_a_passing_test_is_stale() {
        assert_eq!(
            judge(Part::Binary, &[("cli::help", Passed)], &[]),
            "binary: FAILED, 1 of 1 tests passed\n  stale excuse: cli::help passes"
        );
    }

    #[test]
    fn excuse_for_a_missing_test_is_stale_unless_filtered_out() {
        let results = [("cli::read", Passed)];
        let stale =
            "binary: FAILED, 1 of 1 tests passed\n  stale excuse: cli::help is not a test of this part";
        assert_eq!(judge(Part::Binary, &results, &[]), stale);
        assert_eq!(judge(Part::Binary, &results, &["cli::"]), stale);
        assert_eq!(judge(Part::Binary, &results, &["read"]), "binary: ok, 1 of 1 tests passed");
    }

    #[test]
    fn part_without_tests_fails() {
        assert_eq!(
            judge(Part::OldCli, &[], &["typo"]),
            "old-cli: FAILED, 0 of 0 tests passed\n  no test ran"
        );
    }

    #[test]
    fn interrupted_run_fails_despite_an_excuse() {
        assert_eq!(
            judge(Part::Binary, &[("cli::help", NotRun)], &[]),
            "binary: FAILED, 0 of 1 tests passed\n  did not run: cli::help"
        );
    }
}
