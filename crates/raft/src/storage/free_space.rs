//! Limits proposals by the available disk space.
//!
//! Running out of space halts the node and prevents a restart, so reads would fail too. Proposals are therefore
//! refused while a reserve remains for in-flight writes, checkpoints and restarts. Deletions and compaction may use
//! the reserve, because they free space.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use crate::disk::Disk;
use crate::limits::PROPOSAL_BYTES_MAX;
use crate::state::flush_bytes_max;
use crate::stats::StorageStats;

/// Reserved for accepted proposals, page overhead and restarts, in addition to the space for a flush.
const DISK_RESERVE_BYTES: u64 = 32 * 1024 * 1024;
/// Deletions leave this much for a new log segment and a checkpoint.
const REMOVAL_RESERVE_BYTES: u64 = 2 * 1024 * 1024;
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// Estimated write amplification: a proposal goes to the log and the state, each with 100% overhead.
const DISK_BYTES_PER_BYTE: u64 = 4;

/// The space budget above the reserve. Proposals deduct from it, so a burst can't fill the disk between measurements.
pub(crate) struct FreeSpace {
    stats: Arc<StorageStats>,
    left_bytes: AtomicU64,
    /// The part of the reserve that deletions may use until the next measurement.
    removal_bytes: AtomicU64,
    free_bytes: AtomicU64,
    is_frozen: AtomicBool,
    is_full: AtomicBool,
    is_low: AtomicBool,
}

impl FreeSpace {
    /// The budget is zero until the first [`FreeSpace::measure`].
    pub(crate) fn new(stats: Arc<StorageStats>) -> FreeSpace {
        FreeSpace {
            stats,
            left_bytes: AtomicU64::new(0),
            removal_bytes: AtomicU64::new(0),
            free_bytes: AtomicU64::new(0),
            is_frozen: AtomicBool::new(false),
            is_full: AtomicBool::new(false),
            is_low: AtomicBool::new(false),
        }
    }

    /// Reserves space for a proposal. Returns `false` if the budget is too small.
    pub(crate) fn take(&self, proposal_bytes: usize) -> bool {
        deduct(&self.left_bytes, (proposal_bytes as u64).saturating_mul(DISK_BYTES_PER_BYTE))
    }

    /// Takes space for a deletion from the reserve. Returns `false` if too little is left.
    pub(crate) fn take_for_removal(&self, disk_bytes: u64) -> bool {
        deduct(&self.removal_bytes, disk_bytes)
    }

    /// The result of the last measurement.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Runs `work` while proposals are limited to `spare_bytes` in total, so that they can't use the space that it needs.
    pub(crate) async fn freeze_during<T>(&self, spare_bytes: u64, work: impl Future<Output = T>) -> T {
        self.is_frozen.store(true, Ordering::Relaxed);
        self.left_bytes.fetch_min(spare_bytes / 2, Ordering::Relaxed);
        self.removal_bytes.fetch_min(spare_bytes / 2, Ordering::Relaxed);
        let result = work.await;
        self.is_frozen.store(false, Ordering::Relaxed);
        result
    }

    /// Whether the last measurement found less than the reserve: only deletions are accepted.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Whether the last measurement left too little for the largest proposal.
    pub(crate) fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Relaxed)
    }

    /// Refreshes the budgets. If the free space is unknown, it is treated as unlimited.
    pub(crate) fn measure(&self, disk: &dyn Disk) {
        let free = disk.free_bytes().unwrap_or(u64::MAX);
        if self.is_frozen.load(Ordering::Relaxed) {
            return;
        }
        self.free_bytes.store(free, Ordering::Relaxed);
        // Only half, because the deletions since the previous measurement may not be flushed yet.
        self.removal_bytes.store(free.saturating_sub(REMOVAL_RESERVE_BYTES) / 2, Ordering::Relaxed);
        let state_bytes = self.stats.state_file_bytes.get();
        let reserve = DISK_RESERVE_BYTES.saturating_add(flush_bytes_max(state_bytes));
        self.left_bytes.store(free.saturating_sub(reserve), Ordering::Relaxed);
        let largest = (PROPOSAL_BYTES_MAX as u64).saturating_mul(DISK_BYTES_PER_BYTE);
        self.is_low.store(free.saturating_sub(reserve) < largest, Ordering::Relaxed);
        self.set_full(free, reserve);
    }

    /// Measures periodically. Dropping the future releases its reference to the disk.
    pub(crate) async fn monitor(self: Arc<Self>, disk: Arc<dyn Disk>) {
        let mut ticks = interval(MEASURE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.measure(&*disk);
        }
    }

    fn set_full(&self, free_bytes: u64, reserve_bytes: u64) {
        let is_full = free_bytes <= reserve_bytes;
        match (self.is_full.swap(is_full, Ordering::Relaxed), is_full) {
            (false, true) => {
                tracing::error!(
                    free_bytes,
                    reserve_bytes,
                    "the disk is nearly full: only deletions are accepted"
                );
            }
            (true, false) => tracing::info!(free_bytes, "disk space is available again; accepting writes"),
            _ => {}
        }
    }
}

fn deduct(budget: &AtomicU64, bytes: u64) -> bool {
    budget.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(bytes)).is_ok()
}
