//! Schedules background jobs until the node shuts down.
//!
//! A job sleeps for the delay that its last round returned. One task follows the log, and a leader's job is woken early
//! only if a write has changed its [`Agenda`], or shows that the quorum which the job lacked is back.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join};
use hyperion_vault_calendar::{Instant, sleep, sleep_until};
use hyperion_vault_core::state::table::{meta, restore};
use hyperion_vault_telemetry::metrics::JobMetrics;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::agenda::Agenda;
use super::failures::{self, JobOutcomes, report};
use crate::error::AppError;
use crate::ports::View;
use crate::state::replica::Replica;

/// How often an idle node checks whether it leads.
const LEADERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Minimum delay between two comparisons of the agendas, however many writes there are.
const AGENDA_PAUSE: Duration = Duration::from_millis(100);
/// Minimum delay between rounds, which prevents busy loops.
const ROUND_PAUSE: Duration = Duration::from_millis(20);

/// Pause after a round that panicked.
const PANIC_PAUSE: Duration = Duration::from_secs(10);

/// The nodes on which a job runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunsOn {
    /// Only the leader. A change of its agenda wakes the job.
    Leader,
    /// Every node, on an independent schedule.
    EveryNode,
}

/// A recurring background job.
pub trait Job: Send + Sync + 'static {
    /// The job's name in log messages and metrics.
    fn name(&self) -> &'static str;

    fn runs_on(&self) -> RunsOn;

    /// Whether the job also runs below the floor of feature levels, because logins or status reports depend on it.
    fn runs_below_floor(&self) -> bool {
        false
    }

    /// Performs any due work and returns the delay until the next round. Pass the result of each attempt to `report`,
    /// which logs and counts failures.
    fn round(&self) -> BoxFuture<'_, Duration>;

    /// Returns what `view` schedules for a leader's job. It is called after writes, so it must be cheap and must not read
    /// work that is not due. A new feature level and a restore wake every job, and need not be included.
    fn agenda(&self, _view: &View) -> Result<Agenda, AppError> {
        Ok(Agenda::new())
    }

    /// Runs the work that rounds have queued, alongside later rounds. It starts before the first round of each term, and
    /// must return soon after `term` is cancelled, which happens when the node stops leading or shuts down.
    fn run_queued<'a>(&'a self, _term: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

/// The index of the last applied entry while this node leads.
type LeaderProgress = Option<u64>;

/// Turns each job into a task that runs its rounds.
pub struct Supervisor {
    replica: Arc<Replica>,
    /// Maximum delay between rounds.
    sleep_max: Duration,
    stop: CancellationToken,
    tasks: Vec<BoxFuture<'static, ()>>,
    progress: watch::Receiver<LeaderProgress>,
    metrics: JobMetrics,
    outcomes: Arc<JobOutcomes>,
}

impl Supervisor {
    #[must_use]
    pub fn new(replica: Arc<Replica>, sleep_max: Duration, stop: CancellationToken) -> Supervisor {
        let (sender, progress) = watch::channel(None);
        let following = follow_log(Arc::clone(&replica), sender);
        let tasks = vec![stop.clone().run_until_cancelled_owned(following).map(drop).boxed()];
        Supervisor {
            replica,
            sleep_max,
            stop,
            tasks,
            progress,
            metrics: JobMetrics::default(),
            outcomes: Arc::default(),
        }
    }

    /// Exports the failures of the jobs that are started afterwards.
    #[must_use]
    pub fn with_metrics(self, metrics: JobMetrics) -> Supervisor {
        Supervisor { metrics, ..self }
    }

    /// Records the failures of the jobs that are started afterwards, for the list of problems.
    #[must_use]
    pub fn with_outcomes(self, outcomes: Arc<JobOutcomes>) -> Supervisor {
        Supervisor { outcomes, ..self }
    }

    /// Runs the job until shutdown. A round in progress is allowed to finish.
    pub fn run(&mut self, job: impl Job) {
        self.run_shared(Arc::new(job));
    }

    /// Like [`Supervisor::run`], for a job that other code also uses.
    pub fn run_shared(&mut self, job: Arc<dyn Job>) {
        let mut timer = JobTimer { replica: Arc::clone(&self.replica), progress: self.progress.clone() };
        let stop = self.stop.clone();
        let sleep_max = self.sleep_max;
        let series = self.metrics.series(job.name());
        let task = failures::tracked(self.outcomes.register(job.name(), job.runs_on()), series, async move {
            while stop.run_until_cancelled(timer.until_eligible(&*job)).await.is_some()
                && !stop.is_cancelled()
            {
                let term = stop.child_token();
                join(run_queued(&*job, &term), timer.run_rounds(&*job, sleep_max, &term)).await;
            }
            tracing::debug!(worker = job.name(), "stopped");
        });
        self.tasks.push(task.boxed());
    }

    /// Returns the tasks for the caller to spawn. They end after shutdown.
    #[must_use]
    pub fn into_tasks(self) -> Vec<BoxFuture<'static, ()>> {
        self.tasks
    }
}

/// Tells the jobs when this node gains or loses leadership, and when the leader has applied writes.
async fn follow_log(replica: Arc<Replica>, progress: watch::Sender<LeaderProgress>) {
    loop {
        let applied = replica.applied_index();
        let current = replica.is_leader().then_some(applied);
        progress.send_if_modified(|known| std::mem::replace(known, current) != current);
        sleep(AGENDA_PAUSE).await;
        let _idle = replica.wait_applied(applied + 1, LEADERSHIP_POLL_INTERVAL).await;
    }
}

/// Decides when a job's next round starts.
struct JobTimer {
    replica: Arc<Replica>,
    progress: watch::Receiver<LeaderProgress>,
}

impl JobTimer {
    /// Runs rounds until `term` is cancelled, and cancels it when the job passes to another node.
    async fn run_rounds(&mut self, job: &dyn Job, sleep_max: Duration, term: &CancellationToken) {
        while self.is_eligible(job) && !term.is_cancelled() {
            // Read before the round, so that a write during it is not missed.
            let agenda = self.agenda(job);
            let delay = catch_panic(job, job.round()).await.unwrap_or(PANIC_PAUSE).min(sleep_max);
            term.run_until_cancelled(self.until_due(job, delay, agenda)).await;
        }
        term.cancel();
    }

    fn is_eligible(&self, job: &dyn Job) -> bool {
        job.runs_on() == RunsOn::EveryNode || self.replica.is_leader()
    }

    /// Waits for the floor of feature levels and, for a leader's job, until this node is the leader.
    async fn until_eligible(&mut self, job: &dyn Job) {
        while !job.runs_below_floor() && self.replica.has_floor() != Ok(true) {
            sleep(AGENDA_PAUSE).await;
        }
        while !self.is_eligible(job) {
            failures::forget();
            self.until_progress().await;
        }
    }

    /// Sleeps for `delay`. A leader's job wakes early if this node stops leading, or if its agenda is no longer `known`.
    /// After a round that failed for lack of a quorum, any applied write wakes it.
    async fn until_due(&mut self, job: &dyn Job, delay: Duration, known: Option<Agenda>) {
        let due_at = Instant::now() + ROUND_PAUSE + delay;
        sleep(ROUND_PAUSE).await;
        if job.runs_on() == RunsOn::EveryNode {
            return sleep_until(due_at).await;
        }
        let lacked_quorum = failures::take_lacked_quorum();
        let changed = async {
            loop {
                self.until_progress().await;
                if lacked_quorum || !self.replica.is_leader() || self.agenda(job) != known {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            () = changed => {}
            () = sleep_until(due_at) => {}
        }
    }

    async fn until_progress(&mut self) {
        if self.progress.changed().await.is_err() {
            // The node is shutting down, and the caller will be cancelled.
            std::future::pending::<()>().await;
        }
    }

    /// Returns `None` for a job of every node, and if the state can't be read, which the job's round reports.
    fn agenda(&self, job: &dyn Job) -> Option<Agenda> {
        if job.runs_on() == RunsOn::EveryNode {
            return None;
        }
        let view = self.replica.view();
        let level = meta::feature_level(&*view).ok()?;
        let restored_ms = restore::get(&*view).ok()?.last.map_or(0, |last| last.at.as_unix_ms());
        let mut agenda = job.agenda(&view).ok()?;
        agenda.extend([level.into(), restored_ms]);
        Some(agenda)
    }
}

async fn run_queued(job: &dyn Job, term: &CancellationToken) {
    while catch_panic(job, job.run_queued(term)).await.is_none() && !term.is_cancelled() {
        term.run_until_cancelled(sleep(PANIC_PAUSE)).await;
    }
}

/// Keeps a bug from stopping the worker permanently.
async fn catch_panic<T>(job: &dyn Job, work: impl Future<Output = T>) -> Option<T> {
    let done = AssertUnwindSafe(work).catch_unwind().await;
    report("worker panicked", done.map_err(|_| AppError::internal(job.name())))
}
