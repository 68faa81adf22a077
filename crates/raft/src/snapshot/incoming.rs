//! Receives a snapshot into a temporary file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::directory::SnapshotDir;
use super::file::SnapshotFile;
use crate::disk::{FileSystem, OpenFile};
use crate::executor::blocking;
use crate::fault::Fault;

/// Installation writes the data twice: to the snapshot file and to the state file.
const WRITE_AMPLIFICATION: u64 = 2;
/// Space reserved for log and state growth during the transfer.
const RECEIVE_RESERVE_BYTES: u64 = 64 * 1024 * 1024;

/// A partially received snapshot. Its file is deleted on drop.
pub(crate) struct IncomingSnapshot {
    directory: Arc<SnapshotDir>,
    file: Arc<dyn OpenFile>,
    partial: PartialFile,
}

impl IncomingSnapshot {
    pub(super) fn new(
        directory: Arc<SnapshotDir>,
        file: Arc<dyn OpenFile>,
        path: PathBuf,
    ) -> IncomingSnapshot {
        let partial = PartialFile::new(Arc::clone(&directory.file_system), path);
        IncomingSnapshot { directory, file, partial }
    }

    /// Checks that there is room for a snapshot of this length.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`].
    pub(crate) fn check_space(&self, bytes: u64) -> io::Result<()> {
        let needed = bytes.saturating_mul(WRITE_AMPLIFICATION).saturating_add(RECEIVE_RESERVE_BYTES);
        if self.directory.has_space(needed) { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }

    /// Appends a chunk on the blocking pool.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] if free space is below the reserve, or the underlying I/O error.
    pub(crate) async fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        let directory = Arc::clone(&self.directory);
        let file = Arc::clone(&self.file);
        let written = blocking(move || {
            if directory.has_space(RECEIVE_RESERVE_BYTES) {
                file.append(&chunk)
            } else {
                Err(io::ErrorKind::StorageFull.into())
            }
        });
        written.await?
    }

    /// Opens the received file. Unless it is adopted, it is deleted when its last handle is dropped.
    ///
    /// # Errors
    /// Fails if the file can't be opened.
    pub(crate) fn finish(self) -> Result<SnapshotFile, Fault> {
        let opened = self.directory.open_file(self.partial.path());
        let file = opened.map_err(|error| Fault::Snapshot(error.to_string()))?;
        Ok(file.received(self.partial))
    }
}

/// A temporary file that is deleted on drop unless it has been renamed.
#[derive(Debug)]
pub(super) struct PartialFile {
    file_system: Arc<dyn FileSystem>,
    path: PathBuf,
    moved: Mutex<bool>,
}

impl PartialFile {
    fn new(file_system: Arc<dyn FileSystem>, path: PathBuf) -> PartialFile {
        PartialFile { file_system, path, moved: Mutex::new(false) }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Renames the file. Returns `false` if it was already renamed.
    pub(super) fn move_to(&self, path: &Path) -> io::Result<bool> {
        let mut moved = self.moved.lock();
        if !*moved {
            self.file_system.rename(&self.path, path)?;
            *moved = true;
            return Ok(true);
        }
        Ok(false)
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if !*self.moved.get_mut()
            && let Err(error) = self.file_system.remove(&self.path)
        {
            // The next start removes it.
            tracing::warn!(path = %self.path.display(), %error, "failed to remove a partial snapshot");
        }
    }
}
