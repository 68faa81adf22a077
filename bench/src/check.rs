//! Checks the answer to a command or request.

use anyhow::ensure;

use crate::company::Company;

/// How often an answer contains a text.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Check {
    Has(&'static str),
    Lacks(&'static str),
    Times(&'static str, u32),
    /// For an input of the usual size, and proportionally more often for a larger one.
    Scaled(&'static str, u32),
    PerTeam(&'static str, u32),
    PerProject(&'static str, u32),
}

impl Check {
    pub(crate) fn verify_all(
        checks: &[Check],
        answer: &str,
        company: &Company,
        scale: u32,
    ) -> anyhow::Result<()> {
        for check in checks {
            let (text, expected) = match *check {
                Check::Has(text) => (text, None),
                Check::Lacks(text) => (text, Some(0)),
                Check::Times(text, count) => (text, Some(count)),
                Check::Scaled(text, count) => (text, Some(count * scale)),
                Check::PerTeam(text, count) => (text, Some(count * company.teams)),
                Check::PerProject(text, count) => (text, Some(count * company.projects())),
            };
            let found = u32::try_from(answer.matches(text).count())?;
            let is_right = expected.map_or(found > 0, |count| found == count);
            ensure!(is_right, "expected {check:?}, but found it {found} times in: {answer:.1000}");
        }
        Ok(())
    }
}
