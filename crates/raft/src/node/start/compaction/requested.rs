//! Erases replaced data from the snapshot, the log and the state file when the replicated state requests it.
//!
//! The new state file records the request as completed, so after a crash all steps are repeated.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::table::{compaction, restore};
use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use super::Compaction;
use crate::executor::blocking;
use crate::state::{Rewrite, space_needed};

/// Replication to a slow member delays a purge.
const PURGE_WAIT: Duration = Duration::from_secs(10);
/// A snapshot that is already being written can absorb a request for the next.
const SNAPSHOT_REQUESTS_MAX: usize = 4;
/// The pause after a failure grows by this much each time, up to the maximum.
const RETRY_STEP: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);

type Obstacle = Box<dyn Error + Send + Sync>;

#[derive(Default)]
pub(super) struct Retry {
    pause: Duration,
    at: Option<Instant>,
}

impl Compaction {
    pub(super) async fn serve_request(&self, retry: &mut Retry) {
        let completed = self.stats.compaction().completed;
        let is_due = retry.at.is_none_or(|at| at <= Instant::now());
        let Some((request, through)) = self.request_after(completed).filter(|_| is_due) else { return };
        match self.erase(request, through).await {
            Ok(()) => {
                tracing::info!(request, "erased replaced data from the log, the snapshot and the state file");
                self.stats.set_compaction(request, None);
                *retry = Retry::default();
            }
            Err(obstacle) => {
                tracing::warn!(request, %obstacle, "postponing the requested compaction");
                self.stats.set_compaction(completed, Some(obstacle.to_string()));
                retry.pause = retry.pause.saturating_add(RETRY_STEP).min(RETRY_MAX);
                retry.at = Instant::now().checked_add(retry.pause);
            }
        }
    }

    /// Returns a pending request and a log index that includes it. Reading a damaged row reports it to the scrubber.
    fn request_after(&self, completed: u64) -> Option<(u64, u64)> {
        let view = self.state.view();
        let request = compaction::get(&*view).ok().filter(|state| state.requested > completed)?.requested;
        // The rows of the inactive slot would be copied.
        restore::get(&*view).ok().filter(|restore| restore.staging.is_none() && !restore.sweeping)?;
        Some((request, view.applied_index()?))
    }

    async fn erase(&self, request: u64, through: u64) -> Result<(), Obstacle> {
        if self.state.is_degraded() {
            return Err("the state file is damaged; restore a backup or run `cluster salvage`".into());
        }
        self.snapshot_through(through).await?;
        self.raft.trigger().purge_log(through).await?;
        let wait = self.raft.wait(Some(PURGE_WAIT));
        let purged = wait.metrics(|metrics| metrics.purged.index() >= Some(through), "purge").await;
        purged.map_err(|_| "a member is still receiving the old log entries")?;
        self.check_space()?;
        if !self.eraser.erase_before(through.saturating_add(1)).await {
            return Err("the log grows too fast to be rewritten".into());
        }
        // A strong reference could keep the directory locked after shutdown.
        let disk = Arc::downgrade(&self.disk);
        let file = blocking(move || disk.upgrade().map(|disk| disk.state_replacement())).await?;
        let file = file
            .ok_or("the node is stopping")?
            .map_err(|error| format!("failed to create a state file: {error}"))?;
        Ok(self.state.rewrite(Rewrite { request, file, cache_bytes: self.state_cache_bytes }).await??)
    }

    /// Leaves one snapshot, which includes the entry at `through`.
    async fn snapshot_through(&self, through: u64) -> Result<(), Obstacle> {
        for _ in 0..=SNAPSHOT_REQUESTS_MAX {
            let lock = self.snapshots.lock().await;
            let newest = self.raft.data_metrics().borrow_watched().snapshot;
            if newest.index() >= Some(through) {
                let snapshots = Arc::clone(&self.snapshots);
                return Ok(blocking(move || snapshots.remove_older()).await??);
            }
            drop(lock);
            self.check_space()?;
            self.build_snapshot(newest).await?;
        }
        Err("no snapshot was written".into())
    }

    fn check_space(&self) -> Result<(), Obstacle> {
        let needed = space_needed(&self.stats);
        if self.free_space.is_full() || !self.snapshots.has_space(needed) {
            return Err(format!(
                "the disk has no room for a copy of the state; free {} MiB",
                needed.div_ceil(1 << 20)
            )
            .into());
        }
        Ok(())
    }
}
