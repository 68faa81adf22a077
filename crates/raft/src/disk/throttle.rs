//! Throttles background writes so that they don't delay the log.
//!
//! A log sync waits for all earlier disk writes: unthrottled flushes raised p99 write latency to 30 ms. The scheduler
//! can also queue the log thread behind a flush for 4 ms while another CPU is idle.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, ThreadId};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::OpenFile;

/// Limits the background data that a log sync may have to wait for.
const UNSYNCED_BYTES_MAX: usize = 128 * 1024;
/// The higher limit used when writers are about to block on the flush.
const URGENT_UNSYNCED_BYTES_MAX: usize = 512 * 1024;
/// A throttled thread pauses after running for this long.
const WORK_MAX: Duration = Duration::from_micros(250);
const PAUSE: Duration = Duration::from_micros(100);

/// Throttles the writes to one file.
#[derive(Debug, Default)]
pub(crate) struct WriteThrottle {
    unsynced_bytes: AtomicUsize,
    is_urgent: AtomicBool,
    /// The only thread that syncs, if one has claimed the file.
    writer: Mutex<Option<ThreadId>>,
}

impl WriteThrottle {
    /// Relaxes the throttle while callers are waiting for the file, or soon will be.
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.is_urgent.store(is_urgent, Ordering::Relaxed);
    }

    /// Leaves all syncs to the calling thread. redb lets a reader write committed pages to make room in its cache, and a
    /// request must not wait for a sync.
    pub(crate) fn claim(&self) {
        *self.writer.lock() = Some(thread::current().id());
    }

    fn is_urgent(&self) -> bool {
        self.is_urgent.load(Ordering::Relaxed)
    }

    /// Records a write, and calls `sync` once enough unsynced data has accumulated.
    pub(crate) fn record_write(&self, bytes: usize, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let unsynced = self.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes);
        let unsynced_max = if self.is_urgent() { URGENT_UNSYNCED_BYTES_MAX } else { UNSYNCED_BYTES_MAX };
        if unsynced < unsynced_max || self.writer.lock().is_some_and(|id| id != thread::current().id()) {
            return Ok(());
        }
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        sync()
    }
}

/// Periodically yields the CPU during a long flush.
pub(crate) struct CpuThrottle<'a> {
    throttle: &'a WriteThrottle,
    running_since: Instant,
}

impl CpuThrottle<'_> {
    pub(crate) fn new(throttle: &WriteThrottle) -> CpuThrottle<'_> {
        CpuThrottle { throttle, running_since: Instant::now() }
    }

    /// Sleeps briefly if a pause is due and the flush is not urgent.
    #[expect(clippy::disallowed_methods, reason = "deliberately pauses a dedicated thread")]
    pub(crate) fn pause_if_due(&mut self) {
        if !self.throttle.is_urgent() && self.running_since.elapsed() >= WORK_MAX {
            thread::sleep(PAUSE);
            self.running_since = Instant::now();
        }
    }
}

/// A sequential writer that syncs at regular intervals.
pub(crate) struct ThrottledFile<'a> {
    file: &'a dyn OpenFile,
    throttle: WriteThrottle,
}

impl ThrottledFile<'_> {
    pub(crate) fn new(file: &dyn OpenFile) -> ThrottledFile<'_> {
        let throttle = WriteThrottle::default();
        throttle.set_urgent(true);
        ThrottledFile { file, throttle }
    }
}

impl Write for ThrottledFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.append(bytes)?;
        self.throttle.record_write(bytes.len(), || self.file.sync())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
