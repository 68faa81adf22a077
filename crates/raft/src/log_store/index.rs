//! Where each entry of the log lies in the stream.

use std::collections::VecDeque;

use super::group::{GroupHead, StoredGroup};
use super::tail::after;
use crate::fault::Fault;
use crate::types::LogId;

/// The record of an entry: 16 bytes of memory for each entry of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    /// Position of the group that it came with.
    group: u64,
    offset: u32,
    pub(super) bytes: u32,
}

impl Place {
    fn end(self) -> u64 {
        self.position().saturating_add(u64::from(self.bytes))
    }

    pub(super) fn position(self) -> u64 {
        self.group.saturating_add(u64::from(self.offset))
    }
}

/// The entries that are part of the log, without a gap.
#[derive(Debug, Default)]
pub(super) struct EntryIndex {
    first: u64,
    places: VecDeque<Place>,
}

impl EntryIndex {
    /// Index of the first entry, if there is any.
    pub(super) fn first(&self) -> Option<u64> {
        (!self.places.is_empty()).then_some(self.first)
    }

    /// The index after that of the last entry; 0 where there is none.
    pub(super) fn end(&self) -> u64 {
        self.first().map_or(0, |first| first.saturating_add(self.places.len() as u64))
    }

    pub(super) fn get(&self, index: u64) -> Option<Place> {
        self.places.get(usize::try_from(index.checked_sub(self.first)?).ok()?).copied()
    }

    /// Position of the first group that is needed once what is purged and truncated is gone.
    pub(super) fn first_group(&self, purged: Option<LogId>, truncated_from: Option<u64>) -> Option<u64> {
        let first = self.first.max(after(purged));
        let kept = truncated_from.is_none_or(|from| first < from);
        self.get(first).filter(|_| kept).map(|place| place.group)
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
        let purged = self.places.partition_point(|place| place.position() < kept_from) as u64;
        Some(self.first.saturating_add(purged.checked_sub(1)?))
    }

    /// Follows a group at `position` that is on the disk.
    pub(super) fn add(&mut self, position: u64, group: &StoredGroup) -> Result<(), Fault> {
        let StoredGroup { head, records_offset, .. } = group;
        if let Some(from) = head.truncated_from {
            let kept = usize::try_from(from.saturating_sub(self.first)).unwrap_or(usize::MAX);
            self.places.truncate(kept);
        }
        let first = after(head.facts().purged);
        self.drop_below(first);
        for (index, place) in places(position, *records_offset, head) {
            if index >= first {
                self.push(index, place)?;
            }
        }
        Ok(())
    }

    fn drop_below(&mut self, index: u64) {
        let dropped = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        let dropped = dropped.min(self.places.len());
        self.places.drain(..dropped);
        self.first = self.first.saturating_add(dropped as u64);
    }

    fn push(&mut self, index: u64, place: Place) -> Result<(), Fault> {
        if self.places.is_empty() {
            self.first = index;
        } else if index != self.end() {
            return Err(Fault::Log(format!("entry {index} follows entry {}", self.end().saturating_sub(1))));
        }
        self.places.push_back(place);
        Ok(())
    }
}

fn places(group: u64, mut offset: u32, head: &GroupHead) -> impl Iterator<Item = (u64, Place)> {
    let records = head.record_bytes.iter().map(move |&bytes| {
        let place = Place { group, offset, bytes };
        offset = offset.saturating_add(bytes);
        place
    });
    (head.first_index..u64::MAX).zip(records)
}
