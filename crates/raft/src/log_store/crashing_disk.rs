//! An in-memory disk that fails after a set number of operations and simulates crashes.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

#[cfg(test)]
use super::segments::{FILE_HEADER_BYTES, SEGMENT_BYTES};
use crate::disk::{DatabaseFile, Disk};

const SECTOR_BYTES: usize = 512;
const LINE_BYTES: usize = 32;

#[derive(Debug, Default)]
struct Files {
    /// The current contents, including unsynced writes.
    log: Vec<u8>,
    synced: Vec<u8>,
    /// Writes since the last sync, which a power failure may lose.
    unsynced: Vec<(usize, Vec<u8>)>,
    /// The legacy log (format 1).
    log_1: Option<Vec<u8>>,
    /// The sync mark. It survives every crash, which is the strictest case for the log.
    mark: Option<CrashingDisk>,
    /// Operations remaining before the injected failure.
    changes_left: Option<u64>,
    /// The offset of each write.
    writes: Vec<usize>,
}

/// Clones share the same contents.
#[derive(Debug, Default, Clone)]
pub(crate) struct CrashingDisk(Arc<Mutex<Files>>);

impl CrashingDisk {
    pub(super) fn with_log_1(log_1: Vec<u8>) -> CrashingDisk {
        let disk = CrashingDisk::default();
        disk.0.lock().log_1 = Some(log_1);
        disk
    }

    pub(super) fn with_mark() -> CrashingDisk {
        let disk = CrashingDisk::default();
        disk.0.lock().mark = Some(CrashingDisk::default());
        disk
    }

    pub(super) fn mark(&self) -> Option<CrashingDisk> {
        self.0.lock().mark.clone()
    }

    pub(crate) fn fail_after(&self, changes: u64) {
        self.0.lock().changes_left = Some(changes);
    }

    /// Returns the disk as a killed process would leave it.
    pub(crate) fn after_kill(&self) -> CrashingDisk {
        let files = self.0.lock();
        CrashingDisk::with_contents(files.log.clone(), &files)
    }

    /// Returns the disk after a power failure. `is_lost` is called for each unsynced sector.
    pub(crate) fn after_power_cut(&self, mut is_lost: impl FnMut() -> bool) -> CrashingDisk {
        let files = self.0.lock();
        let mut log = files.synced.clone();
        resize(&mut log, files.log.len().max(files.synced.len()));
        for (offset, data) in &files.unsynced {
            let mut from = 0;
            while from < data.len() {
                let sector_end = (offset + from) / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES - offset;
                let to = sector_end.min(data.len());
                if !is_lost() {
                    log[offset + from..offset + to].copy_from_slice(&data[from..to]);
                }
                from = to;
            }
        }
        CrashingDisk::with_contents(log, &files)
    }

    /// Returns the offsets that were written since the last call.
    pub(crate) fn take_writes(&self) -> Vec<usize> {
        std::mem::take(&mut self.0.lock().writes)
    }

    /// Flips one bit of the log.
    pub(super) fn damage(&self, offset: usize) {
        self.0.lock().log[offset] ^= 1;
    }

    /// Returns every offset at which `bytes` occurs in the log.
    pub(super) fn find(&self, bytes: &[u8]) -> Vec<usize> {
        let files = self.0.lock();
        (0..files.log.len()).filter(|offset| files.log[*offset..].starts_with(bytes)).collect()
    }

    /// Returns a hex dump with 32 bytes per line, omitting all-zero lines.
    #[cfg(test)]
    pub(super) fn hex_without_zeros(&self) -> String {
        let files = self.0.lock();
        let lines = files.log.chunks(LINE_BYTES).enumerate();
        let written = lines.filter(|(_, bytes)| bytes.iter().any(|byte| *byte != 0));
        written.map(|(line, bytes)| format!("{:06x} {}\n", line * LINE_BYTES, hex::encode(bytes))).collect()
    }

    #[cfg(test)]
    pub(super) fn from_hex_without_zeros(text: &str) -> CrashingDisk {
        let mut log = vec![0; usize::try_from(FILE_HEADER_BYTES + SEGMENT_BYTES).unwrap()];
        for line in text.lines() {
            let (offset, bytes) = line.split_once(' ').unwrap();
            let offset = usize::from_str_radix(offset, 16).unwrap();
            let bytes = hex::decode(bytes).unwrap();
            log[offset..offset + bytes.len()].copy_from_slice(&bytes);
        }
        CrashingDisk::with_contents(log, &Files::default())
    }

    pub(super) fn has_log_1(&self) -> bool {
        self.0.lock().log_1.is_some()
    }

    fn with_contents(log: Vec<u8>, before: &Files) -> CrashingDisk {
        let log_1 = before.log_1.clone();
        let mark = before.mark.as_ref().map(CrashingDisk::after_kill);
        let files = Files { synced: log.clone(), log, log_1, mark, ..Files::default() };
        CrashingDisk(Arc::new(Mutex::new(files)))
    }
}

/// Like [`Vec::resize`], which writes one byte at a time in an unoptimized build.
fn resize(bytes: &mut Vec<u8>, length: usize) {
    bytes.truncate(length);
    bytes.extend_from_slice(&vec![0; length - bytes.len()]);
}

impl Files {
    fn change(&mut self) -> io::Result<()> {
        if let Some(left) = &mut self.changes_left {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::other("the process was killed"))?;
        }
        Ok(())
    }
}

impl Disk for CrashingDisk {
    fn open(&self, _file: DatabaseFile) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(self.clone()))
    }

    fn open_legacy_log(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        let Some(bytes) = self.0.lock().log_1.clone() else { return Ok(None) };
        let storage = redb::backends::InMemoryBackend::new();
        storage.set_len(bytes.len() as u64)?;
        storage.write(0, &bytes)?;
        Ok(Some(Box::new(storage)))
    }

    fn open_log_mark(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(self.mark().map(|mark| Box::new(mark) as _))
    }

    fn remove_legacy_log(&self) -> io::Result<()> {
        let mut files = self.0.lock();
        files.change()?;
        files.log_1 = None;
        Ok(())
    }

    fn directory(&self) -> &Path {
        Path::new("memory")
    }

    fn snapshots(&self) -> &Path {
        self.directory()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl StorageBackend for CrashingDisk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.lock().log.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let files = self.0.lock();
        let start = usize::try_from(offset).unwrap();
        let bytes =
            files.log.get(start..start + out.len()).ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
        out.copy_from_slice(bytes);
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut files = self.0.lock();
        files.change()?;
        let length = usize::try_from(length).unwrap();
        resize(&mut files.log, length);
        // The file system orders a truncation before subsequent writes.
        if files.synced.len() > length {
            files.synced.truncate(length);
            files.unsynced.retain(|(offset, data)| offset + data.len() <= length);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut files = self.0.lock();
        files.change()?;
        let Files { synced, log, unsynced, .. } = &mut *files;
        synced.clone_from(log);
        unsynced.clear();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut files = self.0.lock();
        files.change()?;
        let offset = usize::try_from(offset).unwrap();
        if files.log.len() < offset + data.len() {
            resize(&mut files.log, offset + data.len());
        }
        files.log[offset..offset + data.len()].copy_from_slice(data);
        files.unsynced.push((offset, data.to_vec()));
        files.writes.push(offset);
        Ok(())
    }
}
