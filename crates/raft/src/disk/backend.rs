//! Instrumented storage backends, and opening and closing of redb databases.

use std::io;
use std::ops::Bound;
use std::sync::Arc;

use redb::{BackendError, CompactionError, CompactionMode, Database, DatabaseError, StorageBackend};
use tokio::time::Instant;

use super::{DataDirError, DatabaseFile, Disk, WriteGate, WriteThrottle};
use crate::stats::{RunningWrite, StorageStats};

pub(crate) fn open_storage(
    disk: &dyn Disk,
    file: DatabaseFile,
    stats: &Arc<StorageStats>,
) -> Result<CountedBackend, DataDirError> {
    let failed = |source| DataDirError::Io { path: disk.directory().to_owned(), source };
    CountedBackend::new(disk.open(file).map_err(failed)?, file, Arc::clone(stats)).map_err(failed)
}

/// Opens a redb database; `cache_bytes` bounds its page cache.
pub(crate) fn open_database(
    disk: &dyn Disk,
    file: DatabaseFile,
    storage: impl StorageBackend,
    cache_bytes: usize,
) -> Result<Database, DataDirError> {
    redb::Builder::new().set_cache_size(cache_bytes).create_with_backend(storage).map_err(|error| match error
    {
        DatabaseError::DatabaseAlreadyOpen => DataDirError::InUse { path: disk.directory().to_owned() },
        error => DataDirError::Unreadable { file, reason: error.to_string() },
    })
}

/// Larger files are not compacted on close, to keep shutdown fast. redb doubles a full file, so up to half of it can
/// be unused.
const COMPACTED_BYTES_MAX: u64 = 128 * 1024 * 1024;

/// Closes a database, compacting it first if it is small enough.
pub(crate) fn close_database(mut database: Database, file_bytes: u64) -> Result<(), redb::Error> {
    if file_bytes <= COMPACTED_BYTES_MAX {
        match database.compact(CompactionMode::Balanced) {
            Ok(_) => {}
            // A view is still open, so skip compaction.
            Err(CompactionError::TransactionInProgress) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(database.close()?)
}

/// Wraps a backend to record sync counts, running writes and the file length.
#[derive(Debug)]
pub(crate) struct CountedBackend {
    inner: Box<dyn StorageBackend>,
    file: DatabaseFile,
    throttle: Arc<WriteThrottle>,
    gate: WriteGate,
    stats: Arc<StorageStats>,
}

impl CountedBackend {
    pub(crate) fn new(
        inner: Box<dyn StorageBackend>,
        file: DatabaseFile,
        stats: Arc<StorageStats>,
    ) -> io::Result<CountedBackend> {
        let gate = WriteGate::default();
        let backend = CountedBackend { inner, file, throttle: Arc::default(), gate, stats };
        backend.note_length()?;
        Ok(backend)
    }

    pub(crate) fn with_throttle(self, throttle: Arc<WriteThrottle>) -> CountedBackend {
        CountedBackend { throttle, ..self }
    }

    /// Returns the shared throttle for writes to this file.
    pub(crate) fn throttle(&self) -> Arc<WriteThrottle> {
        Arc::clone(&self.throttle)
    }

    pub(crate) fn gate(&self) -> WriteGate {
        self.gate.clone()
    }

    fn begin_write(&self) -> io::Result<RunningWrite> {
        self.gate.check()?;
        Ok(match self.file {
            DatabaseFile::Log => self.stats.log_writes.begin(),
            DatabaseFile::State => self.stats.state_writes.begin(),
        })
    }

    fn note_length(&self) -> io::Result<()> {
        let length = match self.file {
            DatabaseFile::Log => &self.stats.log_file_bytes,
            DatabaseFile::State => &self.stats.state_file_bytes,
        };
        length.set(self.inner.len()?);
        Ok(())
    }
}

impl StorageBackend for CountedBackend {
    fn len(&self) -> Result<u64, BackendError> {
        self.inner.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.inner.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let _write = self.begin_write()?;
        self.inner.set_len(len)?;
        Ok(self.note_length()?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let _write = self.begin_write()?;
        match self.file {
            DatabaseFile::Log => {
                self.stats.log_syncs.increment();
                let started = Instant::now();
                let synced = self.inner.sync_data();
                self.stats.log_sync_time.add(started.elapsed());
                synced
            }
            DatabaseFile::State => {
                self.stats.state_syncs.increment();
                // The kernel reports a lost write only once, and redb ignores the errors of some writes.
                self.gate.all_or_nothing(|| self.inner.sync_data())
            }
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let write = self.begin_write()?;
        self.inner.write(offset, data)?;
        // The throttle pauses on purpose.
        drop(write);
        match self.file {
            DatabaseFile::Log => Ok(()),
            DatabaseFile::State => Ok(self.throttle.record_write(data.len(), || Ok(self.sync_data()?))?),
        }
    }

    fn close(&self) -> Result<(), BackendError> {
        self.inner.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.query_lock_range(start, end)
    }
}
