//! Compacts the log by size. The consensus library counts only entries, and one entry can hold a megabyte.
//!
//! Sizes come from the log's index, so they survive a restart.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use tokio::time::sleep;

use crate::consensus::Raft;
use crate::executor::blocking;
use crate::log_store::StoredEntries;
use crate::snapshot::SnapshotDir;
use crate::stats::StorageStats;
use crate::storage::FreeSpace;
use crate::types::TypeConfig;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A requested snapshot may be postponed for lack of space. The request is repeated after this time.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(2);
/// On a nearly full disk every write makes a snapshot due. This limits their rate.
const LOW_SPACE_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Compaction {
    pub(super) raft: Raft,
    pub(super) log: Arc<StoredEntries>,
    pub(super) snapshots: Arc<SnapshotDir>,
    pub(super) free_space: Arc<FreeSpace>,
    pub(super) stats: Arc<StorageStats>,
    pub(super) snapshot_every_bytes: u64,
}

impl Compaction {
    /// Runs until consensus stops.
    pub(super) async fn run(self) {
        while self.step().await.is_ok() {
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn step(&self) -> Result<(), Fatal<TypeConfig>> {
        if self.stats.log_file_bytes.get() <= self.snapshot_every_bytes / 2 {
            return Ok(());
        }
        let (snapshot, applied) = {
            let metrics = self.raft.data_metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.last_applied)
        };
        // The limit grows with the snapshot, which bounds write amplification. A nearly full disk keeps no log at all.
        let snapshots = Arc::clone(&self.snapshots);
        let Ok(snapshot_bytes) = blocking(move || snapshots.newest_bytes()).await else {
            return Err(Fatal::Stopped);
        };
        let limit = if self.free_space.is_low() { 0 } else { self.snapshot_every_bytes.max(snapshot_bytes) };
        if let Some(index) = snapshot.and_then(|last| self.log.purge_point(last.index, limit / 2)) {
            self.raft.trigger().purge_log(index).await?;
        }
        let uncovered = snapshot.map_or(0, |last| last.index.saturating_add(1));
        if applied.is_some_and(|applied| self.log.bytes_between(uncovered, applied.index) > limit) {
            if limit == 0 {
                sleep(LOW_SPACE_PAUSE).await;
            }
            self.snapshots.set_due();
            self.raft.trigger().snapshot().await?;
            let wait = self.raft.wait(Some(SNAPSHOT_RETRY));
            if wait.metrics(|metrics| metrics.snapshot != snapshot, "snapshot").await.is_err() {
                tracing::debug!("the requested snapshot is still pending");
            }
        }
        Ok(())
    }
}
