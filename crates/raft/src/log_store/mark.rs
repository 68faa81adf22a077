//! The sync mark: a small file that records how far the log has been synced.
//!
//! It is overwritten after each log sync and before the acknowledgement, and is itself synced only on close. It is
//! therefore never ahead of the log: exact after a process crash, and possibly stale after a power failure. A log that
//! ends before its mark has lost acknowledged data. Inside the log file, the mark would add a page to every sync.
//!
//! ```text
//! end         stream position after the last synced group, 8 bytes, little-endian
//! next index  index after the last entry, 8 bytes, little-endian
//! group       without entries; its checksum is seeded with both numbers
//! ```

use redb::StorageBackend;
use xxhash_rust::xxh3::xxh3_64;

use super::group::{ChecksumSeed, LogMetadata, NewGroup, read_group};
use super::segments::io_fault;
use crate::disk::read_padded;
use crate::fault::Fault;

/// One sector, so the write is atomic.
const MARK_BYTES: usize = 512;

pub(super) struct SyncMark {
    pub(super) end: u64,
    pub(super) next_index: u64,
    pub(super) metadata: LogMetadata,
}

impl SyncMark {
    /// Returns `None` if the file is empty, damaged or from another disk.
    pub(super) fn read(file: &dyn StorageBackend, seed: ChecksumSeed) -> Result<Option<SyncMark>, Fault> {
        let mut bytes = [0; MARK_BYTES];
        read_padded(file, file.len().map_err(io_fault)?, 0, &mut bytes).map_err(io_fault)?;
        let (numbers, group) = bytes.split_at(16);
        let [end, next_index] = numbers.as_chunks().0 else { return Ok(None) };
        let group = read_group(0, seed.salted(xxh3_64(numbers)), |range| {
            Ok(group.get(range.start as usize..range.end as usize).map(<[u8]>::to_vec))
        })?;
        Ok(group.map(|group| SyncMark {
            end: u64::from_le_bytes(*end),
            next_index: u64::from_le_bytes(*next_index),
            metadata: group.head.metadata(),
        }))
    }

    /// Whether the file records at least one entry. The checksum can't be verified without the log's identity.
    pub(super) fn records_entries(file: &dyn StorageBackend) -> Result<bool, Fault> {
        let mut next_index = [0; 8];
        read_padded(file, file.len().map_err(io_fault)?, 8, &mut next_index).map_err(io_fault)?;
        Ok(next_index != [0; 8])
    }

    pub(super) fn write(self, file: &dyn StorageBackend, seed: ChecksumSeed) -> Result<(), Fault> {
        let mut bytes = [self.end.to_le_bytes(), self.next_index.to_le_bytes()].concat();
        let group = NewGroup { metadata: self.metadata, truncated_from: None, entries: Vec::new() };
        let (group, _) = group.encode(0, 0, seed.salted(xxh3_64(&bytes)))?;
        bytes.extend_from_slice(&group);
        file.write(0, &bytes).map_err(io_fault)
    }
}
