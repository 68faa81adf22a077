//! Finds and verifies groups in the stream.

use std::ops::Range;

use redb::StorageBackend;

use super::group::{ALIGNMENT, ChecksumSeed, StoredGroup, has_magic, read_group};
use super::segments::{Segments, next_segment_start, segment_number, segment_start};
use crate::fault::Fault;

/// Reads the stream forwards, a segment at a time.
pub(super) struct StreamReader<'a> {
    storage: &'a dyn StorageBackend,
    segments: &'a Segments,
    seed: ChecksumSeed,
    /// The buffered part of the stream, which begins at `start`.
    bytes: Vec<u8>,
    start: u64,
}

impl<'a> StreamReader<'a> {
    pub(super) fn new(storage: &'a dyn StorageBackend, segments: &'a Segments, seed: ChecksumSeed) -> Self {
        StreamReader { storage, segments, seed, bytes: Vec::new(), start: 0 }
    }

    pub(super) fn group(&mut self, position: u64) -> Result<Option<StoredGroup>, Fault> {
        read_group(position, self.seed, |range| self.read(range))
    }

    /// The first intact group at or after `position`, and its position.
    pub(super) fn next_group(&mut self, position: u64) -> Result<Option<(u64, StoredGroup)>, Fault> {
        if let Some(group) = self.group(position)? {
            return Ok(Some((position, group)));
        }
        for number in self.segments.numbers_from(segment_number(position)) {
            if let Some(found) = self.search_segment(position.max(segment_start(number)))? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first intact group that begins between `from` and the end of its segment.
    pub(super) fn search_segment(&mut self, from: u64) -> Result<Option<(u64, StoredGroup)>, Fault> {
        let Some(bytes) = self.read(from..next_segment_start(from))? else { return Ok(None) };
        for (position, bytes) in (from..u64::MAX).step_by(ALIGNMENT).zip(bytes.chunks(ALIGNMENT)) {
            if has_magic(bytes)
                && let Some(group) = self.group(position)?
            {
                return Ok(Some((position, group)));
            }
        }
        Ok(None)
    }

    /// Returns `None` if the range is empty or includes a missing segment.
    pub(super) fn read(&mut self, range: Range<u64>) -> Result<Option<Vec<u8>>, Fault> {
        let last = segment_number(range.end.saturating_sub(1));
        if range.is_empty()
            || !(segment_number(range.start)..=last).all(|segment| self.segments.contains(segment))
        {
            return Ok(None);
        }
        let loaded = self.start..self.start.saturating_add(self.bytes.len() as u64);
        if range.start < loaded.start || loaded.end < range.end {
            self.start = range.start;
            let end = segment_start(last.saturating_add(1));
            self.bytes = self.segments.read_stream(self.storage, range.start..end)?;
        }
        let at = |position: u64| usize::try_from(position.saturating_sub(self.start)).unwrap_or(usize::MAX);
        Ok(self.bytes.get(at(range.start)..at(range.end)).map(<[u8]>::to_vec))
    }
}
