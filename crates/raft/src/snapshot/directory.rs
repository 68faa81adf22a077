//! The snapshot directory. It holds one snapshot, and briefly two during a replacement.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use openraft::LogIdOptionExt;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::file::{SnapshotFile, VerifiedSnapshot};
use super::format::SnapshotWriter;
use super::incoming::IncomingSnapshot;
use crate::disk::data_dir::if_found;
use crate::disk::{FileSystem, OpenFile, ThrottledFile};
use crate::fault::Fault;
use crate::types::{LogId, SnapshotMeta};

const EXTENSION: &str = "hvsnap";
/// Extension of incomplete files, which are removed at startup.
const PARTIAL_EXTENSION: &str = "partial";
const WRITE_BUFFER_BYTES: usize = 256 * 1024;

/// A callback that receives each row's key and value.
pub(crate) type VisitRow<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), Fault>;

#[derive(Debug)]
pub(crate) struct SnapshotDir {
    pub(super) file_system: Arc<dyn FileSystem>,
    path: PathBuf,
    /// Held while a snapshot is written.
    writing: Arc<Mutex<()>>,
    stopping: AtomicBool,
    /// Counter that gives incoming snapshots unique file names.
    incoming: AtomicU64,
    /// The log before this index may have been purged, so a snapshot must cover it.
    required_end: AtomicU64,
    /// The log is large enough that the next snapshot must not be postponed.
    is_due: AtomicBool,
    /// The space that the next snapshot needs if it was measured, or 0.
    measured_bytes: AtomicU64,
}

impl SnapshotDir {
    /// Creates the directory if needed, and removes partial files left by a crash.
    pub(crate) fn open(file_system: Arc<dyn FileSystem>, path: &Path) -> io::Result<SnapshotDir> {
        file_system.create_directory(path)?;
        let directory = SnapshotDir::at(file_system, path);
        for partial in directory.files(PARTIAL_EXTENSION)? {
            directory.file_system.remove(&partial)?;
        }
        Ok(directory)
    }

    /// Refers to the directory without creating or cleaning it.
    pub(crate) fn at(file_system: Arc<dyn FileSystem>, path: &Path) -> SnapshotDir {
        SnapshotDir {
            file_system,
            path: path.to_owned(),
            writing: Arc::default(),
            stopping: AtomicBool::new(false),
            incoming: AtomicU64::new(0),
            required_end: AtomicU64::new(0),
            is_due: AtomicBool::new(false),
            measured_bytes: AtomicU64::new(0),
        }
    }

    /// Records that a snapshot must cover the log through `last`.
    pub(crate) fn require(&self, last: Option<LogId>) {
        self.required_end.fetch_max(last.next_index(), Ordering::Relaxed);
    }

    /// Whether a snapshot through `last` satisfies [`SnapshotDir::require`].
    pub(crate) fn is_sufficient(&self, last: Option<LogId>) -> bool {
        last.next_index() >= self.required_end.load(Ordering::Relaxed)
    }

    pub(crate) fn set_due(&self) {
        self.is_due.store(true, Ordering::Relaxed);
    }

    pub(crate) fn set_measured_bytes(&self, bytes: u64) {
        self.measured_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn measured_bytes(&self) -> Option<u64> {
        Some(self.measured_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
    }

    pub(crate) fn take_due(&self) -> bool {
        self.is_due.swap(false, Ordering::Relaxed)
    }

    /// The paths of all snapshots, newest first.
    pub(crate) fn paths(&self) -> io::Result<Vec<PathBuf>> {
        let mut paths = self.files(EXTENSION)?;
        paths.sort_by(|a, b| b.cmp(a));
        Ok(paths)
    }

    pub(crate) fn open_file(&self, path: &Path) -> io::Result<SnapshotFile> {
        SnapshotFile::open(Arc::clone(&self.file_system), path)
    }

    /// Cancels snapshot writing and waits for the current writer to exit.
    pub(crate) async fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        drop(self.writing.lock().await);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Acquires the lock for writing a snapshot. Writes fail after [`SnapshotDir::stop`].
    pub(crate) async fn lock(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.writing).lock_owned().await
    }

    /// Streams the rows from `for_each_row` into a new snapshot. Blocks.
    pub(crate) fn write(
        &self,
        meta: &SnapshotMeta,
        for_each_row: impl FnOnce(VisitRow<'_>) -> Result<(), Fault>,
    ) -> Result<SnapshotFile, Fault> {
        self.create(meta, |file| {
            let out = BufWriter::with_capacity(WRITE_BUFFER_BYTES, ThrottledFile::new(file));
            let mut writer = SnapshotWriter::begin(out, meta).map_err(failed)?;
            for_each_row(&mut |key, value| match self.is_stopping() {
                true => Err(Fault::Snapshot("cancelled by shutdown".to_owned())),
                false => writer.row(key, value).map_err(failed),
            })?;
            writer.finish().and_then(|mut out| out.flush()).map_err(failed)
        })
    }

    /// Creates a temporary file for an incoming snapshot.
    pub(crate) fn incoming(self: &Arc<Self>) -> io::Result<IncomingSnapshot> {
        self.file_system.create_directory(&self.path)?;
        let number = self.incoming.fetch_add(1, Ordering::Relaxed);
        let path = self.path.join(format!("incoming-{number}.{PARTIAL_EXTENSION}"));
        let file = self.file_system.create(&path)?;
        Ok(IncomingSnapshot::new(Arc::clone(self), file, path))
    }

    /// Persists a received snapshot. It is renamed if it is already in this directory, and copied otherwise.
    pub(crate) fn adopt(&self, received: VerifiedSnapshot) -> Result<VerifiedSnapshot, Fault> {
        if received.file().move_to(&self.file(received.meta())).map_err(failed)? {
            self.file_system.sync_directory(&self.path).map_err(failed)?;
            return Ok(received);
        }
        let mut source = received.file().reader();
        let file = self.create(received.meta(), |file| {
            io::copy(&mut source, &mut ThrottledFile::new(file)).map(drop).map_err(failed)
        })?;
        Ok(received.moved_to(file))
    }

    /// The newest snapshot whose header can be read.
    pub(crate) fn newest(&self) -> Result<Option<(SnapshotMeta, SnapshotFile)>, Fault> {
        for path in self.paths().map_err(failed)? {
            let Some(file) = if_found(self.open_file(&path)).map_err(failed)? else { continue };
            match file.meta() {
                Ok(meta) => return Ok(Some((meta, file))),
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "skipping an unreadable snapshot")
                }
            }
        }
        Ok(None)
    }

    /// Size of the newest snapshot, or 0 if it is missing or unreadable.
    pub(crate) fn newest_bytes(&self) -> u64 {
        let newest = self.files(EXTENSION).ok().and_then(|files| files.into_iter().max());
        newest.and_then(|path| self.open_file(&path).ok()?.bytes().ok()).unwrap_or(0)
    }

    /// Whether `bytes` are free. Returns `true` if the free space is unknown.
    pub(crate) fn has_space(&self, bytes: u64) -> bool {
        self.file_system.free_bytes(&self.path).map_or(true, |free| free >= bytes)
    }

    /// Removes all snapshots except the one described by `meta`.
    pub(crate) fn remove_all_but(&self, meta: &SnapshotMeta) -> Result<(), Fault> {
        self.require(meta.last_log_id);
        self.remove_except(Some(&self.file(meta)))
    }

    /// Durably removes all snapshots but the newest. A crash can undo the other removals.
    pub(crate) fn remove_older(&self) -> Result<(), Fault> {
        self.newest()?.map_or(Ok(()), |(meta, _)| self.remove_all_but(&meta))?;
        self.file_system.sync_directory(&self.path).map_err(failed)
    }

    /// Removes all snapshots to make room for the next one. If that is not written, it is rebuilt on demand.
    pub(crate) fn remove_all(&self) -> Result<(), Fault> {
        self.remove_except(None)
    }

    fn remove_except(&self, kept: Option<&Path>) -> Result<(), Fault> {
        for path in self.files(EXTENSION).map_err(failed)? {
            if Some(path.as_path()) != kept {
                if_found(self.file_system.remove(&path)).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Creates a snapshot file atomically.
    fn create(
        &self,
        meta: &SnapshotMeta,
        fill: impl FnOnce(&dyn OpenFile) -> Result<(), Fault>,
    ) -> Result<SnapshotFile, Fault> {
        self.file_system.create_directory(&self.path).map_err(failed)?;
        let path = self.file(meta);
        let partial = path.with_extension(PARTIAL_EXTENSION);
        let file = self.file_system.create(&partial).map_err(failed)?;
        fill(&*file)?;
        file.sync().map_err(failed)?;
        self.file_system.rename(&partial, &path).map_err(failed)?;
        self.file_system.sync_directory(&self.path).map_err(failed)?;
        self.open_file(&path).map_err(failed)
    }

    /// File names sort in log order.
    fn file(&self, meta: &SnapshotMeta) -> PathBuf {
        let (index, term) = meta.last_log_id.map_or((0, 0), |id| (id.index, id.leader_id.term));
        self.path.join(format!("{index:020}-{term:020}.{EXTENSION}"))
    }

    fn files(&self, extension: &str) -> io::Result<Vec<PathBuf>> {
        let mut files = if_found(self.file_system.list(&self.path))?.unwrap_or_default();
        files.retain(|path| path.extension().is_some_and(|found| found == extension));
        Ok(files)
    }
}

fn failed(error: io::Error) -> Fault {
    Fault::Snapshot(error.to_string())
}
