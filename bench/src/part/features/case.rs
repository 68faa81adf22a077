//! The declaration of a case.

use std::fmt;

use super::meter::Metric;
use crate::check::Check;

/// One use of an interface. `$RUN` is a number that no earlier step has had, and other names come from
/// [`Client::variables`](super::client::Client::variables).
#[derive(Clone, Copy)]
pub(super) enum Step {
    /// A line of bash, in which `hv` is the CLI.
    Cli(&'static str),
    /// A method, a path below `/v1/` and optionally a body, separated by spaces.
    Native(&'static str),
    Vault(&'static str),
    /// A path, optionally followed by a form to submit there.
    Ui(&'static str),
}

#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// Applies to the tenfold input.
    AtMost(Metric, f64),
    AtMostTwice(Metric, &'static Case),
}

/// A case must not depend on another, because each can run alone.
#[derive(Clone, Copy)]
pub(super) struct Case {
    pub(super) name: &'static str,
    pub(super) step: Step,
    pub(super) checks: &'static [Check],
    pub(super) token: &'static str,
    /// Not measured.
    pub(super) before: Option<Step>,
    /// Checks the effect, and is not measured.
    pub(super) then: Option<(Step, &'static [Check])>,
    pub(super) repetition: Repetition,
    pub(super) is_constant: bool,
    pub(super) needs_empty_server: bool,
    pub(super) goals: &'static [Goal],
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repetition {
    Once,
    Sequential,
    /// Many concurrent requests, so that waking the server is a small part of each one's CPU time.
    Concurrent,
}

pub(super) const fn case(name: &'static str, step: Step, checks: &'static [Check]) -> Case {
    Case {
        name,
        step,
        checks,
        token: "$ADMIN",
        before: None,
        then: None,
        repetition: Repetition::Sequential,
        is_constant: false,
        needs_empty_server: false,
        goals: &[],
    }
}

impl Case {
    pub(super) const fn by(self, token: &'static str) -> Case {
        Case { token, ..self }
    }

    pub(super) const fn after(self, step: Step) -> Case {
        Case { before: Some(step), ..self }
    }

    pub(super) const fn then(self, step: Step, checks: &'static [Check]) -> Case {
        Case { then: Some((step, checks)), ..self }
    }

    pub(super) const fn once(self) -> Case {
        Case { repetition: Repetition::Once, ..self }
    }

    pub(super) const fn concurrent(self) -> Case {
        Case { repetition: Repetition::Concurrent, ..self }
    }

    /// Only the stored data grows, and the job stays the same.
    pub(super) const fn constant(self) -> Case {
        Case { is_constant: true, ..self }
    }

    /// Measures a new server. The one with the data is at `$SOURCE`.
    pub(super) const fn on_empty_server(self) -> Case {
        Case { needs_empty_server: true, ..self.once() }
    }

    pub(super) const fn goals(self, goals: &'static [Goal]) -> Case {
        Case { goals, ..self }
    }

    pub(super) fn interface(&self) -> &'static str {
        match self.step {
            Step::Cli(_) => "CLI",
            Step::Native(_) => "native API",
            Step::Vault(_) => "Vault API",
            Step::Ui(_) => "web UI",
        }
    }

    pub(super) fn mentions(&self, word: &str) -> bool {
        self.to_string().to_lowercase().contains(&word.to_lowercase())
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.interface())
    }
}
