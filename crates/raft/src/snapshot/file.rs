//! Snapshot file handles.

use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::format::{FormatError, SnapshotReader};
use super::incoming::PartialFile;
use crate::disk::data_dir::if_found;
use crate::disk::{FileSystem, OpenFile};
use crate::fault::Fault;
use crate::types::SnapshotMeta;

const READ_BUFFER_BYTES: usize = 256 * 1024;

/// An open snapshot. It stays readable after a newer snapshot replaces the file.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotFile {
    file_system: Arc<dyn FileSystem>,
    file: Arc<dyn OpenFile>,
    path: Arc<Path>,
    /// The temporary file of a received snapshot.
    partial: Option<Arc<PartialFile>>,
}

/// A snapshot that has passed full verification.
pub(crate) struct VerifiedSnapshot {
    meta: SnapshotMeta,
    file: SnapshotFile,
}

impl SnapshotFile {
    pub(crate) fn open(file_system: Arc<dyn FileSystem>, path: &Path) -> io::Result<SnapshotFile> {
        Ok(SnapshotFile { file: file_system.open(path)?, file_system, path: path.into(), partial: None })
    }

    pub(super) fn received(self, partial: PartialFile) -> SnapshotFile {
        SnapshotFile { partial: Some(Arc::new(partial)), ..self }
    }

    pub(crate) fn bytes(&self) -> io::Result<u64> {
        self.file.bytes()
    }

    /// Reads `bytes_max` bytes at `position`, or fewer at the end of the file. Blocks.
    pub(crate) fn read_at(&self, position: u64, bytes_max: usize) -> io::Result<Bytes> {
        let mut bytes = Vec::with_capacity(bytes_max);
        let reader = PositionedReader { file: Arc::clone(&self.file), position };
        reader.take(bytes_max as u64).read_to_end(&mut bytes)?;
        Ok(Bytes::from(bytes))
    }

    /// Syncs a received file and renames it to `path`. Returns `false` unless it is a temporary file in the same
    /// directory.
    pub(super) fn move_to(&self, path: &Path) -> io::Result<bool> {
        match &self.partial {
            Some(partial) if partial.path().parent() == path.parent() => {
                self.file.sync()?;
                partial.move_to(path)
            }
            _ => Ok(false),
        }
    }

    /// Reads the header only.
    pub(super) fn meta(&self) -> Result<SnapshotMeta, FormatError> {
        Ok(SnapshotReader::begin(self.reader())?.meta().clone())
    }

    /// Reads the whole file, in constant memory.
    pub(crate) fn verify(self) -> Result<VerifiedSnapshot, Fault> {
        let unusable = |error: FormatError| Fault::Snapshot(error.to_string());
        let reader = SnapshotReader::begin(self.reader()).map_err(unusable)?;
        let meta = reader.meta().clone();
        reader.for_each_row(|_, _| Ok::<(), FormatError>(())).map_err(unusable)?;
        Ok(VerifiedSnapshot { meta, file: self })
    }

    /// Starts a verification that proceeds in parts.
    pub(crate) fn begin_verify(&self) -> Result<SnapshotReader<impl Read + use<>>, FormatError> {
        SnapshotReader::begin(self.reader())
    }

    /// Deletes a damaged snapshot, so that it is rebuilt from the state.
    pub(crate) fn discard(&self, damage: &Fault) -> io::Result<()> {
        tracing::warn!(path = %self.path.display(), %damage, "discarding a damaged snapshot");
        if_found(self.file_system.remove(&self.path)).map(drop)
    }

    pub(super) fn reader(&self) -> impl Read + use<> {
        let from_start = PositionedReader { file: Arc::clone(&self.file), position: 0 };
        BufReader::with_capacity(READ_BUFFER_BYTES, from_start)
    }
}

impl VerifiedSnapshot {
    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    pub(super) fn file(&self) -> &SnapshotFile {
        &self.file
    }

    pub(crate) fn into_file(self) -> SnapshotFile {
        self.file
    }

    pub(super) fn moved_to(self, file: SnapshotFile) -> VerifiedSnapshot {
        VerifiedSnapshot { meta: self.meta, file }
    }

    /// Visits every row. Verifies the file again, because it may have changed.
    pub(crate) fn for_each_row(
        &self,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let reader = SnapshotReader::begin(self.file.reader())?;
        reader.for_each_row(|key, value| visit(key, value))
    }
}

impl From<FormatError> for Fault {
    fn from(error: FormatError) -> Fault {
        Fault::Snapshot(error.to_string())
    }
}

/// Reads a shared file with an independent cursor.
struct PositionedReader {
    file: Arc<dyn OpenFile>,
    position: u64,
}

impl Read for PositionedReader {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(bytes, self.position)?;
        self.position = self.position.saturating_add(read as u64);
        Ok(read)
    }
}
