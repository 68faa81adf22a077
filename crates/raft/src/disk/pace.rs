//! What is written beside the log leaves it the disk and the processor.
//!
//! A sync of the log waits for all that the disk was given before it: after megabytes of pages at once, one writer in a
//! hundred waited for 30 ms. And the scheduler may leave the log's thread behind one that works through a flush, for 4 ms,
//! while another processor is idle.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::OpenFile;

/// What a sync of the log may have to wait for while there is time.
const UNSYNCED_BYTES_MAX: usize = 128 * 1024;
/// The same when writers are about to wait for the file.
const AWAITED_UNSYNCED_BYTES_MAX: usize = 512 * 1024;
/// A thread that has time works so long without a break.
const WORK_MAX: Duration = Duration::from_micros(250);
const BREAK: Duration = Duration::from_micros(100);

/// How much of the machine the writes to one file may take.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    unsynced_bytes: AtomicUsize,
    is_awaited: AtomicBool,
}

impl Pace {
    /// Whether somebody waits for the file, or soon will: it is written as fast as may be.
    pub(crate) fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Ordering::Relaxed);
    }

    fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::Relaxed)
    }

    /// To be told of each write: syncs the file by `sync` when it is time.
    pub(crate) fn written(&self, bytes: usize, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let unsynced = self.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes);
        let unsynced_max = if self.is_awaited() { AWAITED_UNSYNCED_BYTES_MAX } else { UNSYNCED_BYTES_MAX };
        if unsynced < unsynced_max {
            return Ok(());
        }
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        sync()
    }
}

/// The breaks of a thread that prepares much to be written.
pub(crate) struct Breaks<'a> {
    pace: &'a Pace,
    works_since: Instant,
}

impl Breaks<'_> {
    pub(crate) fn new(pace: &Pace) -> Breaks<'_> {
        Breaks { pace, works_since: Instant::now() }
    }

    /// Takes one if it is due and nobody waits.
    #[expect(clippy::disallowed_methods, reason = "the thread is no worker of the runtime, and is to stop")]
    pub(crate) fn take_when_due(&mut self) {
        if !self.pace.is_awaited() && self.works_since.elapsed() >= WORK_MAX {
            std::thread::sleep(BREAK);
            self.works_since = Instant::now();
        }
    }
}

/// A file that is written from its beginning to its end.
pub(crate) struct PacedFile<'a> {
    file: &'a dyn OpenFile,
    pace: Pace,
}

impl PacedFile<'_> {
    pub(crate) fn new(file: &dyn OpenFile) -> PacedFile<'_> {
        let pace = Pace::default();
        pace.set_awaited(true);
        PacedFile { file, pace }
    }
}

impl Write for PacedFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.append(bytes)?;
        self.pace.written(bytes.len(), || self.file.sync())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
