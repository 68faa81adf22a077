//! In-memory index from log index to stream position.

use std::collections::VecDeque;

use super::group::{GroupHead, StoredGroup};
use super::tail::after;
use crate::fault::Fault;
use crate::types::LogId;

/// The location of an entry's record. Uses 16 bytes of memory per entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryLocation {
    /// Stream position of the containing group.
    group: u64,
    offset: u32,
    pub(super) bytes: u32,
}

impl EntryLocation {
    fn end(self) -> u64 {
        self.position().saturating_add(u64::from(self.bytes))
    }

    pub(super) fn position(self) -> u64 {
        self.group.saturating_add(u64::from(self.offset))
    }
}

/// Locations of the log's consecutive entries.
#[derive(Debug, Default)]
pub(super) struct EntryIndex {
    first: u64,
    locations: VecDeque<EntryLocation>,
}

impl EntryIndex {
    /// Index of the first entry, if there is any.
    pub(super) fn first(&self) -> Option<u64> {
        (!self.locations.is_empty()).then_some(self.first)
    }

    /// One past the last index, or 0 if the log is empty.
    pub(super) fn end(&self) -> u64 {
        self.first().map_or(0, |first| first.saturating_add(self.locations.len() as u64))
    }

    pub(super) fn get(&self, index: u64) -> Option<EntryLocation> {
        self.locations.get(usize::try_from(index.checked_sub(self.first)?).ok()?).copied()
    }

    /// Position of the first group that is still needed after the given purge and truncation.
    pub(super) fn first_group(&self, purged: Option<LogId>, truncated_from: Option<u64>) -> Option<u64> {
        let first = self.first.max(after(purged));
        let kept = truncated_from.is_none_or(|from| first < from);
        self.get(first).filter(|_| kept).map(|location| location.group)
    }

    /// Bytes of the stream taken by the entries from `from` through `to`.
    pub(super) fn bytes_between(&self, from: u64, to: u64) -> u64 {
        match (self.get(from.max(self.first)), self.get(to.min(self.end().saturating_sub(1)))) {
            (Some(first), Some(last)) => last.end().saturating_sub(first.position()),
            _ => 0,
        }
    }

    /// The last entry to purge so that the rest, through `to`, takes at most `bytes`.
    pub(super) fn purge_point(&self, to: u64, bytes: u64) -> Option<u64> {
        let kept_from = self.get(to)?.end().saturating_sub(bytes);
        let purged = self.locations.partition_point(|location| location.position() < kept_from) as u64;
        Some(self.first.saturating_add(purged.checked_sub(1)?))
    }

    /// Updates the index for a group stored at `position`.
    pub(super) fn add(&mut self, position: u64, group: &StoredGroup) -> Result<(), Fault> {
        let StoredGroup { head, records_offset, .. } = group;
        if let Some(from) = head.truncated_from {
            let kept = usize::try_from(from.saturating_sub(self.first)).unwrap_or(usize::MAX);
            self.locations.truncate(kept);
        }
        let first = after(head.metadata().purged);
        self.drop_below(first);
        for (index, location) in locations(position, *records_offset, head) {
            if index >= first {
                self.push(index, location)?;
            }
        }
        Ok(())
    }

    fn drop_below(&mut self, index: u64) {
        let dropped = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        let dropped = dropped.min(self.locations.len());
        self.locations.drain(..dropped);
        self.first = self.first.saturating_add(dropped as u64);
    }

    fn push(&mut self, index: u64, location: EntryLocation) -> Result<(), Fault> {
        if self.locations.is_empty() {
            self.first = index;
        } else if index != self.end() {
            return Err(Fault::Log(format!("entry {index} follows entry {}", self.end().saturating_sub(1))));
        }
        self.locations.push_back(location);
        Ok(())
    }
}

fn locations(group: u64, mut offset: u32, head: &GroupHead) -> impl Iterator<Item = (u64, EntryLocation)> {
    let records = head.record_bytes.iter().map(move |&bytes| {
        let location = EntryLocation { group, offset, bytes };
        offset = offset.saturating_add(bytes);
        location
    });
    (head.first_index..u64::MAX).zip(records)
}
