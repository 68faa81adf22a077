//! Reads recent log entries from memory and older ones from the file.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::storage::RaftLogReader;

use super::file::StoredEntries;
use super::tail::{LogMemory, after};
use crate::executor::blocking;
use crate::fault::{Fault, FaultLatch};
use crate::types::{Entry, TypeConfig, Vote, entry_bytes};

/// Limits on each batch that a stream reads.
const STREAM_ENTRIES_MAX: u64 = 256;
const STREAM_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The size of an append, unless its only entry is larger. A follower on a slow link then acknowledges often.
const APPEND_BATCH_BYTES_MAX: usize = 256 * 1024;

/// A cloneable read handle for the log.
#[derive(Clone)]
pub(crate) struct LogReader {
    file: Arc<StoredEntries>,
    memory: Arc<LogMemory>,
    latch: Arc<FaultLatch>,
}

impl LogReader {
    pub(super) fn new(file: Arc<StoredEntries>, memory: Arc<LogMemory>, latch: Arc<FaultLatch>) -> LogReader {
        LogReader { file, memory, latch }
    }

    pub(super) fn memory(&self) -> &LogMemory {
        &self.memory
    }

    /// Returns the stored vote, without waiting for the disk. Raft acts on a vote only after it appears here.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.memory.vote()
    }

    /// Halts the node, unless it is already stopping: openraft's replication tasks can outlive its shutdown.
    fn report(&self, fault: Fault) -> io::Error {
        if self.file.is_closed() { fault } else { self.latch.raise(fault) }.into_io()
    }

    /// Reads the entries in `range`, or a prefix if `bytes_max` is set. A read error halts the node.
    async fn read(&self, range: Range<u64>, bytes_max: Option<usize>) -> io::Result<Vec<Entry>> {
        self.try_read(range, bytes_max).await.map_err(|fault| self.report(fault))
    }

    async fn try_read(&self, range: Range<u64>, bytes_max: Option<usize>) -> Result<Vec<Entry>, Fault> {
        let (in_file, in_memory) = self.memory.read(range);
        if in_file.is_empty() {
            return Ok(limit_bytes(in_memory, bytes_max));
        }
        let expected = in_file.end.saturating_sub(in_file.start);
        let file = Arc::clone(&self.file);
        let read = move || file.read(in_file, bytes_max.unwrap_or(usize::MAX));
        let read = blocking(read).await;
        let mut entries = read.map_err(|error| Fault::Log(error.to_string()))??;
        let is_complete = entries.len() as u64 == expected;
        if is_complete {
            entries.extend(in_memory);
        } else if bytes_max.is_none() {
            return Err(Fault::Log("entries are missing".to_owned()));
        }
        Ok(limit_bytes(entries, bytes_max))
    }
}

/// Truncates `entries` to fit in `bytes_max`, keeping at least one.
fn limit_bytes(mut entries: Vec<Entry>, bytes_max: Option<usize>) -> Vec<Entry> {
    if let Some(bytes_max) = bytes_max {
        let mut bytes = 0_usize;
        let fit = entries.iter().take_while(|entry| {
            bytes = bytes.saturating_add(entry_bytes(entry));
            bytes <= bytes_max
        });
        let fit = fit.count().max(1);
        entries.truncate(fit);
    }
    entries
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        self.read(half_open(&range), None).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let read = self.try_read(first_chunk(start..end), Some(APPEND_BATCH_BYTES_MAX)).await;
        // A purge can overtake a replication stream, even during the read. Later entries would reach the follower with a
        // gap before them, whereas an empty result is sent as a heartbeat.
        if start < after(self.memory.log_state().last_purged_log_id) {
            return Ok(Vec::new());
        }
        read.map_err(|fault| self.report(fault))
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let chunks = stream::unfold((self.clone(), half_open(&range)), |(reader, range)| async move {
            if range.is_empty() {
                return None;
            }
            let (chunk, rest) = match reader.read(first_chunk(range.clone()), Some(STREAM_BYTES_MAX)).await {
                Ok(entries) if entries.is_empty() => return None,
                Ok(entries) => {
                    let read = entries.len() as u64;
                    let chunk = entries.into_iter().map(Ok).collect();
                    (chunk, range.start.saturating_add(read)..range.end)
                }
                Err(error) => (vec![Err(error)], range.end..range.end),
            };
            Some((stream::iter(chunk), (reader, rest)))
        });
        // Fuse the stream, because batching consumers poll it again after it ends.
        Box::pin(chunks.flatten().fuse())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.memory.vote())
    }
}

fn first_chunk(range: Range<u64>) -> Range<u64> {
    range.start..range.end.min(range.start.saturating_add(STREAM_ENTRIES_MAX))
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}
