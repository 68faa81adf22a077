//! The file of the log: groups, one after the other, in a stream of segments. Everything here blocks.
//!
//! One value writes; any number of readers share the entries with it.

use std::ops::Range;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use redb::StorageBackend;

use super::file_header;
use super::group::{ChecksumSeed, LogFacts, NewGroup};
use super::index::EntryIndex;
use super::mark::SyncMark;
use super::recovery::{self, LogDamage};
use super::segments::{Segments, io_fault, next_segment_start, segment_of, start_of};
use super::tail::after;
use super::takeover;
use crate::disk::header::DiskIdentity;
use crate::disk::{DataDirError, DatabaseFile, Disk, PresenceCheck, open_storage};
use crate::encoding::Stored;
use crate::fault::Fault;
use crate::identity::LineageId;
use crate::stats::StorageStats;
use crate::types::{Entry, LogId, Vote};

/// An empty log returns its space to the file system if at least this many segments are free.
const SHRINK_SEGMENTS_MIN: usize = 4;

/// One change of the log.
pub(crate) enum LogWrite<'a> {
    Append(&'a [Entry]),
    Vote(Vote),
    TruncateFrom(u64),
    Purged(LogId),
    Committed(LogId),
    Lineage(LineageId),
}

/// What a log holds when it is opened.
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

/// The open file, as its one writer has it.
pub(crate) struct LogFile {
    entries: Arc<StoredEntries>,
    facts: LogFacts,
    /// Where the next group begins.
    end: u64,
    seed: ChecksumSeed,
    mark: Option<Box<dyn StorageBackend>>,
    presence: Option<PresenceCheck>,
    damage: LogDamage,
}

/// The entries in the file.
pub(crate) struct StoredEntries {
    storage: Box<dyn StorageBackend>,
    layout: RwLock<Layout>,
}

/// Where the entries are. What a reader has looked up stays where it is for as long as the reader holds the lock.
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
            None => takeover::take_over(disk, &mut log)?,
        };
        // Only now is what it was taken over from no longer needed.
        disk.remove_log_1().map_err(failed)?;
        Ok((log, identity))
    }

    fn new(storage: Box<dyn StorageBackend>, mark: Option<Box<dyn StorageBackend>>) -> LogFile {
        LogFile {
            entries: Arc::new(StoredEntries { storage, layout: RwLock::default() }),
            facts: LogFacts::default(),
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
        let seed = ChecksumSeed::of(identity);
        let mark = self.mark.as_deref().map(|file| SyncMark::read(file, seed)).transpose()?.flatten();
        let found = recovery::read_log(&*self.entries.storage, seed, mark).map_err(|fault| match fault {
            Fault::Log(reason) => DataDirError::Damaged { file: DatabaseFile::Log, reason },
            fault => fault.into(),
        })?;
        *self.entries.layout_mut() =
            Layout { index: found.index, segments: found.segments, is_closed: false };
        (self.facts, self.end, self.seed, self.damage) = (found.facts, found.end, seed, found.damage);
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

    /// Makes a new log, in the place of one whose making was cut short. It isn't one before [`LogFile::finish`].
    pub(super) fn begin(&mut self, identity: &DiskIdentity, facts: LogFacts) -> Result<(), Fault> {
        self.entries.storage.set_len(0).map_err(io_fault)?;
        *self.entries.layout_mut() = Layout::default();
        (self.facts, self.end, self.seed) = (facts, 0, ChecksumSeed::of(identity));
        self.commit([].into_iter())
    }

    /// Makes the log one that is opened from now on.
    pub(super) fn finish(&self, identity: &DiskIdentity) -> Result<(), Fault> {
        file_header::write(&*self.entries.storage, identity)
    }

    /// Makes a new log that holds nothing.
    pub(crate) fn initialise(&mut self, identity: &DiskIdentity) -> Result<(), Fault> {
        self.begin(identity, LogFacts::default())?;
        self.finish(identity)
    }

    /// Counts this start, durably, and answers how many there were with it.
    pub(crate) fn count_start(&mut self) -> Result<u64, Fault> {
        self.facts.starts = self.facts.starts.saturating_add(1);
        self.commit([].into_iter())?;
        Ok(self.facts.starts)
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
        let LogFacts { vote, committed, purged, lineage_id, .. } = self.facts;
        let last = last.map(|entry| entry.log_id).max(purged);
        Ok(RecoveredLog { vote, committed, purged, last, lineage_id, first_entry })
    }

    #[cfg(test)]
    pub(super) fn starts(&self) -> u64 {
        self.facts.starts
    }

    /// For readers.
    pub(crate) fn entries(&self) -> Arc<StoredEntries> {
        Arc::clone(&self.entries)
    }

    pub(crate) fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Fault> {
        self.entries.read(range, bytes_max)
    }

    /// Makes all `writes` durable, in their order, with one sync; none of them if it fails.
    pub(crate) fn commit<'a>(&mut self, writes: impl Iterator<Item = LogWrite<'a>>) -> Result<(), Fault> {
        let mut group = NewGroup { facts: self.facts.clone(), truncated_from: None, entries: Vec::new() };
        writes.for_each(|write| write.add_to(&mut group));
        let purges = group.facts.purged != self.facts.purged;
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
        let (storage, position) = (&*self.entries.storage, self.end);
        let needed = self.entries.layout().index.first_group(group.facts.purged, group.truncated_from);
        let oldest_segment = segment_of(needed.unwrap_or(position));
        let (bytes, written) = group.encode(oldest_segment, position, self.seed)?;
        let end = position.saturating_add(written.bytes);
        // A write that reaches a segment boundary could restore the length of a truncated file.
        if segment_of(position.saturating_sub(1)) != segment_of(end) {
            self.check_presence()?;
        }

        let (entered, pieces) = {
            let mut layout = self.entries.layout_mut();
            layout.segments.repair(storage)?;
            (layout.segments.enter(position..end), layout.segments.pieces(position..end)?)
        };
        for segment in entered {
            let first_group = if start_of(segment.number) == position { position } else { end };
            segment.write(storage, first_group)?;
        }
        for piece in pieces {
            storage.write(piece.file_offset, bytes.get(piece.bytes).unwrap_or_default()).map_err(io_fault)?;
        }
        storage.sync_data().map_err(io_fault)?;
        self.check_presence()?;

        let mut layout = self.entries.layout_mut();
        layout.index.add(position, &written)?;
        layout.segments.release_before(oldest_segment);
        let next_index = layout.index.end().max(after(group.facts.purged));
        drop(layout);
        (self.facts, self.end) = (group.facts, end);
        let mark = SyncMark { end, next_index, facts: self.facts.clone() };
        self.mark.as_deref().map_or(Ok(()), |file| mark.write(file, self.seed))
    }

    /// Closes the file and gives back the end of it that nothing is in; whoever still reads is refused.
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
        self.layout.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn layout_mut(&self) -> RwLockWriteGuard<'_, Layout> {
        self.layout.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`EntryIndex::bytes_between`].
    pub(crate) fn bytes_between(&self, from: u64, to: u64) -> u64 {
        self.layout().index.bytes_between(from, to)
    }

    /// See [`EntryIndex::purge_point`].
    pub(crate) fn purge_point(&self, to: u64, bytes: u64) -> Option<u64> {
        self.layout().index.purge_point(to, bytes)
    }

    /// The entries of `range`, without a gap; no more than `bytes_max` of records, but at least one.
    pub(crate) fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Fault> {
        let layout = self.layout();
        if layout.is_closed {
            return Err(Fault::Log("closed".to_owned()));
        }
        let mut entries = Vec::new();
        let mut bytes_read = 0_usize;
        for index in range.start..range.end.min(layout.index.end()) {
            let place = layout.index.get(index);
            let place = place.ok_or_else(|| Fault::Log(format!("entry {index} is missing")))?;
            bytes_read = bytes_read.saturating_add(place.bytes as usize);
            if bytes_read > bytes_max && !entries.is_empty() {
                break;
            }
            let end = place.position().saturating_add(u64::from(place.bytes));
            let record = layout.segments.read_stream(&*self.storage, place.position()..end)?;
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
            LogWrite::Vote(vote) => group.facts.vote = Some(vote),
            LogWrite::Purged(id) => group.facts.purged = group.facts.purged.max(Some(id)),
            LogWrite::Committed(id) => group.facts.committed = Some(id),
            LogWrite::Lineage(lineage_id) => group.facts.lineage_id = Some(lineage_id),
            LogWrite::TruncateFrom(from) => {
                group.entries.retain(|entry| entry.log_id.index < from);
                group.truncated_from = Some(group.truncated_from.map_or(from, |before| before.min(from)));
            }
        }
    }
}
