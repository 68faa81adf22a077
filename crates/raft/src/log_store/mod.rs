//! The append-only Raft log, which also stores the vote and the committed and purged indexes.
//!
//! A dedicated thread performs group commit: it writes all queued commands with one sync, then reports them as
//! durable. Appended entries are immediately readable from memory.

mod file;
mod file_header;
pub mod fuzzing;
mod group;
mod index;
mod lineage_start;
mod lineage_store;
mod mark;
mod migration;
mod reader;
mod recovery;
mod segments;
mod stream;
mod tail;
mod writer;

#[cfg_attr(not(test), allow(dead_code))]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
pub(crate) mod crashing_disk;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod file_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod migration_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod suite_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::await_holding_lock)]
mod tests;

use std::io;
use std::sync::Arc;

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use tokio::sync::{mpsc, oneshot};

pub(crate) use file::{LogFile, RecoveredLog, StoredEntries};
pub(crate) use lineage_store::LineageStore;
pub(crate) use reader::LogReader;
use tail::LogMemory;
use writer::LogCommand;
pub(crate) use writer::{LogEraser, LogWriter};

use crate::fault::{Fault, FaultLatch};
use crate::identity::LineageId;
use crate::stats::StorageStats;
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Capacity of the writer's queue. A full queue applies backpressure to Raft.
const QUEUE_CAPACITY: usize = 1_024;

/// Prevents purging entries that are not yet durable in the state file.
pub(crate) trait PurgeGate: Send + Sync + 'static {
    /// Checkpoints the state if needed, and returns whether it is durable through `index`.
    fn can_purge(&self, index: u64) -> impl Future<Output = Result<bool, Fault>> + Send;

    /// Index of the last applied entry.
    fn applied(&self) -> Option<u64>;
}

/// Implements openraft's log storage.
pub(crate) struct LogStore<G> {
    reader: LogReader,
    commands: mpsc::Sender<LogCommand>,
    gate: G,
    latch: Arc<FaultLatch>,
}

impl<G: PurgeGate> LogStore<G> {
    /// Starts the writer thread.
    ///
    /// # Errors
    /// Fails if the thread can't be spawned.
    pub(crate) fn start(
        file: LogFile,
        recovered: RecoveredLog,
        gate: G,
        stats: Arc<StorageStats>,
        latch: Arc<FaultLatch>,
    ) -> io::Result<(LogStore<G>, LogWriter)> {
        let entries = file.entries();
        let memory = Arc::new(LogMemory::new(&recovered));
        let (commands, waiting) = mpsc::channel(QUEUE_CAPACITY);
        let writer = LogWriter::spawn(
            writer::WriteLoop::new(file, Arc::clone(&memory), &recovered, stats, Arc::clone(&latch)),
            commands.clone(),
            waiting,
        )?;
        let reader = LogReader::new(entries, memory, Arc::clone(&latch));
        Ok((LogStore { reader, commands, gate, latch }, writer))
    }

    pub(crate) fn reader(&self) -> LogReader {
        self.reader.clone()
    }

    pub(crate) fn lineage_store(&self, recovered: Option<LineageId>) -> LineageStore {
        LineageStore::new(recovered, self.commands.clone())
    }

    async fn send(&self, command: LogCommand) -> io::Result<()> {
        self.commands.send(command).await.map_err(|_| stopped())
    }

    /// Sends a command and waits until it is durable.
    async fn send_durable(&self, command: impl FnOnce(oneshot::Sender<()>) -> LogCommand) -> io::Result<()> {
        let (done, waiting) = oneshot::channel();
        self.send(command(done)).await?;
        waiting.await.map_err(|_| stopped())
    }
}

fn stopped() -> io::Error {
    Fault::Log("the writer thread has stopped".to_owned()).into_io()
}

impl<G: PurgeGate> RaftLogStorage<TypeConfig> for LogStore<G> {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        Ok(self.reader.memory().log_state())
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        self.send_durable(|done| LogCommand::Vote { vote, done }).await?;
        self.reader.memory().set_vote(vote);
        Ok(())
    }

    /// Persisted with the next write, to avoid a sync. A restart may therefore see an older value, but the node is
    /// not ready until a leader has committed the remaining entries again.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.reader.memory().set_committed(committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.reader.memory().committed())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.reader.memory().append(&entries)?;
        self.send(LogCommand::Append { entries, flushed }).await
    }

    /// Halts the node if this would remove applied entries, because its state has then diverged from the leader's.
    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = tail::after(last);
        if self.gate.applied() >= Some(from) {
            let fault = Fault::Log(format!("applied entry {from} conflicts with the leader's log"));
            return Err(self.latch.raise(fault).into_io());
        }
        self.reader.memory().truncate(last);
        self.send_durable(|done| LogCommand::Truncate { from, done }).await
    }

    /// Does not wait for the purge to become durable.
    async fn purge(&mut self, up_to: LogId) -> io::Result<()> {
        if !self.gate.can_purge(up_to.index).await.map_err(Fault::into_io)? {
            tracing::warn!(
                index = up_to.index,
                "skipping log purge: the entries are not yet durable in the state file"
            );
            return Ok(());
        }
        self.reader.memory().purge(up_to);
        self.send(LogCommand::Purge { up_to }).await
    }
}
