//! Implements openraft's state machine and snapshot builder.

use std::io;
use std::sync::Arc;

use futures::{FutureExt, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;

use super::pending::{Applied, PendingProposals};
use super::writer::StateHandle;
use crate::executor::blocking;
use crate::fault::{Fault, FaultLatch};
use crate::snapshot::{SnapshotDir, SnapshotFile};
use crate::stats::StorageStats;
use crate::types::{
    AppliedProposal, Entry, LogId, Response, SnapshotMeta, StoredMembership, TypeConfig, entry_bytes,
};

type StateSnapshot = SnapshotOf<TypeConfig, SnapshotFile>;

/// Batch limits. The entry limit keeps latency to tens of milliseconds, and the byte limit bounds memory.
const BATCH_ENTRIES_MAX: usize = 512;
const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A smaller snapshot is cheap, and is rewritten once the new log is as large.
const SMALL_SNAPSHOT_BYTES: u64 = 8 * 1024 * 1024;
/// Otherwise the new log may reach this multiple of the previous snapshot's size, up to [`SHORT_LOG_BYTES`].
const SNAPSHOT_LOG_FACTOR: u64 = 4;
const SHORT_LOG_BYTES: u64 = 64 * 1024 * 1024;
/// A longer log is compacted once it reaches the previous snapshot's size divided by this.
const SNAPSHOT_LOG_DIVISOR: u64 = 4;

/// Space reserved for log and state growth while a snapshot is written.
const SNAPSHOT_RESERVE_BYTES: u64 = 64 * 1024 * 1024;

/// Applies committed entries, builds and installs snapshots.
pub(crate) struct StateMachine {
    state: StateHandle,
    snapshots: Arc<SnapshotDir>,
    stats: Arc<StorageStats>,
    latch: Arc<FaultLatch>,
    pending: Arc<PendingProposals>,
    /// Bytes of the entries applied since the last snapshot was begun.
    bytes_since_snapshot: u64,
    /// Whether the last snapshot was postponed for lack of space. Suppresses repeated warnings.
    lacks_space: bool,
}

impl StateMachine {
    pub(crate) fn new(
        state: StateHandle,
        snapshots: Arc<SnapshotDir>,
        stats: Arc<StorageStats>,
        latch: Arc<FaultLatch>,
        pending: Arc<PendingProposals>,
    ) -> StateMachine {
        StateMachine { state, snapshots, stats, latch, pending, bytes_since_snapshot: 0, lacks_space: false }
    }

    pub(crate) fn snapshot_builder(&self) -> SnapshotBuilder {
        SnapshotBuilder {
            state: self.state.clone(),
            snapshots: Arc::clone(&self.snapshots),
            stats: Arc::clone(&self.stats),
            latch: Arc::clone(&self.latch),
        }
    }

    /// Moves the outcome to its proposer, which takes only the index from openraft's response.
    fn complete_pending(&self, response: &mut Response) {
        if let Some(AppliedProposal { origin: Some(origin), outcome }) = response.proposal.take() {
            let applied = Applied { log_index: response.log_index, outcome };
            self.pending.complete(origin, applied);
        }
    }

    /// Whether a snapshot fits on the disk. A failed write would halt the node, whereas postponing only grows the
    /// log.
    fn has_space(&mut self) -> bool {
        let needed = self.snapshots.measured_bytes().unwrap_or_else(|| space_needed(&self.stats));
        let lacks_space = !self.snapshots.has_space(needed);
        if lacks_space && !self.lacks_space {
            tracing::warn!(
                needed_bytes = needed,
                "not enough disk space for a snapshot; postponing log compaction"
            );
        }
        self.lacks_space = lacks_space;
        !lacks_space
    }
}

/// Returns the amount of new log that justifies rewriting a snapshot of `snapshot_bytes`.
pub(crate) fn worthwhile_log_bytes(snapshot_bytes: u64) -> u64 {
    let factor = if snapshot_bytes < SMALL_SNAPSHOT_BYTES { 1 } else { SNAPSHOT_LOG_FACTOR };
    snapshot_bytes.saturating_mul(factor).min(SHORT_LOG_BYTES).max(snapshot_bytes / SNAPSHOT_LOG_DIVISOR)
}

/// A small state needs only a small reserve, so a disk that the log has nearly filled can still be compacted.
pub(crate) fn space_needed(stats: &StorageStats) -> u64 {
    let state_bytes = stats.state_file_bytes.get();
    state_bytes.saturating_add(state_bytes.min(SNAPSHOT_RESERVE_BYTES))
}

/// Entries that are applied together, with their responders.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    responders: Vec<Option<ApplyResponder<TypeConfig>>>,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, (entry, responder): EntryResponder<TypeConfig>) {
        self.bytes = self.bytes.saturating_add(entry_bytes(&entry));
        self.entries.push(entry);
        self.responders.push(responder);
    }

    fn is_full(&self) -> bool {
        self.entries.len() >= BATCH_ENTRIES_MAX || self.bytes >= BATCH_BYTES_MAX
    }

    /// Waits for one entry, then adds those that are ready. Returns an empty batch at the end of the stream.
    async fn next<S>(entries: &mut S) -> io::Result<Batch>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin,
    {
        let mut batch = Batch::default();
        if let Some(entry) = entries.next().await {
            batch.add(entry?);
            while !batch.is_full() {
                let Some(Some(entry)) = entries.next().now_or_never() else { break };
                batch.add(entry?);
            }
        }
        Ok(batch)
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let view = self.state.view();
        Ok((view.applied(), view.membership().clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        loop {
            let batch = Batch::next(&mut entries).await?;
            if batch.entries.is_empty() {
                return Ok(());
            }
            self.bytes_since_snapshot = self.bytes_since_snapshot.saturating_add(batch.bytes as u64);
            let responses = self.state.apply(batch.entries).await.map_err(Fault::into_io)?;
            for (responder, mut response) in batch.responders.into_iter().zip(responses) {
                self.complete_pending(&mut response);
                if let Some(responder) = responder {
                    responder.send(response);
                }
            }
        }
    }

    /// Unless forced, postpones the snapshot until it fits on the disk and frees enough log to justify rewriting the
    /// state.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let is_due = self.snapshots.take_due()
            || self.bytes_since_snapshot >= worthwhile_log_bytes(self.snapshots.newest_bytes());
        let wanted = force || (is_due && !self.state.health.is_degraded() && self.has_space());
        if !wanted {
            return None;
        }
        self.bytes_since_snapshot = 0;
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.snapshot_builder()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, received: SnapshotFile) -> io::Result<()> {
        let snapshots = Arc::clone(&self.snapshots);
        let expected = meta.clone();
        let _lock = self.snapshots.lock().await;
        let adopt = move || {
            let verified = received.verify()?;
            if *verified.meta() != expected {
                return Err(Fault::Snapshot("the file does not match the expected metadata".to_owned()));
            }
            snapshots.adopt(verified)
        };
        let verified = blocking(adopt).await?;
        self.state.install(verified.map_err(Fault::into_io)?).await.map_err(Fault::into_io)?;
        self.snapshots.remove_all_but(meta).map_err(Fault::into_io)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<StateSnapshot>> {
        self.snapshot_builder().current().await
    }
}

/// Writes snapshots without blocking the application of entries.
pub(crate) struct SnapshotBuilder {
    state: StateHandle,
    snapshots: Arc<SnapshotDir>,
    stats: Arc<StorageStats>,
    latch: Arc<FaultLatch>,
}

impl SnapshotBuilder {
    /// Returns the newest snapshot, rebuilding it first if it has been deleted or discarded.
    pub(crate) async fn current(&mut self) -> io::Result<Option<StateSnapshot>> {
        let mut newest = self.newest().await?;
        if !self.is_sufficient(newest.as_ref()) {
            // A snapshot in progress may have replaced the file while the directory was read.
            let _lock = self.snapshots.lock().await;
            newest = self.newest().await?;
        }
        if self.is_sufficient(newest.as_ref()) {
            return Ok(newest);
        }
        tracing::warn!("no usable snapshot covers the purged log; rebuilding it from the state");
        self.build_snapshot().await.map(Some)
    }

    pub(crate) fn has_space(&self) -> bool {
        self.snapshots.has_space(space_needed(&self.stats))
    }

    async fn newest(&self) -> io::Result<Option<StateSnapshot>> {
        let snapshots = Arc::clone(&self.snapshots);
        let newest = blocking(move || snapshots.newest()).await?.map_err(Fault::into_io)?;
        Ok(newest.map(|(meta, snapshot)| StateSnapshot { meta, snapshot }))
    }

    fn is_sufficient(&self, snapshot: Option<&StateSnapshot>) -> bool {
        self.snapshots.is_sufficient(snapshot.and_then(|snapshot| snapshot.meta.last_log_id))
    }

    /// A write failure halts the node, unless it is already shutting down.
    fn failed(&self, fault: Fault) -> io::Error {
        if self.snapshots.is_stopping() { fault.into_io() } else { self.latch.raise(fault).into_io() }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<StateSnapshot> {
        let lock = self.snapshots.lock().await;
        // The snapshot allows the log to be purged, so its entries must be durable in the state file too.
        let state = self.state.checkpoint().await.map_err(Fault::into_io)?;
        let snapshots = Arc::clone(&self.snapshots);
        let written = blocking(move || {
            let meta = state.snapshot_meta();
            let snapshot = snapshots.write(&meta, |visit| state.for_each_row(visit))?;
            snapshots.remove_all_but(&meta)?;
            drop(lock);
            Ok(StateSnapshot { meta, snapshot })
        });
        let snapshot = written.await?.map_err(|fault| self.failed(fault))?;
        self.stats.snapshots.increment();
        Ok(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_interval_grows_with_the_state() {
        for (snapshot_mib, log_mib) in [(0, 0), (2, 2), (8, 32), (16, 64), (256, 64), (1_024, 256)] {
            assert_eq!(worthwhile_log_bytes(snapshot_mib << 20), log_mib << 20, "{snapshot_mib} MiB");
        }
    }
}
