//! Applies entries, installs snapshots and schedules flushes.

use tokio::sync::{oneshot, watch};

use super::file::{DurableState, Rewrite};
use super::flushes::{Flusher, RewriteDone};
use super::live::LiveState;
use crate::fault::Fault;
use crate::snapshot::VerifiedSnapshot;
use crate::types::{Entry, LogId, Response};

/// Controls automatic flushes to the state file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FlushPolicy {
    /// A flush starts when unflushed changes reach this size. If the previous one is still running, applying blocks.
    pub(crate) changes_bytes_max: usize,
}

/// A flush is assumed to grow the file by its length divided by this, clamped to the bounds below.
const FLUSH_FILE_DIVISOR: u64 = 4;
const FLUSH_BYTES_MIN: u64 = 4 * 1024 * 1024;
const FLUSH_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// A flush is throttled until new changes reach [`FlushPolicy::changes_bytes_max`] divided by this.
const URGENT_DIVISOR: usize = 8;

/// Estimates the free space that the next flush needs.
pub(crate) fn flush_bytes_max(file_bytes: u64) -> u64 {
    (file_bytes / FLUSH_FILE_DIVISOR).clamp(FLUSH_BYTES_MIN, FLUSH_BYTES_MAX)
}

pub(super) struct Applier {
    live: LiveState,
    flushes: Flusher,
    /// Checkpoint requests, each with the entry that must become durable.
    checkpoints: Vec<(Option<LogId>, oneshot::Sender<DurableState>)>,
    durable: watch::Sender<Option<u64>>,
    applied: watch::Sender<Option<u64>>,
    policy: FlushPolicy,
}

impl Applier {
    pub(super) fn new(
        live: LiveState,
        flushes: Flusher,
        (durable, applied): (watch::Sender<Option<u64>>, watch::Sender<Option<u64>>),
        policy: FlushPolicy,
    ) -> Applier {
        Applier { live, flushes, checkpoints: Vec::new(), durable, applied, policy }
    }

    /// Whether unflushed changes have reached the memory limit.
    pub(super) fn is_full(&self) -> bool {
        self.live.changes_bytes() >= self.policy.changes_bytes_max
    }

    /// Flushes until the changes in memory are below the limit.
    pub(super) fn make_room(&mut self) -> Result<(), Fault> {
        while self.is_full() {
            self.finish_flush()?;
            self.flush_when_due()?;
        }
        Ok(())
    }

    /// Applies entries in memory, without waiting for a sync.
    pub(super) fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Response>, Fault> {
        let responses = self.live.apply(entries)?;
        self.applied.send_replace(self.live.applied().map(|id| id.index));
        let is_urgent = self.live.changes_bytes() >= self.policy.changes_bytes_max / URGENT_DIVISOR;
        self.flushes.set_urgent(is_urgent);
        self.flush_when_due()?;
        Ok(responses)
    }

    /// Notifies `done` once the currently applied entries are durable.
    pub(super) fn checkpoint(&mut self, done: oneshot::Sender<DurableState>) -> Result<(), Fault> {
        self.checkpoints.push((self.live.applied(), done));
        self.flush_when_due()
    }

    pub(super) fn rewrite(&mut self, rewrite: Rewrite, done: RewriteDone) -> Result<(), Fault> {
        self.flushes.schedule_rewrite(rewrite, done);
        self.flush_when_due()
    }

    pub(super) fn install(&mut self, snapshot: VerifiedSnapshot) -> Result<(), Fault> {
        self.finish_flush()?;
        let installed = self.flushes.install(snapshot)?;
        let index = installed.applied.map(|id| id.index);
        self.live.reset(installed)?;
        self.durable.send_replace(index);
        self.applied.send_replace(index);
        self.flush_when_due()
    }

    /// Collects a completed flush, and starts the next if one is due.
    pub(super) fn flush_when_due(&mut self) -> Result<(), Fault> {
        if let Some(durable) = self.flushes.try_finish()? {
            self.complete_flush(durable)?;
        }
        self.complete_checkpoints();
        let is_due = !self.checkpoints.is_empty() || self.is_full();
        if (is_due || self.flushes.has_upkeep()) && !self.flushes.is_running() {
            self.flushes.begin(self.live.begin_flush())?;
        }
        Ok(())
    }

    /// Makes everything applied durable and closes the file.
    pub(super) fn stop(mut self) -> Result<(), Fault> {
        self.finish_flush()?;
        if self.live.durable().applied < self.live.applied() {
            self.flushes.begin(self.live.begin_flush())?;
            self.finish_flush()?;
        }
        self.complete_checkpoints();
        self.live.close();
        self.flushes.close()
    }

    /// Waits for the running flush, if any.
    fn finish_flush(&mut self) -> Result<(), Fault> {
        self.flushes.set_urgent(true);
        if let Some(durable) = self.flushes.finish()? {
            self.complete_flush(durable)?;
        }
        Ok(())
    }

    fn complete_flush(&mut self, durable: DurableState) -> Result<(), Fault> {
        let index = durable.applied.map(|id| id.index);
        self.live.complete_flush(durable)?;
        self.durable.send_replace(index);
        Ok(())
    }

    fn complete_checkpoints(&mut self) {
        let durable = self.live.durable();
        for (_, done) in self.checkpoints.extract_if(.., |(applied, _)| *applied <= durable.applied) {
            let _ = done.send(durable.clone());
        }
    }
}
