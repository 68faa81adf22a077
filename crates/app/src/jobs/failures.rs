//! Turns each failed attempt of a background job into a log line, a count and an entry in the list of problems.
//!
//! The supervisor gives each job's task a record of its failures, so that a job needs no handle to report one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_telemetry::metrics::JobSeries;
use hyperion_vault_telemetry::throttle::LogThrottle;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::{AppError, Unavailability};

/// How long a node normally takes to become ready after a start or an election.
const READINESS_GRACE: Duration = Duration::from_secs(10);

tokio::task_local! {
    static FAILURES: RefCell<Failures>;
}

/// The failures of all jobs on this node.
#[derive(Default)]
pub struct JobOutcomes(Mutex<Vec<Arc<Tasks>>>);

/// The tasks of one job whose latest attempt failed, by their log message.
type Tasks = Mutex<BTreeMap<&'static str, JobFailure>>;

impl JobOutcomes {
    #[must_use]
    pub fn failing(&self) -> Vec<JobFailure> {
        let mut failing = Vec::new();
        for tasks in self.0.lock().iter() {
            failing.extend(tasks.lock().values().filter(|failure| failure.is_counted).cloned());
        }
        failing
    }
}

struct Failures {
    job: &'static str,
    series: JobSeries,
    throttle: LogThrottle,
    tasks: Arc<Tasks>,
    /// Whether an attempt has failed for lack of a quorum since [`take_lacked_quorum`] was last called.
    lacked_quorum: bool,
}

/// Consecutive failures of one task.
#[derive(Debug, Clone)]
pub struct JobFailure {
    pub job: &'static str,
    /// Says what failed.
    pub task: &'static str,
    pub since: Instant,
    /// Of the latest attempt.
    pub cause: String,
    pub is_kms: bool,
    pub lacks_quorum: bool,
    /// Whether the replicated state has this failure too.
    pub is_recorded: bool,
    is_counted: bool,
}

/// Records the result of an attempt. After an error, the job counts as failing until it reports a success with the same
/// `message`, which says what failed.
pub fn report<T>(message: &'static str, result: Result<T, impl Into<AppError>>) -> Option<T> {
    record(message, result.map_err(Into::into), Duration::ZERO)
}

/// Like [`report`], for a condition that the job polls before it can work. It is a failure only if it lasts.
pub fn report_readiness<T>(message: &'static str, result: Result<T, impl Into<AppError>>) -> Option<T> {
    record(message, result.map_err(Into::into), READINESS_GRACE)
}

/// Returns the items that are due. Reports the first that cannot be checked, which does not hold up the others.
pub(crate) fn skip_damaged<T>(
    message: &'static str,
    mut items: Vec<T>,
    is_due: impl Fn(&T) -> Result<bool, AppError>,
) -> Vec<T> {
    let mut damage = None;
    items.retain(|item| {
        is_due(item).unwrap_or_else(|error| {
            damage.get_or_insert(error);
            false
        })
    });
    report(message, damage.map_or(Ok(()), Err));
    items
}

fn record<T>(message: &'static str, result: Result<T, AppError>, grace: Duration) -> Option<T> {
    let is_logged = FAILURES.try_with(|failures| match &result {
        Ok(_) => {
            failures.borrow_mut().succeeded(message);
            false
        }
        Err(error) => failures.borrow_mut().failed(message, error, grace),
    });
    // Tests and the simulation run rounds without a supervisor.
    let is_logged = is_logged.unwrap_or(grace.is_zero());
    if let (Err(error), true) = (&result, is_logged) {
        tracing::error!(detail = error.detail(), "{message}: {error}");
    }
    result.ok()
}

/// Runs a job, and exports the failures that it reports to `series` and `outcomes`.
pub(super) async fn tracked(
    job: &'static str,
    series: JobSeries,
    outcomes: Arc<JobOutcomes>,
    work: impl Future<Output = ()>,
) {
    let tasks = Arc::<Tasks>::default();
    outcomes.0.lock().push(Arc::clone(&tasks));
    let failures = Failures { job, series, throttle: LogThrottle::default(), tasks, lacked_quorum: false };
    FAILURES.scope(RefCell::new(failures), work).await;
}

/// Ends the failures of the current job, because its work has passed to another node.
pub(super) fn forget() {
    let _unsupervised = FAILURES.try_with(|failures| {
        let mut failures = failures.borrow_mut();
        let messages: Vec<_> = failures.tasks.lock().keys().copied().collect();
        for message in messages {
            failures.succeeded(message);
        }
    });
}

/// Sets [`JobFailure::is_recorded`] for a task of the current job.
pub fn mark_recorded(message: &'static str) {
    let _unsupervised = FAILURES.try_with(|failures| {
        failures.borrow().tasks.lock().entry(message).and_modify(|failure| failure.is_recorded = true);
    });
}

/// Whether the current job has failed for lack of a quorum since the last call.
pub(super) fn take_lacked_quorum() -> bool {
    FAILURES.try_with(|failures| std::mem::take(&mut failures.borrow_mut().lacked_quorum)).unwrap_or(false)
}

impl Failures {
    fn succeeded(&mut self, message: &'static str) {
        if self.tasks.lock().remove(message).is_some_and(|streak| streak.is_counted) {
            self.series.stop_failing();
        }
    }

    /// Returns whether to log the failure, which it does unless it repeats the previous one.
    fn failed(&mut self, task: &'static str, error: &AppError, grace: Duration) -> bool {
        let lacks_quorum =
            matches!(error, AppError::Unconfirmed { .. }) || error.is_caused_by(Unavailability::Quorum);
        let is_kms =
            matches!(error, AppError::Misconfigured { .. }) || error.is_caused_by(Unavailability::Kms);
        self.lacked_quorum |= lacks_quorum;
        let mut tasks = self.tasks.lock();
        let since = tasks.get(task).map_or_else(Instant::now, |earlier| earlier.since);
        let earlier = tasks.remove(task).filter(|earlier| earlier.is_counted);
        let is_counted = earlier.is_some() || since.elapsed() >= grace;
        let cause = error.cause();
        let is_repeated =
            earlier.as_ref().is_some_and(|earlier| earlier.cause == cause || (earlier.is_kms && is_kms));
        tasks.insert(
            task,
            JobFailure {
                job: self.job,
                task,
                since,
                cause,
                is_kms,
                lacks_quorum,
                is_recorded: false,
                is_counted,
            },
        );
        if !is_counted {
            return false;
        }
        if earlier.is_none() {
            self.series.start_failing();
        }
        self.series.count_failure();
        !is_repeated && self.throttle.allows(&format!("{task}: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use hyperion_vault_telemetry::metrics::Metrics;

    use super::*;

    fn failure() -> Result<(), AppError> {
        Err(AppError::internal("for a test"))
    }

    fn success() -> Result<(), AppError> {
        Ok(())
    }

    #[track_caller]
    fn expect(metrics: &Metrics, failures: u64, failing: u64) {
        let text = metrics.encode().unwrap();
        assert!(text.contains(&format!("job_failures_total{{worker=\"test\"}} {failures}\n")), "{text}");
        assert!(text.contains(&format!("job_failing{{worker=\"test\"}} {failing}\n")), "{text}");
    }

    #[tokio::test]
    async fn only_success_of_the_same_task_ends_a_failure() {
        let metrics = Metrics::new(Vec::new());
        tracked("test", metrics.jobs.series("test"), Arc::default(), async {
            expect(&metrics, 0, 0);
            report("first", failure());
            report("first", failure());
            report("second", success());
            expect(&metrics, 2, 1);
            report("first", success());
            expect(&metrics, 2, 0);
            report("first", failure());
            report("second", failure());
            forget();
            expect(&metrics, 4, 0);
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_is_a_failure_only_if_it_lasts() {
        let metrics = Metrics::new(Vec::new());
        tracked("test", metrics.jobs.series("test"), Arc::default(), async {
            report_readiness("waiting", failure());
            report_readiness("waiting", success());
            tokio::time::advance(READINESS_GRACE).await;
            report_readiness("waiting", failure());
            expect(&metrics, 0, 0);
            tokio::time::advance(READINESS_GRACE).await;
            report_readiness("waiting", failure());
            expect(&metrics, 1, 1);
        })
        .await;
    }
}
