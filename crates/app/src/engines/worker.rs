//! Revokes due leases and handles the deadlines of rows, on the leader.
//!
//! A round queues the rows that are due, and `worker/schedule.rs` decides which runs next. Failures are tracked only in
//! memory, so an outage of an external system causes no writes.

mod schedule;

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, select_all};
use hyperion_vault_audit::{Action, AuditContext, Completion, Outcome};
use hyperion_vault_core::state::table::engine_due::{self, DueRow};
use hyperion_vault_core::state::table::meta;
use hyperion_vault_engine::Host;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::schedule::{Item, Lane, Schedule, Task};
use super::Engines;
use super::host::MountHost;
use super::leases::PENDING_MAX;
use super::store::LEASES;
use crate::error::AppError;
use crate::jobs::{Agenda, Deadlines, Job, RunsOn, report, report_readiness};
use crate::ports::View;

/// The pause between rounds while there is a backlog. Each refills the queue and starts the retries that are due.
const BACKLOG_PAUSE: Duration = Duration::from_millis(200);
/// Lengthens that pause for each due row, so that scanning takes a small share of the CPU.
const BACKLOG_PAUSE_PER_ROW: Duration = Duration::from_micros(20);
/// This many due rows are a backlog even if all are held back, because the agenda cannot see past them.
const AGENDA_ROWS_MAX: usize = 1_024;
const NOT_READY_PAUSE: Duration = Duration::from_millis(250);
/// Delay when nothing is due. The supervisor caps it.
const IDLE_DELAY: Duration = Duration::from_secs(3_600);
const PAGE_PAUSE: Duration = Duration::from_millis(1);
const ERROR_PAUSE: Duration = Duration::from_secs(5);
/// Usually nothing is due, so a scan starts with a small page.
const FIRST_PAGE_ROWS: usize = 8;
const PAGE_ROWS: usize = 256;
const TASK_TIMEOUT: Duration = Duration::from_secs(180);
/// How long running tasks may continue after a shutdown or a loss of leadership. The next leader repeats the rest.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// After this time, a credential whose creation had begun can no longer appear.
const SETUP_WAIT: Duration = Duration::from_secs(PENDING_MAX.get());

enum Progress {
    Done,
    /// The lease was revoked, but its credential may yet be created.
    Unsettled,
    /// The task failed, although its outside system works.
    Unfinished,
    Failed,
    /// Nothing was done, because the task must take its turn in this lane.
    Transferred(Lane),
}

pub struct EngineWorker {
    engines: Arc<Engines>,
    stop: CancellationToken,
    schedule: Mutex<Schedule>,
    /// Signals that the schedule may have a task to start.
    queued: Notify,
    has_backlog: AtomicBool,
}

/// The progress of one pass over the due index.
#[derive(Default)]
struct Scan {
    /// The last row that was read, if more may be due.
    after: Option<DueRow>,
    due_rows: usize,
    /// Whether any of them is waiting or running.
    has_work: bool,
    next_due_in: Option<Duration>,
    enabled: BTreeMap<[u8; 16], bool>,
}

impl Scan {
    fn note_due_in(&mut self, delay: Duration) {
        self.next_due_in = Some(self.next_due_in.map_or(delay, |known| known.min(delay)));
    }
}

impl Job for EngineWorker {
    fn name(&self) -> &'static str {
        "engines"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            if !self.is_prepared() {
                return NOT_READY_PAUSE;
            }
            report("failed to find due leases", self.queue_due().await).unwrap_or(ERROR_PAUSE)
        })
    }

    fn agenda(&self, view: &View) -> Result<Agenda, AppError> {
        // Otherwise each finished task would cause another scan of the backlog.
        if self.has_backlog.load(Ordering::Relaxed) {
            return Ok(Agenda::new());
        }
        let first = |limit| engine_due::page(&**view, None, limit);
        let now = self.engines.replica.now(view)?;
        let mut agenda = Deadlines::read(first, |due| due.at, now, AGENDA_ROWS_MAX)?.agenda();
        // Ending a pause or enabling a mount releases the rows that were held back.
        agenda.push(meta::settings_revision(&**view)?);
        Ok(agenda)
    }

    fn run_queued<'a>(&'a self, term: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(self.run_tasks(term))
    }
}

/// Empties the schedule when its tasks are dropped, also by a panic. They would otherwise count as running forever.
struct ClearOnDrop<'a>(&'a EngineWorker);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        *self.0.schedule() = Schedule::default();
    }
}

impl EngineWorker {
    #[must_use]
    pub fn new(engines: Arc<Engines>, stop: CancellationToken) -> EngineWorker {
        EngineWorker {
            engines,
            stop,
            schedule: Mutex::default(),
            queued: Notify::new(),
            has_backlog: AtomicBool::new(false),
        }
    }

    fn schedule(&self) -> MutexGuard<'_, Schedule> {
        self.schedule.lock()
    }

    fn should_continue(&self) -> bool {
        let replica = &self.engines.replica;
        replica.is_leader() && replica.check_prepared().is_ok() && !self.stop.is_cancelled()
    }

    fn next_task(&self) -> Option<Task> {
        if self.should_continue() { self.schedule().start(Instant::now()) } else { None }
    }

    fn is_prepared(&self) -> bool {
        let prepared = self.engines.replica.check_prepared();
        let prepared = prepared.map_err(|reason| AppError::unavailable("this node is not ready", reason));
        report_readiness("leases cannot be revoked", prepared).is_some()
    }

    /// Adds the due rows to the schedule, and returns the delay until the next round.
    async fn queue_due(&self) -> Result<Duration, AppError> {
        let mut scan = Scan::default();
        self.scan_page(&mut scan)?;
        while scan.after.is_some() {
            if !self.should_continue() {
                return Ok(NOT_READY_PAUSE);
            }
            sleep(PAGE_PAUSE).await;
            self.scan_page(&mut scan)?;
        }
        let has_backlog = scan.has_work || scan.due_rows >= AGENDA_ROWS_MAX;
        self.has_backlog.store(has_backlog, Ordering::Relaxed);
        if has_backlog {
            return Ok(
                BACKLOG_PAUSE + BACKLOG_PAUSE_PER_ROW * u32::try_from(scan.due_rows).unwrap_or(u32::MAX)
            );
        }
        Ok(scan.next_due_in.unwrap_or(IDLE_DELAY))
    }

    fn scan_page(&self, scan: &mut Scan) -> Result<(), AppError> {
        // This takes effect after the page, and lets retries start even if the page cannot be read.
        self.queued.notify_one();
        let now = self.engines.now()?;
        let is_paused = self.engines.is_paused()?;
        let limit = if scan.after.is_none() { FIRST_PAGE_ROWS } else { PAGE_ROWS };
        let mut page = engine_due::page(&*self.engines.replica.view(), scan.after.as_ref(), limit)?;
        if let Some(next) = page.iter().find(|due| due.at > now) {
            // Cluster time stands still while it is ahead of the present time.
            scan.note_due_in(Duration::from_millis(next.at.ms_since(self.engines.replica.present_time())));
        }
        page.retain(|due| due.at <= now);
        let mut schedule = self.schedule();
        for due in page.iter().filter(|due| !(is_paused && due.is_external)) {
            let item = Item { mount: due.mount, table: due.table, key: due.key.clone() };
            if !schedule.contains(&item)
                && let Some(lane) = self.lane(due, scan)
            {
                schedule.add(lane, item);
            }
        }
        scan.has_work |= !schedule.is_empty();
        scan.due_rows += page.len();
        scan.after = if page.len() == limit { page.pop() } else { None };
        Ok(())
    }

    /// Returns `None` for a row of a disabled mount, or one that is not due by its own clock. Errors are left for the task to report.
    fn lane(&self, due: &DueRow, scan: &mut Scan) -> Option<Lane> {
        let mount = due.mount;
        if let Some(resource) = &due.resource {
            return Some(Lane::Leases { mount, resource: resource.clone() });
        }
        let is_enabled =
            scan.enabled.entry(mount).or_insert_with(|| self.engines.is_enabled(&mount) != Ok(false));
        if !*is_enabled {
            return None;
        }
        if let Some(delay) = self.engines.early_by(due) {
            scan.note_due_in(delay);
            return None;
        }
        Some(Lane::Deadlines { mount })
    }

    async fn run(&self, task: Task) -> (Task, Progress) {
        let engines = &self.engines;
        let item = &*task.item;
        let action = if item.table == LEASES.id { Action::LeaseRevoke } else { Action::EngineDeadline };
        let log = Arc::clone(&engines.audit_log);
        let mut audit = AuditContext::for_worker(log, engines.request_ids.next(), "engines", action);
        audit.set_name(&item.key);
        let mut failure = Progress::Failed;
        let attempt = AssertUnwindSafe(self.attempt(&task, &mut audit, &mut failure)).catch_unwind();
        let error = match timeout(TASK_TIMEOUT, attempt).await {
            Ok(Ok(Ok(progress @ Progress::Transferred(_)))) => return (task, progress),
            Ok(Ok(Ok(progress))) => {
                // An engine postpones a deadline that failed, so its immediate retry succeeds without doing anything.
                if item.table == LEASES.id || task.failures == 0 {
                    engines.replica.report_outside_work(&task.work(), false);
                }
                return (task, progress);
            }
            Ok(Ok(Err(error))) => error,
            Ok(Err(_)) => AppError::internal("the engine panicked"),
            Err(_) => AppError::internal("the engine timed out"),
        };
        if matches!((&error, &failure), (AppError::External(_), Progress::Failed)) {
            engines.replica.report_outside_work(&task.work(), true);
        }
        engines.record_failure((item.mount, item.table, item.key.clone()), &error);
        let name = item.key.as_str();
        let failures = task.failures + 1;
        tracing::warn!(%action, name, failures, detail = error.detail(), "scheduled work failed: {error}");
        let outcome = if error.is_unavailability() { Outcome::Unavailable } else { Outcome::Error };
        if let Err(error) = audit.finish(Completion { status: None, outcome }).await {
            tracing::error!("failed to audit scheduled work: {error}");
        }
        (task, failure)
    }

    /// Sets `failure` to what an error means for the schedule.
    async fn attempt(
        &self,
        task: &Task,
        audit: &mut AuditContext,
        failure: &mut Progress,
    ) -> Result<Progress, AppError> {
        let engines = &*self.engines;
        let item = &*task.item;
        let has_waited = task.added_at.elapsed() >= SETUP_WAIT;
        // A deposed leader must not touch an external system.
        engines.replica.barrier().await?;
        // The mount may have been purged while the task waited.
        if engines.secret_mounts.record(&item.mount)?.is_none() {
            return Ok(Progress::Done);
        }
        let mount = engines.mount(&item.mount)?;
        audit.set_mount(Some(&mount.path));
        let host = MountHost::open(engines, &mount, None, audit).await?;
        match item.table {
            table if table != LEASES.id => match connection_lane(&host, item) {
                Some(lane) if !task.is_in(&lane) => Ok(Progress::Transferred(lane)),
                Some(_) | None => handle_deadline(&host, item).await.map(|()| Progress::Done),
            },
            _ if engines.is_paused()? => Ok(Progress::Done),
            _ => {
                let is_settled = host.revoke_if_due(&item.key, has_waited).await;
                if host.is_unfinished() {
                    *failure = Progress::Unfinished;
                }
                Ok(if is_settled? { Progress::Done } else { Progress::Unsettled })
            }
        }
    }

    async fn run_tasks(&self, term: &CancellationToken) {
        let _queue = ClearOnDrop(self);
        let mut running = Vec::new();
        loop {
            while let Some(task) = self.next_task() {
                running.push(Box::pin(self.run(task)));
            }
            tokio::select! {
                biased;
                () = term.cancelled() => break,
                Some((task, progress)) = next_finished(&mut running) => reschedule(&mut self.schedule(), task, progress),
                () = self.queued.notified() => {}
            }
        }
        let drain = async { while next_finished(&mut running).await.is_some() {} };
        if timeout(DRAIN_TIMEOUT, drain).await.is_err() {
            tracing::warn!("interrupted revocations or rotations, which the next leader repeats");
        }
    }
}

fn reschedule(schedule: &mut Schedule, task: Task, progress: Progress) {
    let now = Instant::now();
    let settled_at = task.added_at + SETUP_WAIT;
    match progress {
        Progress::Done => schedule.finish(task, true, now),
        Progress::Unsettled => schedule.repeat(task, settled_at),
        Progress::Unfinished => schedule.postpone(task, now),
        Progress::Failed => schedule.finish(task, false, now),
        Progress::Transferred(lane) => schedule.transfer(task, lane),
    }
}

/// Removes the next future that finishes, and returns its output. `FuturesUnordered` would poll in the order of waking,
/// which tokio's `watch` randomizes, so a simulated run could not be reproduced.
async fn next_finished<F: Future + Unpin>(running: &mut Vec<F>) -> Option<F::Output> {
    if running.is_empty() {
        return None;
    }
    let (output, index, _) = select_all(running.iter_mut()).await;
    drop(running.remove(index));
    Some(output)
}

/// Returns `None` for a row that needs no connection. A row that is gone or damaged is left to its handler.
fn connection_lane(host: &MountHost<'_>, item: &Item) -> Option<Lane> {
    let service = host.engine.outside_service()?;
    let table = service.credentials().iter().map(|it| it.table).find(|table| table.id == item.table)?;
    Some(Lane::Connection { mount: item.mount, name: service.connection_of(host, table, &item.key).ok()? })
}

async fn handle_deadline(host: &MountHost<'_>, item: &Item) -> Result<(), AppError> {
    let table = host.engine.tables().iter().find(|table| table.id == item.table);
    let table = table.ok_or_else(|| AppError::internal(format!("unknown table {}", item.table)))?;
    let now = host.engines.time_on(host.engine.deadline_clock(table))?;
    // The index is not authenticated, so only the row decides.
    let is_due = || {
        let row = host.rows.get(&host.view(), table, &item.key)?;
        Ok::<_, AppError>(row.and_then(|row| row.deadline).is_some_and(|at| at <= now))
    };
    let is_held =
        (table.is_external && host.engines.is_paused()?) || !host.engines.is_enabled(&host.mount().id)?;
    if is_held || !is_due()? {
        return Ok(());
    }
    host.audit.lock().await.detail(table.name);
    host.record_before_change().await?;
    host.engine.handle_deadline(host, table, &item.key).await.map_err(|error| host.app_error(error))?;
    host.advance();
    if is_due()? { Err(AppError::internal("the engine did not move the deadline")) } else { Ok(()) }
}
