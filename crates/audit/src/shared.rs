//! State shared between the writer thread and the log handle.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_core::time::Timestamp;
use parking_lot::{Mutex, MutexGuard};

use super::chain::Head;
use super::digest::Digest;
use super::discard::Discarded;
use super::error::AuditError;
use super::log::{APPEND_WAIT_MS_MAX, AuditStats};
use super::refusals::Refusals;
use super::retention::{DiskUse, RetentionMark};
use super::stdout_copy::StdoutCopy;
use super::unreported::Reported;

/// Value of `busy_since_ms` while the writer is idle.
const IDLE: u64 = u64::MAX;

pub(super) struct Shared {
    head: Mutex<Head>,
    digest: Mutex<Digest>,
    /// The last write error, cleared by a successful write.
    failure: Mutex<Option<AuditError>>,
    busy_since_ms: AtomicU64,
    records: AtomicU64,
    groups: AtomicU64,
    failures: AtomicU64,
    breaks: AtomicU64,
    pub(super) changed_file: Mutex<Option<PathBuf>>,
    lost_logs: AtomicU64,
    pub(super) discarded: Mutex<Option<Discarded>>,
    pub(super) reported: Reported,
    pub(super) disk_use: Mutex<Option<DiskUse>>,
    pub(super) free_bytes: AtomicU64,
    /// Whether ordinary records are refused for lack of space.
    pub(super) is_reserved: AtomicBool,
    pub(super) is_leaving: AtomicBool,
    refusals: Mutex<Refusals>,
    pub(super) syncs: Arc<Syncs>,
    pub(super) retention_mark: Arc<RetentionMark>,
    /// Set if records are also written to stdout.
    pub(super) stdout_copy: Option<StdoutCopy>,
}

/// Number and total duration of syncs.
#[derive(Default)]
pub(super) struct Syncs {
    count: AtomicU64,
    nanoseconds: AtomicU64,
    is_running: AtomicBool,
}

impl Syncs {
    pub(super) fn count(&self) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn begin(&self) {
        self.is_running.store(true, Ordering::Relaxed);
    }

    pub(super) fn took(&self, time: Duration) {
        self.is_running.store(false, Ordering::Relaxed);
        self.nanoseconds.fetch_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

impl Shared {
    pub(super) fn new(head: Head, retention_mark: RetentionMark, stdout_copy: Option<StdoutCopy>) -> Shared {
        Shared {
            head: Mutex::new(head),
            digest: Mutex::new(Digest::after(head)),
            failure: Mutex::new(None),
            busy_since_ms: AtomicU64::new(IDLE),
            records: AtomicU64::new(0),
            groups: AtomicU64::new(0),
            failures: AtomicU64::new(0),
            breaks: AtomicU64::new(0),
            changed_file: Mutex::new(None),
            lost_logs: AtomicU64::new(0),
            discarded: Mutex::new(None),
            reported: Reported::default(),
            disk_use: Mutex::new(None),
            free_bytes: AtomicU64::new(u64::MAX),
            is_reserved: AtomicBool::new(false),
            is_leaving: AtomicBool::new(false),
            refusals: Mutex::default(),
            syncs: Arc::default(),
            retention_mark: Arc::new(retention_mark),
            stdout_copy,
        }
    }

    pub(super) fn begin(&self, now: Timestamp) {
        self.busy_since_ms.store(now.as_unix_ms(), Ordering::Relaxed);
    }

    pub(super) fn end(&self) {
        self.busy_since_ms.store(IDLE, Ordering::Relaxed);
    }

    pub(super) fn advance(&self, head: Head, records: u64) {
        *self.head.lock() = head;
        self.records.fetch_add(records, Ordering::Relaxed);
        self.groups.fetch_add(u64::from(records > 0), Ordering::Relaxed);
    }

    /// Records a failure. Returns `true` if the log was previously healthy.
    pub(super) fn failed(&self, error: AuditError) -> bool {
        self.failures.fetch_add(u64::from(error != AuditError::Closed), Ordering::Relaxed);
        self.failure.lock().replace(error).is_none()
    }

    /// Clears the failure. Returns `true` if there was one.
    pub(super) fn recovered(&self) -> bool {
        self.failure.lock().take().is_some()
    }

    pub(super) fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.refusals.lock()
    }

    pub(super) fn digest(&self) -> MutexGuard<'_, Digest> {
        self.digest.lock()
    }

    pub(super) fn head(&self) -> Head {
        *self.head.lock()
    }

    pub(super) fn health(&self, now: Timestamp) -> Result<(), AuditError> {
        if let Some(failure) = *self.failure.lock() {
            return Err(failure);
        }
        if self.is_reserved.load(Ordering::Relaxed) {
            return Err(AuditError::Reserved);
        }
        let busy_since = Timestamp::from_unix_ms(self.busy_since_ms.load(Ordering::Relaxed));
        if now.ms_since(busy_since) > APPEND_WAIT_MS_MAX {
            return Err(AuditError::Stalled);
        }
        Ok(())
    }

    pub(super) fn pending_write(&self, has_queue: bool) -> Option<u64> {
        if self.failure.lock().is_some() || self.is_reserved.load(Ordering::Relaxed) {
            return Some(u64::MAX);
        }
        let syncs = self.syncs.count.load(Ordering::Relaxed);
        // Writes to the page cache go on during a hung sync, and are no progress.
        if self.syncs.is_running.load(Ordering::Relaxed) {
            return Some(syncs);
        }
        let is_writing = has_queue || self.busy_since_ms.load(Ordering::Relaxed) != IDLE;
        is_writing.then(|| syncs.wrapping_add(self.groups.load(Ordering::Relaxed)))
    }

    pub(super) fn record_break(&self, changed_file: Option<PathBuf>) {
        *self.changed_file.lock() = changed_file;
        self.breaks.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn record_lost_log(&self) {
        self.lost_logs.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn stats(&self) -> AuditStats {
        AuditStats {
            records: self.records.load(Ordering::Relaxed),
            groups: self.groups.load(Ordering::Relaxed),
            syncs: self.syncs.count.load(Ordering::Relaxed),
            sync_time: Duration::from_nanos(self.syncs.nanoseconds.load(Ordering::Relaxed)),
            failures: self.failures.load(Ordering::Relaxed),
            breaks: self.breaks.load(Ordering::Relaxed),
            lost_logs: self.lost_logs.load(Ordering::Relaxed),
            counted_refusals: self.refusals().counted,
            stdout_dropped: self.stdout_copy.as_ref().map_or(0, StdoutCopy::dropped),
        }
    }
}
