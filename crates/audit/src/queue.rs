//! The writer thread's job queue.
//!
//! Enqueuing a record and waking the writer are separate steps, so concurrent requests can share one wakeup and one
//! write. Waking the writer for each record would preempt the requests that are about to join the batch.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::chain::Head;
use super::error::AuditError;
use super::log::Appended;
use super::record::Event;

/// Maximum number of records per batch.
const GROUP_RECORDS_MAX: usize = 512;

/// A queued event and the channel for its result.
pub(super) struct PendingRecord {
    pub(super) event: Event,
    pub(super) answer: oneshot::Sender<Result<Appended, AuditError>>,
    /// Holds queue capacity until the record has been processed.
    pub(super) queue_slot: OwnedSemaphorePermit,
}

#[expect(
    clippy::large_enum_variant,
    reason = "all but the last job are records, and a box would cost each an allocation"
)]
pub(super) enum Job {
    Append(PendingRecord),
    /// Syncs the log and returns its head.
    Sync(oneshot::Sender<Result<Head, AuditError>>),
    Close(oneshot::Sender<Result<(), AuditError>>),
}

/// The writer's next unit of work.
pub(super) enum Work {
    Group(Vec<PendingRecord>),
    Sync(oneshot::Sender<Result<Head, AuditError>>),
    Close(oneshot::Sender<Result<(), AuditError>>),
    /// The log handle was dropped.
    Abandoned,
    /// No job arrived before the timeout.
    Quiet,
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
    has_ended: bool,
}

pub(super) fn queue() -> (Queue, Jobs) {
    let shared = Arc::new(Shared::default());
    (Queue(Arc::clone(&shared)), Jobs(shared))
}

impl Queue {
    /// Enqueues a job. Dropping the returned guard wakes the writer.
    pub(super) fn put(&self, job: Job) -> Result<Wake<'_>, AuditError> {
        let mut state = self.0.lock();
        if state.has_ended {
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
            let waited = self.0.woken.wait_timeout(state, timeout).unwrap_or_else(PoisonError::into_inner);
            state = waited.0;
            if waited.1.timed_out() && !state.is_due {
                return Work::Quiet;
            }
        }
        state.take()
    }
}

impl Drop for Jobs {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.has_ended = true;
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
                Some(Job::Sync(answer)) => return self.left(Work::Sync(answer)),
                Some(Job::Close(answer)) => return self.left(Work::Close(answer)),
                None if group.is_empty() => return Work::Abandoned,
                None => break,
            }
        }
        self.left(Work::Group(group))
    }

    fn left(&mut self, work: Work) -> Work {
        self.is_due = !self.jobs.is_empty();
        work
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
