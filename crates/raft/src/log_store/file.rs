//! The log file: a sequence of write groups stored in segments. All operations block.
//!
//! There is one writer and any number of concurrent readers.

mod erase;

use std::ops::Range;
use std::sync::Arc;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use redb::StorageBackend;

use super::file_header;
use super::group::{ChecksumSeed, LogMetadata, NewGroup};
use super::index::EntryIndex;
use super::mark::SyncMark;
use super::migration;
use super::recovery::{self, LogDamage};
use super::segments::{Segments, io_fault, next_segment_start, segment_number, segment_start};
use super::tail::after;
use crate::disk::header::DiskIdentity;
use crate::disk::{DataDirError, DatabaseFile, Disk, PresenceCheck, open_storage};
use crate::encoding::Stored;
use crate::fault::Fault;
use crate::identity::LineageId;
use crate::stats::StorageStats;
use crate::types::{Entry, LogId, Vote};

/// An empty log returns its space to the file system if at least this many segments are free.
const SHRINK_SEGMENTS_MIN: usize = 4;

pub(crate) enum LogWrite<'a> {
    Append(&'a [Entry]),
    Vote(Vote),
    TruncateFrom(u64),
    Purged(LogId),
    Committed(LogId),
    Lineage(LineageId),
}

/// Log metadata read at startup.
#[derive(Debug, Default, Clone)]
pub(crate) struct RecoveredLog {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    pub(crate) last: Option<LogId>,
    pub(crate) lineage_id: Option<LineageId>,
    /// Index of the first entry.
    pub(crate) first_entry: Option<u64>,
}

/// The write handle of the log file.
pub(crate) struct LogFile {
    entries: Arc<StoredEntries>,
    metadata: LogMetadata,
    /// Stream position of the next group.
    end: u64,
    seed: ChecksumSeed,
    mark: Option<Box<dyn StorageBackend>>,
    presence: Option<PresenceCheck>,
    damage: LogDamage,
}

/// Shared read access to the stored entries.
pub(crate) struct StoredEntries {
    storage: Box<dyn StorageBackend>,
    layout: RwLock<Layout>,
}

/// Maps entries to file offsets. A location stays valid while the reader holds the lock.
#[derive(Debug, Default)]
pub(super) struct Layout {
    pub(super) index: EntryIndex,
    pub(super) segments: Segments,
    is_closed: bool,
}

impl LogFile {
    /// Opens the file, and refuses it if entries are missing.
    #[cfg(test)]
    pub(crate) fn open(
        disk: &dyn Disk,
        stats: &Arc<StorageStats>,
    ) -> Result<(LogFile, Option<DiskIdentity>), DataDirError> {
        let (mut log, identity) = LogFile::load(disk, stats)?;
        log.close_gap(None)?;
        Ok((log, identity))
    }

    /// Opens the file; without an identity, it is empty. A log of format 1 is migrated first. A log with a gap accepts
    /// no commit before [`LogFile::close_gap`].
    pub(crate) fn load(
        disk: &dyn Disk,
        stats: &Arc<StorageStats>,
    ) -> Result<(LogFile, Option<DiskIdentity>), DataDirError> {
        let failed = |source| DataDirError::Io { path: disk.directory().to_owned(), source };
        let storage = open_storage(disk, DatabaseFile::Log, stats)?;
        let identity = file_header::read(&storage)?;
        let mut log = LogFile::new(Box::new(storage), disk.open_log_mark().map_err(failed)?);
        let identity = match identity {
            Some(identity) => {
                log.recover_from_disk(&identity)?;
                Some(identity)
            }
            None => migration::migrate(disk, &mut log)?,
        };
        if identity.is_none() && log.mark.as_deref().map_or(Ok(false), SyncMark::records_entries)? {
            return Err(DataDirError::LogMissing);
        }
        // The legacy log can be removed only after its migration is durable.
        disk.remove_legacy_log().map_err(failed)?;
        Ok((log, identity))
    }

    fn new(storage: Box<dyn StorageBackend>, mark: Option<Box<dyn StorageBackend>>) -> LogFile {
        LogFile {
            entries: Arc::new(StoredEntries { storage, layout: RwLock::default() }),
            metadata: LogMetadata::default(),
            end: 0,
            seed: ChecksumSeed::default(),
            mark,
            presence: None,
            damage: LogDamage::default(),
        }
    }

    fn recover_from_disk(&mut self, identity: &DiskIdentity) -> Result<(), DataDirError> {
        // After a process crash, the last group may exist only in the page cache. A power loss must not tear it once
        // another group follows, because that looks like damage.
        self.entries.storage.sync_data().map_err(io_fault)?;
        let seed = ChecksumSeed::new(identity);
        let mark = self.mark.as_deref().map(|file| SyncMark::read(file, seed)).transpose()?.flatten();
        let found = recovery::read_log(&*self.entries.storage, seed, mark).map_err(|fault| match fault {
            Fault::Log(reason) => DataDirError::Damaged { file: DatabaseFile::Log, reason },
            fault => fault.into(),
        })?;
        *self.entries.layout_mut() =
            Layout { index: found.index, segments: found.segments, is_closed: false };
        (self.metadata, self.end, self.seed, self.damage) = (found.metadata, found.end, seed, found.damage);
        Ok(())
    }

    pub(crate) fn damage(&self) -> &LogDamage {
        &self.damage
    }

    /// If the log has a gap, purges it through `applied`, the last entry that is durable in the state file.
    pub(crate) fn close_gap(&mut self, applied: Option<LogId>) -> Result<(), DataDirError> {
        let Some(gap) = self.damage.gap else { return Ok(()) };
        if !gap.is_covered_by(applied) {
            return Err(DataDirError::Damaged { file: DatabaseFile::Log, reason: gap.to_string() });
        }
        self.damage.gap = None;
        Ok(self.commit(applied.map(LogWrite::Purged).into_iter())?)
    }

    /// Makes every later commit fail unless `presence` passes after its sync.
    pub(crate) fn require_presence(&mut self, presence: Option<PresenceCheck>) {
        self.presence = presence;
    }

    /// Starts a new log, discarding any partial one. The log is not valid until [`LogFile::finish`].
    pub(super) fn begin(&mut self, identity: &DiskIdentity, metadata: LogMetadata) -> Result<(), Fault> {
        self.entries.storage.set_len(0).map_err(io_fault)?;
        *self.entries.layout_mut() = Layout::default();
        (self.metadata, self.end, self.seed) = (metadata, 0, ChecksumSeed::new(identity));
        self.commit([].into_iter())
    }

    /// Writes the file header, which marks the log as complete.
    pub(super) fn finish(&self, identity: &DiskIdentity) -> Result<(), Fault> {
        file_header::write(&*self.entries.storage, identity)
    }

    /// Creates an empty log.
    pub(crate) fn initialise(&mut self, identity: &DiskIdentity) -> Result<(), Fault> {
        self.begin(identity, LogMetadata::default())?;
        self.finish(identity)
    }

    /// Durably increments the boot count and returns the new value.
    pub(crate) fn increment_boot_count(&mut self) -> Result<u64, Fault> {
        self.metadata.boot_count = self.metadata.boot_count.saturating_add(1);
        self.commit([].into_iter())?;
        Ok(self.metadata.boot_count)
    }

    pub(crate) fn recover(&self) -> Result<RecoveredLog, Fault> {
        let (first_entry, end) = {
            let layout = self.entries.layout();
            (layout.index.first(), layout.index.end())
        };
        let last = match first_entry {
            Some(_) => self.read(end.saturating_sub(1)..end, usize::MAX)?.pop(),
            None => None,
        };
        let LogMetadata { vote, committed, purged, lineage_id, .. } = self.metadata;
        let last = last.map(|entry| entry.log_id).max(purged);
        Ok(RecoveredLog { vote, committed, purged, last, lineage_id, first_entry })
    }

    #[cfg(test)]
    pub(super) fn boot_count(&self) -> u64 {
        self.metadata.boot_count
    }

    pub(crate) fn entries(&self) -> Arc<StoredEntries> {
        Arc::clone(&self.entries)
    }

    pub(crate) fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Fault> {
        self.entries.read(range, bytes_max)
    }

    /// Persists `writes` atomically and in order, with one sync.
    pub(crate) fn commit<'a>(&mut self, writes: impl Iterator<Item = LogWrite<'a>>) -> Result<(), Fault> {
        let mut group =
            NewGroup { metadata: self.metadata.clone(), truncated_from: None, entries: Vec::new() };
        writes.for_each(|write| write.add_to(&mut group));
        let purges = group.metadata.purged != self.metadata.purged;
        self.write_group(group)?;
        if purges { self.shrink_if_empty() } else { Ok(()) }
    }

    /// Moves an empty log to the first free slot and truncates the file. Routine purges keep entries, so this happens
    /// only on a nearly full disk, after a snapshot is installed, or after a repair.
    fn shrink_if_empty(&mut self) -> Result<(), Fault> {
        let layout = self.entries.layout();
        if layout.index.first().is_some() || layout.segments.free_slots().len() < SHRINK_SEGMENTS_MIN {
            return Ok(());
        }
        drop(layout);
        self.end = next_segment_start(self.end);
        self.commit([].into_iter())?;
        let length = self.entries.layout_mut().segments.trim();
        self.entries.storage.set_len(length).map_err(io_fault)
    }

    fn check_presence(&self) -> Result<(), Fault> {
        let bytes = self.entries.layout().segments.file_bytes();
        self.presence.as_ref().map_or(Ok(()), |check| check(bytes).map_err(io_fault))
    }

    fn write_group(&mut self, group: NewGroup<'_>) -> Result<(), Fault> {
        if let Some(gap) = self.damage.gap {
            return Err(Fault::Log(gap.to_string()));
        }
        let storage = &*self.entries.storage;
        let position = self.end;
        let needed = self.entries.layout().index.first_group(group.metadata.purged, group.truncated_from);
        let oldest_segment = segment_number(needed.unwrap_or(position));
        let (bytes, written) = group.encode(oldest_segment, position, self.seed)?;
        let end = position.saturating_add(written.bytes);
        // A write that reaches a segment boundary could restore the length of a truncated file.
        if segment_number(position.saturating_sub(1)) != segment_number(end) {
            self.check_presence()?;
        }

        let (allocated, extents) = {
            let mut layout = self.entries.layout_mut();
            layout.segments.repair(storage)?;
            (layout.segments.allocate(position..end), layout.segments.extents(position..end)?)
        };
        for segment in allocated {
            let first_group = if segment_start(segment.number) == position { position } else { end };
            segment.write(storage, first_group)?;
        }
        for extent in extents {
            storage
                .write(extent.file_offset, bytes.get(extent.bytes).unwrap_or_default())
                .map_err(io_fault)?;
        }
        storage.sync_data().map_err(io_fault)?;
        self.check_presence()?;

        let mut layout = self.entries.layout_mut();
        layout.index.add(position, &written)?;
        layout.segments.release_before(oldest_segment);
        let next_index = layout.index.end().max(after(group.metadata.purged));
        drop(layout);
        (self.metadata, self.end) = (group.metadata, end);
        let mark = SyncMark { end, next_index, metadata: self.metadata.clone() };
        self.mark.as_deref().map_or(Ok(()), |file| mark.write(file, self.seed))
    }

    /// Truncates unused trailing segments and closes the file. Subsequent reads fail.
    pub(crate) fn close(&mut self) -> Result<(), Fault> {
        let mut layout = self.entries.layout_mut();
        if !std::mem::replace(&mut layout.is_closed, true) {
            let length = layout.segments.trim();
            self.entries.storage.set_len(length).map_err(io_fault)?;
            self.entries.storage.close().map_err(io_fault)?;
            if let Some(mark) = &self.mark {
                mark.sync_data().map_err(io_fault)?;
            }
        }
        Ok(())
    }
}

impl StoredEntries {
    fn layout(&self) -> RwLockReadGuard<'_, Layout> {
        self.layout.read()
    }

    fn layout_mut(&self) -> RwLockWriteGuard<'_, Layout> {
        self.layout.write()
    }

    /// See [`EntryIndex::bytes_between`].
    pub(crate) fn bytes_between(&self, from: u64, to: u64) -> u64 {
        self.layout().index.bytes_between(from, to)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.layout().is_closed
    }

    /// See [`EntryIndex::purge_point`].
    pub(crate) fn purge_point(&self, to: u64, bytes: u64) -> Option<u64> {
        self.layout().index.purge_point(to, bytes)
    }

    /// Reads consecutive entries from `range`, up to `bytes_max`. The first entry is exempt from the limit.
    pub(crate) fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Fault> {
        let layout = self.layout();
        if layout.is_closed {
            return Err(Fault::Log("closed".to_owned()));
        }
        let mut entries = Vec::new();
        let mut bytes_read = 0_usize;
        for index in range.start..range.end.min(layout.index.end()) {
            let location = layout.index.get(index);
            let location = location.ok_or_else(|| Fault::Log(format!("entry {index} is missing")))?;
            bytes_read = bytes_read.saturating_add(location.bytes as usize);
            if bytes_read > bytes_max && !entries.is_empty() {
                break;
            }
            let end = location.position().saturating_add(u64::from(location.bytes));
            let record = layout.segments.read_stream(&*self.storage, location.position()..end)?;
            let entry = Entry::load(&record, index);
            let entry = entry.map_err(|damaged| Fault::Log(format!("entry {index}: {damaged}")))?;
            if entry.log_id.index != index {
                return Err(Fault::Log(format!("entry {index} has index {}", entry.log_id.index)));
            }
            entries.push(entry);
        }
        Ok(entries)
    }
}

impl<'a> LogWrite<'a> {
    fn add_to(self, group: &mut NewGroup<'a>) {
        match self {
            LogWrite::Append(appended) => group.entries.extend(appended),
            LogWrite::Vote(vote) => group.metadata.vote = Some(vote),
            LogWrite::Purged(id) => group.metadata.purged = group.metadata.purged.max(Some(id)),
            LogWrite::Committed(id) => group.metadata.committed = Some(id),
            LogWrite::Lineage(lineage_id) => group.metadata.lineage_id = Some(lineage_id),
            LogWrite::TruncateFrom(from) => {
                group.entries.retain(|entry| entry.log_id.index < from);
                group.truncated_from = Some(group.truncated_from.map_or(from, |before| before.min(from)));
            }
        }
    }
}
