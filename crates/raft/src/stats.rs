//! Storage statistics for metrics and tests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_cluster::CompactionStatus;
use parking_lot::Mutex;

/// A monotonic counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Returns the current count.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn increment(&self) {
        self.add(1);
    }

    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }
}

/// A monotonic total of elapsed time.
#[derive(Debug, Default)]
pub struct DurationCounter(AtomicU64);

impl DurationCounter {
    /// Returns the total.
    #[must_use]
    pub fn get(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }

    pub(crate) fn add(&self, time: Duration) {
        self.0.fetch_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

/// A value that can rise and fall.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    /// Returns the current value.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}

/// The blocking writes to one file, which may be nested.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    running: AtomicU64,
    completed: Counter,
}

/// Counts as running until it is dropped.
pub(crate) struct RunningWrite(Arc<Writes>);

impl Writes {
    pub(crate) fn begin(self: &Arc<Self>) -> RunningWrite {
        self.running.fetch_add(1, Ordering::Relaxed);
        RunningWrite(Arc::clone(self))
    }

    /// While a write is running, returns a number that changes whenever one completes.
    pub(crate) fn pending(&self) -> Option<u64> {
        (self.running.load(Ordering::Relaxed) > 0).then(|| self.completed.get())
    }
}

impl Drop for RunningWrite {
    fn drop(&mut self) {
        self.0.completed.increment();
        self.0.running.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Storage activity since the node started.
#[derive(Debug, Default)]
pub struct StorageStats {
    /// Syncs of the log file.
    pub log_syncs: Counter,
    /// Total time spent syncing the log file.
    pub log_sync_time: DurationCounter,
    /// Syncs of the state file.
    pub state_syncs: Counter,
    /// Group commits to the log.
    pub log_batches: Counter,
    /// Entries appended to the log.
    pub entries_appended: Counter,
    /// Batches applied to the state.
    pub batches_applied: Counter,
    /// Entries applied to the state.
    pub entries_applied: Counter,
    /// Views published to readers.
    pub views_published: Counter,
    /// Flushes of the state file.
    pub checkpoints: Counter,
    /// Snapshots built.
    pub snapshots: Counter,
    /// Completed passes of the scrubber.
    pub scrubs: Counter,
    /// Passes that found the snapshot damaged or could not verify it.
    pub snapshot_scrub_failures: Counter,
    /// Length of the log file, in bytes.
    pub log_file_bytes: Gauge,
    /// Length of the state file, in bytes.
    pub state_file_bytes: Gauge,
    /// Size of the applied changes that the state file does not have yet.
    pub(crate) unflushed_bytes: Gauge,
    pub(crate) log_writes: Arc<Writes>,
    pub(crate) state_writes: Arc<Writes>,
    compaction: Mutex<CompactionStatus>,
}

impl StorageStats {
    /// Returns the progress of requested compactions.
    #[must_use]
    pub fn compaction(&self) -> CompactionStatus {
        self.compaction.lock().clone()
    }

    pub(crate) fn set_compaction(&self, completed: u64, obstacle: Option<String>) {
        *self.compaction.lock() = CompactionStatus { completed, obstacle };
    }
}
