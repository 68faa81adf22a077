//! What the clients observed, and whether the manual allows it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cluster::until;

pub(super) type Period = Range<Instant>;
/// The acknowledged values of a secret, by version.
pub(super) type Versions = BTreeMap<u64, String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    /// Reads a secret that never changes, and that every node has served.
    CachedRead,
    Read,
    Write,
    Lease,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Status(u16),
    /// The connection failed, or the request timed out.
    Connection,
    /// The request met an idle connection that was closing, and was sent again.
    Resent,
    /// The read missed an acknowledged write.
    Stale,
}

/// Failures that the manual allows for requests that overlap a period.
pub(super) struct Allowance {
    pub(super) period: Period,
    pub(super) operations: &'static [Operation],
    pub(super) causes: &'static [Cause],
}

pub(super) struct History {
    started: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    acknowledged: Vec<Versions>,
    /// The remaining fields cover the time since the last verdict.
    successes: BTreeMap<Operation, u64>,
    failures: Vec<Failure>,
    contradictions: Vec<String>,
}

struct Failure {
    operation: Operation,
    cause: Cause,
    period: Period,
    detail: String,
}

/// The oldest version that a read may return.
pub(super) struct Expectation {
    secret: usize,
    version: u64,
    started: Instant,
}

#[derive(Default)]
pub(super) struct Verdict {
    successes: u64,
    allowed: BTreeMap<(Operation, Cause), u64>,
    stale_without_leader: u64,
    pub(super) violations: Vec<String>,
}

impl Operation {
    pub(super) const ALL: &[Operation] =
        &[Operation::CachedRead, Operation::Read, Operation::Write, Operation::Lease];
}

impl Allowance {
    fn covers(&self, failure: &Failure) -> bool {
        !overlap(&self.period, &failure.period).is_zero()
            && self.operations.contains(&failure.operation)
            && self.causes.contains(&failure.cause)
    }
}

pub(super) fn overlap(one: &Period, other: &Period) -> Duration {
    one.end.min(other.end).saturating_duration_since(one.start.max(other.start))
}

impl History {
    pub(super) fn new(secrets: usize) -> History {
        let state = State { acknowledged: vec![Versions::new(); secrets], ..State::default() };
        History { started: Instant::now(), state: Mutex::new(state) }
    }

    /// Returns the time since the start of the run.
    pub(super) fn age(&self, at: Instant) -> Duration {
        at - self.started
    }

    pub(super) fn acknowledged(&self) -> Vec<Versions> {
        self.state.lock().acknowledged.clone()
    }

    pub(super) fn succeed(&self, operation: Operation) {
        *self.state.lock().successes.entry(operation).or_default() += 1;
    }

    pub(super) fn fail(&self, operation: Operation, cause: Cause, started: Instant, detail: String) {
        self.state.lock().failures.push(Failure {
            operation,
            cause,
            period: started..Instant::now(),
            detail,
        });
    }

    pub(super) fn acknowledge(&self, secret: usize, version: u64, value: String) {
        let mut state = self.state.lock();
        if state.acknowledged[secret].insert(version, value).is_some() {
            state.contradictions.push(format!("two writes got version {version} of secret {secret}"));
        }
    }

    pub(super) fn begin_read(&self, secret: usize) -> Expectation {
        let version = self.state.lock().acknowledged[secret].keys().last().copied().unwrap_or_default();
        Expectation { secret, version, started: Instant::now() }
    }

    pub(super) fn end_read(&self, expected: &Expectation, version: u64, value: &str) {
        let mut state = self.state.lock();
        let read = format!("read version {version} of secret {}", expected.secret);
        if state.acknowledged[expected.secret].get(&version).is_some_and(|written| written != value) {
            state.contradictions.push(format!("{read} with another value than was written"));
        }
        if version < expected.version {
            let detail = format!("{read} after version {} was acknowledged", expected.version);
            let period = expected.started..Instant::now();
            state.failures.push(Failure { operation: Operation::Read, cause: Cause::Stale, period, detail });
        }
    }

    /// Waits until every operation has succeeded since the last verdict, which would otherwise prove little.
    pub(super) async fn wait_for_every_operation(&self) {
        let has_all = || self.state.lock().successes.len() == Operation::ALL.len();
        until("every operation has succeeded", async || has_all().then_some(())).await;
    }

    /// Judges and forgets the requests that have ended. `had_leader` says whether a period had one leader throughout.
    pub(super) fn judge(&self, allowances: &[Allowance], had_leader: impl Fn(&Period) -> bool) -> Verdict {
        let mut state = self.state.lock();
        let mut verdict = Verdict {
            successes: std::mem::take(&mut state.successes).values().sum(),
            violations: std::mem::take(&mut state.contradictions),
            ..Verdict::default()
        };
        for failure in state.failures.drain(..) {
            if failure.cause == Cause::Stale && !had_leader(&failure.period) {
                verdict.stale_without_leader += 1;
            } else if allowances.iter().any(|allowance| allowance.covers(&failure)) {
                *verdict.allowed.entry((failure.operation, failure.cause)).or_default() += 1;
            } else {
                let detail =
                    format!("{:?} failed: {:?} {}", failure.operation, failure.cause, failure.detail);
                verdict.violations.push(self.describe(&failure.period, &detail));
            }
        }
        verdict
    }

    fn describe(&self, period: &Period, detail: &str) -> String {
        format!("{:.2?} to {:.2?}: {detail}", self.age(period.start), self.age(period.end))
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} requests succeeded, {} violations, {} stale reads without a leader, allowed failures: {:?}",
            self.successes,
            self.violations.len(),
            self.stale_without_leader,
            self.allowed,
        )
    }
}

#[tokio::test(start_paused = true)]
async fn reports_what_no_allowance_covers() {
    let second = Duration::from_secs(1);
    let history = History::new(1);
    let started = Instant::now();
    let causes = &[Cause::Status(503)];
    let allowance = Allowance { period: started..started + second, operations: &[Operation::Write], causes };
    tokio::time::sleep(second * 3).await;
    history.fail(Operation::Write, Cause::Status(503), started, "allowed".to_owned());
    history.fail(Operation::Write, Cause::Status(503), started + second * 2, "too late".to_owned());
    history.fail(Operation::Write, Cause::Status(500), started, "wrong status".to_owned());
    history.fail(Operation::Read, Cause::Status(503), started, "wrong operation".to_owned());
    history.acknowledge(0, 1, "one".to_owned());
    let concurrent = history.begin_read(0);
    history.acknowledge(0, 2, "two".to_owned());
    history.end_read(&concurrent, 1, "one");
    history.end_read(&history.begin_read(0), 1, "one");
    history.end_read(&history.begin_read(0), 2, "lost");

    let violations = history.judge(&[allowance], |_| true).violations;
    let expected = ["another value", "too late", "wrong status", "wrong operation", "after version 2"];
    assert_eq!(violations.len(), expected.len(), "{violations:?}");
    for (violation, expected) in violations.iter().zip(expected) {
        assert!(violation.contains(expected), "{violation}");
    }
}
