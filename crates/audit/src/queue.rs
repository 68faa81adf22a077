//! The writer thread's job queue.
//!
//! Enqueuing a record and waking the writer are separate steps, so concurrent requests can share one wakeup and one
//! write. Waking the writer for each record would preempt the requests that are about to join the batch.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::chain::Head;
use super::discard::Discarded;
use super::error::AuditError;
use super::log::Appended;
use super::record::Event;

/// Maximum number of records per batch.
const GROUP_RECORDS_MAX: usize = 512;

/// A queued event and the channel for its result.
pub(super) struct PendingRecord {
    pub(super) event: Event,
    /// The record is refused if the disk has less free space.
    pub(super) floor_bytes: u64,
    pub(super) reply: oneshot::Sender<Result<Appended, AuditError>>,
    /// Holds queue capacity until the record has been processed.
    pub(super) queue_slot: OwnedSemaphorePermit,
}

#[expect(
    clippy::large_enum_variant,
    reason = "most jobs are appends, and boxing would add an allocation to each"
)]
pub(super) enum Job {
    Append(PendingRecord),
    Control(Control),
}

/// A job that runs alone, between two batches.
pub(super) enum Control {
    /// Closes the active segment, and returns its last record.
    Rotate(oneshot::Sender<Result<Head, AuditError>>),
    /// Syncs the log and returns its head.
    Sync(oneshot::Sender<Result<Head, AuditError>>),
    /// See [`AuditLog::discard`](super::AuditLog::discard).
    Discard {
        through: Option<u64>,
        request_id: String,
        reply: oneshot::Sender<io::Result<Option<Discarded>>>,
    },
    Close(oneshot::Sender<Result<(), AuditError>>),
}

/// The writer's next unit of work.
pub(super) enum Work {
    Group(Vec<PendingRecord>),
    Control(Control),
    /// The log handle was dropped.
    Abandoned,
    /// No job arrived before the timeout.
    Idle,
}

/// The sending half of the queue.
pub(super) struct Queue(Arc<Shared>);

/// The receiving half of the queue.
pub(super) struct Jobs(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    woken: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    /// Set when the writer should process the queued jobs.
    is_due: bool,
    is_abandoned: bool,
    /// Set when the writer has exited.
    is_closed: bool,
}

pub(super) fn queue() -> (Queue, Jobs) {
    let shared = Arc::new(Shared::default());
    (Queue(Arc::clone(&shared)), Jobs(shared))
}

impl Queue {
    /// Enqueues a job. Dropping the returned guard wakes the writer.
    pub(super) fn put(&self, job: Job) -> Result<Wake<'_>, AuditError> {
        let mut state = self.0.lock();
        if state.is_closed {
            return Err(AuditError::Closed);
        }
        state.jobs.push_back(job);
        Ok(Wake(&self.0))
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_abandoned = true;
        self.0.woken.notify_one();
    }
}

/// Wakes the writer on drop, unless it has already been woken for these jobs.
pub(super) struct Wake<'a>(&'a Shared);

impl Drop for Wake<'_> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        if !state.is_due && !state.jobs.is_empty() {
            state.is_due = true;
            drop(state);
            self.0.woken.notify_one();
        }
    }
}

impl Jobs {
    /// Waits up to `timeout` for the next unit of work.
    pub(super) fn next(&self, timeout: Duration) -> Work {
        let mut state = self.0.lock();
        while !state.is_due && !state.is_abandoned {
            if self.0.woken.wait_for(&mut state, timeout).timed_out() && !state.is_due {
                return Work::Idle;
            }
        }
        state.take()
    }
}

impl Drop for Jobs {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_closed = true;
        // Dropping the jobs closes their reply channels, which notifies the callers.
        state.jobs.clear();
    }
}

impl State {
    /// Dequeues either one control job or a batch of consecutive records.
    fn take(&mut self) -> Work {
        let mut group = Vec::new();
        while group.len() < GROUP_RECORDS_MAX {
            match self.jobs.pop_front() {
                Some(Job::Append(record)) => group.push(record),
                Some(other) if !group.is_empty() => {
                    self.jobs.push_front(other);
                    break;
                }
                Some(Job::Control(control)) => return self.update_due(Work::Control(control)),
                None if group.is_empty() => return Work::Abandoned,
                None => break,
            }
        }
        self.update_due(Work::Group(group))
    }

    fn update_due(&mut self, work: Work) -> Work {
        self.is_due = !self.jobs.is_empty();
        work
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
