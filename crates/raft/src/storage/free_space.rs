//! Limits proposals by the available disk space.
//!
//! Running out of space halts the node and prevents a restart, so reads would fail too. Proposals are therefore
//! refused while a reserve remains for in-flight writes, checkpoints and restarts. Compaction may use the reserve,
//! and each command declares how much of it it may use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_core::state::ReserveUse;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::disk::Disk;
use crate::limits::PROPOSAL_BYTES_MAX;
use crate::state::flush_bytes_max;
use crate::stats::StorageStats;

/// Reserved for accepted proposals, page overhead and restarts, in addition to the space for a flush.
const DISK_RESERVE_BYTES: u64 = 32 * 1024 * 1024;
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// A removal that finds the budget spent tries again for two measurements.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const RETRIES_MAX: usize = 20;
/// Estimated write amplification: a proposal goes to the log and the state, each with 100% overhead.
const DISK_BYTES_PER_BYTE: u64 = 4;
const STATE_BYTES_PER_BYTE: u64 = DISK_BYTES_PER_BYTE / 2;

/// The space budget above the reserve. Proposals deduct from it, so a burst can't fill the disk between measurements.
pub(crate) struct FreeSpace {
    stats: Arc<StorageStats>,
    left_bytes: AtomicU64,
    /// The last measurement, less what has been taken from the reserve since.
    unclaimed_bytes: AtomicU64,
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
            unclaimed_bytes: AtomicU64::new(0),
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

    /// Takes space from the reserve. Returns `false` if too little is left for this class of command.
    pub(crate) async fn take_reserve(&self, class: ReserveUse, disk_bytes: u64) -> bool {
        let Some(floor) = class.floor_bytes() else { return false };
        // Twice, because the changes before the last measurement may not have been flushed yet.
        let take = |free: u64| free.checked_sub(disk_bytes.saturating_mul(2)).filter(|left| *left >= floor);
        for _ in 0..=RETRIES_MAX {
            if self.unclaimed_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
                return true;
            }
            if class < ReserveUse::Administration || take(self.free_bytes()).is_none() {
                break;
            }
            sleep(RETRY_INTERVAL).await;
        }
        false
    }

    /// The result of the last measurement.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Runs `work` while proposals are limited to `spare_bytes` in total, so that they can't use the space that it needs.
    pub(crate) async fn freeze_during<T>(&self, spare_bytes: u64, work: impl Future<Output = T>) -> T {
        self.is_frozen.store(true, Ordering::Relaxed);
        self.left_bytes.fetch_min(spare_bytes / 2, Ordering::Relaxed);
        let floor = ReserveUse::Removal.floor_bytes().unwrap_or(0);
        self.unclaimed_bytes.fetch_min(spare_bytes.saturating_add(floor), Ordering::Relaxed);
        let result = work.await;
        self.is_frozen.store(false, Ordering::Relaxed);
        result
    }

    /// Whether the last measurement found less than the reserve.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Whether the last measurement left too little for the largest proposal.
    pub(crate) fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Relaxed)
    }

    /// Refreshes the budgets. If the free space is unknown, it is treated as unlimited. Followers store whatever the leader
    /// sends, so the budgets are also limited to the space that a quorum has.
    pub(crate) fn measure(&self, disk: &dyn Disk, quorum_free_bytes: Option<u64>) {
        let free = disk.free_bytes().unwrap_or(u64::MAX);
        if self.is_frozen.load(Ordering::Relaxed) {
            return;
        }
        self.free_bytes.store(free, Ordering::Relaxed);
        let usable = quorum_free_bytes.map_or(free, |quorum| quorum.min(free));
        self.unclaimed_bytes.store(usable, Ordering::Relaxed);
        let state_bytes = self.stats.state_file_bytes.get();
        let reserve = DISK_RESERVE_BYTES.saturating_add(flush_bytes_max(state_bytes));
        // The measurement does not show these changes yet, and they can exceed the reserve.
        let promised = self.stats.unflushed_bytes.get().saturating_mul(STATE_BYTES_PER_BYTE);
        let needed = reserve.saturating_add(promised);
        self.left_bytes.store(usable.saturating_sub(needed), Ordering::Relaxed);
        let largest = (PROPOSAL_BYTES_MAX as u64).saturating_mul(DISK_BYTES_PER_BYTE);
        self.is_low.store(free.saturating_sub(needed) < largest, Ordering::Relaxed);
        self.set_full(free, reserve);
    }

    /// Measures periodically. Dropping the future releases its reference to the disk.
    pub(crate) async fn monitor(
        self: Arc<Self>,
        disk: Arc<dyn Disk>,
        quorum_free_bytes: impl Fn() -> Option<u64>,
    ) {
        let mut ticks = interval(MEASURE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.measure(&*disk, quorum_free_bytes());
        }
    }

    fn set_full(&self, free_bytes: u64, reserve_bytes: u64) {
        let is_full = free_bytes <= reserve_bytes;
        match (self.is_full.swap(is_full, Ordering::Relaxed), is_full) {
            (false, true) => {
                tracing::error!(
                    free_bytes,
                    reserve_bytes,
                    "the disk is nearly full: writes that add data are refused"
                );
            }
            (true, false) => tracing::info!(free_bytes, "disk space is available again; accepting writes"),
            _ => {}
        }
    }
}

fn deduct(budget: &AtomicU64, bytes: u64) -> bool {
    budget.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(bytes)).is_ok()
}
