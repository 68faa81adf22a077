//! Compacts the log by size. The consensus library counts only entries, and one entry can hold a megabyte.
//!
//! Sizes come from the log's index, so they survive a restart.

mod requested;

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use tokio::time::sleep;

use self::requested::Retry;
use crate::consensus::Raft;
use crate::disk::Disk;
use crate::executor::blocking;
use crate::fault::Fault;
use crate::log_store::{LogEraser, StoredEntries};
use crate::snapshot::SnapshotDir;
use crate::state::{StateHandle, worthwhile_log_bytes};
use crate::stats::StorageStats;
use crate::storage::FreeSpace;
use crate::types::{LogId, TypeConfig};

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A requested snapshot may be postponed for lack of space. The request is repeated after this time.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(2);
/// Minimum delay between snapshots on a nearly full disk, where every write would trigger one.
const LOW_SPACE_PAUSE: Duration = Duration::from_secs(1);
/// A snapshot on a nearly full disk leaves this much free, which is enough for further deletions.
const SNAPSHOT_MARGIN_BYTES: u64 = 3 * 1024 * 1024;

/// The size that a snapshot would have at a log position.
struct Measurement {
    applied: Option<LogId>,
    bytes: Result<u64, Fault>,
}

pub(super) struct Compaction {
    pub(super) raft: Raft,
    pub(super) log: Arc<StoredEntries>,
    pub(super) state: StateHandle,
    pub(super) snapshots: Arc<SnapshotDir>,
    pub(super) free_space: Arc<FreeSpace>,
    pub(super) stats: Arc<StorageStats>,
    pub(super) snapshot_every_bytes: u64,
    pub(super) eraser: LogEraser,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) state_cache_bytes: usize,
}

impl Compaction {
    /// Runs until consensus stops.
    pub(super) async fn run(self) {
        let mut measured = None;
        let mut retry = Retry::default();
        while self.step(&mut measured).await.is_ok() {
            self.serve_request(&mut retry).await;
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn step(&self, measured: &mut Option<Measurement>) -> Result<(), Fatal<TypeConfig>> {
        let is_low = self.free_space.is_low();
        if !is_low && self.stats.log_file_bytes.get() <= self.snapshot_every_bytes / 2 {
            return Ok(());
        }
        let (snapshot, purged, applied) = {
            let metrics = self.raft.data_metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.purged, metrics.last_applied)
        };
        // The limit grows with the snapshot, which bounds write amplification. A nearly full disk keeps no log at all.
        let snapshots = Arc::clone(&self.snapshots);
        let Ok(snapshot_bytes) = blocking(move || snapshots.newest_bytes()).await else {
            return Err(Fatal::Stopped);
        };
        let limit = if is_low { 0 } else { self.snapshot_every_bytes.max(snapshot_bytes) };
        if let Some(index) = snapshot.and_then(|last| self.log.purge_point(last.index, limit / 2)) {
            self.raft.trigger().purge_log(index).await?;
            // Replication can delay the purge. A snapshot in the meantime would make openraft move the purge back.
            if !is_low && purged.is_none_or(|purged| purged.index < index) {
                return Ok(());
            }
        }
        let uncovered = snapshot.map_or(0, |last| last.index.saturating_add(1));
        let due_bytes = if is_low { 0 } else { limit.max(worthwhile_log_bytes(snapshot_bytes)) };
        if applied.is_some_and(|applied| self.log.bytes_between(uncovered, applied.index) > due_bytes) {
            if !is_low {
                return self.build_snapshot(snapshot).await;
            }
            sleep(LOW_SPACE_PAUSE).await;
            if let Some(bytes) = self.measure(measured).await? {
                self.replace_snapshot(snapshot, snapshot_bytes, bytes).await?;
            }
        }
        Ok(())
    }

    /// Returns the size of the next snapshot, or `None` if the state is damaged. The usual estimate is the length of the
    /// state file, which deletions don't reduce.
    async fn measure(&self, cached: &mut Option<Measurement>) -> Result<Option<u64>, Fatal<TypeConfig>> {
        let state = self.state.checkpoint().await.map_err(|_| Fatal::Stopped)?;
        let applied = state.snapshot_meta().last_log_id;
        if cached.as_ref().is_none_or(|last| last.applied != applied) {
            let bytes = blocking(move || state.snapshot_bytes()).await.map_err(|_| Fatal::Stopped)?;
            if let Err(fault) = &bytes {
                tracing::warn!(%fault, "the log can't be compacted");
            }
            *cached = Some(Measurement { applied, bytes });
        }
        Ok(cached.as_ref().and_then(|last| last.bytes.clone().ok()))
    }

    /// Builds a snapshot of `new_bytes` if it fits, removing the previous one first if there is no room for both.
    async fn replace_snapshot(
        &self,
        previous: Option<LogId>,
        previous_bytes: u64,
        new_bytes: u64,
    ) -> Result<(), Fatal<TypeConfig>> {
        let free = self.free_space.free_bytes();
        let needed = new_bytes.saturating_add(SNAPSHOT_MARGIN_BYTES);
        // The measurement may predate the last checkpoint.
        let fits = |bytes: u64| bytes <= free && self.snapshots.has_space(bytes);
        let reclaimed = if fits(needed.saturating_add(SNAPSHOT_MARGIN_BYTES)) { 0 } else { previous_bytes };
        let growth = needed.saturating_sub(reclaimed);
        if !fits(growth) {
            return Ok(());
        }
        let replace = async {
            if reclaimed > 0 {
                let _lock = self.snapshots.lock().await;
                let snapshots = Arc::clone(&self.snapshots);
                if let Err(fault) =
                    blocking(move || snapshots.remove_all()).await.map_err(|_| Fatal::Stopped)?
                {
                    tracing::warn!(%fault, "failed to remove the previous snapshot");
                }
            }
            self.snapshots.set_measured_bytes(needed);
            let result = self.build_snapshot(previous).await;
            self.snapshots.set_measured_bytes(0);
            // A large snapshot is still being written.
            drop(self.snapshots.lock().await);
            result
        };
        self.free_space.freeze_during(free.saturating_sub(growth), replace).await
    }

    async fn build_snapshot(&self, previous: Option<LogId>) -> Result<(), Fatal<TypeConfig>> {
        self.snapshots.set_due();
        self.raft.trigger().snapshot().await?;
        let wait = self.raft.wait(Some(SNAPSHOT_RETRY));
        if wait.metrics(|metrics| metrics.snapshot != previous, "snapshot").await.is_err() {
            tracing::debug!("the requested snapshot is still pending");
        }
        Ok(())
    }
}
