//! In-memory cache of the log's metadata and most recent entries.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use openraft::storage::LogState;
use parking_lot::Mutex;

use super::file::RecoveredLog;
use crate::types::{Entry, LogId, TypeConfig, Vote, entry_bytes};

/// Flushed entries are cached up to this size, so applying them needs no disk read. Unflushed entries are never
/// evicted.
const TAIL_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Shared by the store, its readers and its writing thread. Each call is one short critical section.
pub(super) struct LogMemory(Mutex<CachedLog>);

struct CachedLog {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// Index of the first unpurged entry, or of the next entry if the log is empty.
    first: u64,
    tail: Tail,
}

impl LogMemory {
    pub(super) fn new(recovered: &RecoveredLog) -> LogMemory {
        LogMemory(Mutex::new(CachedLog {
            vote: recovered.vote,
            committed: recovered.committed,
            purged: recovered.purged,
            last: recovered.last,
            first: recovered.first_entry.unwrap_or(0).max(after(recovered.purged)),
            tail: Tail::default(),
        }))
    }

    pub(super) fn log_state(&self) -> LogState<TypeConfig> {
        let metadata = self.0.lock();
        LogState { last_purged_log_id: metadata.purged, last_log_id: metadata.last.max(metadata.purged) }
    }

    pub(super) fn vote(&self) -> Option<Vote> {
        self.0.lock().vote
    }

    pub(super) fn set_vote(&self, vote: Vote) {
        self.0.lock().vote = Some(vote);
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.0.lock().committed
    }

    pub(super) fn set_committed(&self, committed: Option<LogId>) {
        self.0.lock().committed = committed;
    }

    pub(super) fn append(&self, entries: &[Entry]) -> io::Result<()> {
        let mut metadata = self.0.lock();
        for entry in entries {
            if metadata.last == metadata.purged {
                metadata.first = entry.log_id.index;
            }
            metadata.tail.push(entry.clone())?;
            metadata.last = Some(entry.log_id);
        }
        Ok(())
    }

    pub(super) fn truncate(&self, last: Option<LogId>) {
        let mut metadata = self.0.lock();
        metadata.tail.truncate_from(after(last));
        metadata.last = metadata.last.min(last).max(metadata.purged);
    }

    pub(super) fn purge(&self, up_to: LogId) {
        let mut metadata = self.0.lock();
        metadata.tail.drop_through(up_to.index);
        metadata.purged = metadata.purged.max(Some(up_to));
        metadata.last = metadata.last.max(Some(up_to));
        metadata.first = metadata.first.max(after(Some(up_to)));
    }

    /// Allows the entries through `index` to be evicted.
    pub(super) fn mark_flushed(&self, index: u64) {
        self.0.lock().tail.mark_flushed(index);
    }

    /// Records that the file was truncated at `index`. Cached entries from there on are newer and not yet flushed.
    pub(super) fn mark_truncated(&self, index: u64) {
        let mut metadata = self.0.lock();
        metadata.tail.unflushed_from = metadata.tail.unflushed_from.min(index);
    }

    /// Returns the part of `range` that must be read from the file, and the cached entries that follow it.
    pub(super) fn read(&self, range: Range<u64>) -> (Range<u64>, Vec<Entry>) {
        let metadata = self.0.lock();
        let end = after(metadata.last);
        let range = range.start.max(metadata.first)..range.end.min(end);
        if range.is_empty() {
            return (range, Vec::new());
        }
        let in_memory = metadata.tail.first_index().unwrap_or(end).clamp(range.start, range.end);
        (range.start..in_memory, metadata.tail.read(in_memory..range.end))
    }
}

/// Returns the index after `id`, or 0 for `None`.
pub(super) fn after(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index.saturating_add(1))
}

/// A contiguous suffix of the log.
#[derive(Default)]
struct Tail {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Entries below this index are on disk.
    unflushed_from: u64,
}

impl Tail {
    fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.log_id.index)
    }

    fn push(&mut self, entry: Entry) -> io::Result<()> {
        let expected = self.entries.back().map(|last| last.log_id.index.saturating_add(1));
        if expected.is_some_and(|expected| expected != entry.log_id.index) {
            return Err(io::Error::other("appended log entries must be consecutive"));
        }
        self.bytes = self.bytes.saturating_add(entry_bytes(&entry));
        self.entries.push_back(entry);
        Ok(())
    }

    fn truncate_from(&mut self, index: u64) {
        while self.entries.back().is_some_and(|entry| entry.log_id.index >= index) {
            self.pop_back();
        }
        self.unflushed_from = self.unflushed_from.min(index);
    }

    fn drop_through(&mut self, index: u64) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index <= index) {
            self.pop_front();
        }
    }

    fn mark_flushed(&mut self, index: u64) {
        self.unflushed_from = self.unflushed_from.max(index.saturating_add(1));
        while self.bytes > TAIL_BYTES_MAX
            && self.first_index().is_some_and(|first| first < self.unflushed_from)
        {
            self.pop_front();
        }
    }

    fn read(&self, range: Range<u64>) -> Vec<Entry> {
        let Some(first) = self.first_index() else { return Vec::new() };
        let position = |index: u64| usize::try_from(index.saturating_sub(first)).unwrap_or(usize::MAX);
        let count = position(range.end).saturating_sub(position(range.start));
        self.entries.iter().skip(position(range.start)).take(count).cloned().collect()
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes = self.bytes.saturating_sub(entry_bytes(&entry));
        }
    }

    fn pop_back(&mut self) {
        if let Some(entry) = self.entries.pop_back() {
            self.bytes = self.bytes.saturating_sub(entry_bytes(&entry));
        }
    }
}
