//! The log writer thread, which performs group commit.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use openraft::storage::IOFlushed;
use tokio::sync::{mpsc, oneshot};

use super::file::{LogFile, LogWrite, RecoveredLog};
use super::tail::LogMemory;
use crate::executor::Worker;
use crate::fault::{Fault, FaultLatch};
use crate::identity::LineageId;
use crate::stats::StorageStats;
use crate::types::{Entry, LogId, TypeConfig, Vote, entry_bytes};

/// Limits on the size of a group, which bound the latency of its sync.
const GROUP_COMMANDS_MAX: usize = 1_024;
const GROUP_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A command for the writer. Its sender is notified once the change is durable; a dropped sender indicates a fault.
pub(super) enum LogCommand {
    Append { entries: Vec<Entry>, flushed: IOFlushed<TypeConfig> },
    Vote { vote: Vote, done: oneshot::Sender<()> },
    Lineage { lineage_id: LineageId, done: oneshot::Sender<()> },
    Truncate { from: u64, done: oneshot::Sender<()> },
    Purge { up_to: LogId },
    Erase { end: u64, done: oneshot::Sender<bool> },
    Stop { done: oneshot::Sender<Result<(), Fault>> },
}

/// Handle to the writer thread, which exits when stopped, when a write fails, or when all senders are dropped.
pub(crate) struct LogWriter {
    commands: mpsc::Sender<LogCommand>,
    worker: Worker,
}

/// Erases purged entries from the file.
pub(crate) struct LogEraser(mpsc::Sender<LogCommand>);

impl LogEraser {
    /// Returns whether the file no longer contains any entry before `end`.
    pub(crate) async fn erase_before(&self, end: u64) -> bool {
        let (done, waiting) = oneshot::channel();
        self.0.send(LogCommand::Erase { end, done }).await.is_ok() && waiting.await == Ok(true)
    }
}

impl LogWriter {
    pub(crate) fn eraser(&self) -> LogEraser {
        LogEraser(self.commands.clone())
    }

    pub(super) fn spawn(
        mut work: WriteLoop,
        commands: mpsc::Sender<LogCommand>,
        queue: mpsc::Receiver<LogCommand>,
    ) -> io::Result<LogWriter> {
        // A step also writes the sync mark and checks that the files exist, which can hang too.
        let writes = Arc::clone(&work.stats.log_writes);
        let worker = Worker::spawn(
            "raft-log",
            queue,
            move || writes.begin(),
            move |first, queue| work.step(first, queue),
        )?;
        Ok(LogWriter { commands, worker })
    }

    /// Writes the queued commands and the committed index, then closes the file.
    ///
    /// # Errors
    /// Fails if the thread has already stopped or the file can't be closed.
    pub(crate) async fn stop(self) -> Result<(), Fault> {
        let ended = || Fault::Log("the writer thread has stopped".to_owned());
        let (done, waiting) = oneshot::channel();
        self.commands.send(LogCommand::Stop { done }).await.map_err(|_| ended())?;
        let result = waiting.await.map_err(|_| ended())?;
        if self.worker.join().await { result } else { Err(ended()) }
    }
}

pub(super) struct WriteLoop {
    file: LogFile,
    memory: Arc<LogMemory>,
    stats: Arc<StorageStats>,
    latch: Arc<FaultLatch>,
    /// Index of the last entry on disk.
    last_on_disk: Option<u64>,
    committed_on_disk: Option<LogId>,
}

/// Commands that share a sync, optionally followed by an erase or stop request.
#[derive(Default)]
struct Group {
    commands: Vec<LogCommand>,
    bytes: usize,
    erase: Option<(u64, oneshot::Sender<bool>)>,
    stop: Option<oneshot::Sender<Result<(), Fault>>>,
}

impl WriteLoop {
    pub(super) fn new(
        file: LogFile,
        memory: Arc<LogMemory>,
        recovered: &RecoveredLog,
        stats: Arc<StorageStats>,
        latch: Arc<FaultLatch>,
    ) -> WriteLoop {
        WriteLoop {
            file,
            memory,
            stats,
            latch,
            last_on_disk: recovered.last.map(|last| last.index),
            committed_on_disk: recovered.committed,
        }
    }

    /// Writes `first` and the commands queued behind it with one sync.
    fn step(&mut self, first: Option<LogCommand>, queue: &mut mpsc::Receiver<LogCommand>) -> ControlFlow<()> {
        let Some(first) = first else {
            // No sender is left to receive an error.
            let _ = self.file.close();
            return ControlFlow::Break(());
        };
        let mut group = Group::collect(first, queue);
        if let Err(fault) = self.commit(&group) {
            group.fail(&self.latch.raise(fault));
            return ControlFlow::Break(());
        }
        let erase = group.erase.take();
        let stop = group.stop.take();
        self.acknowledge(group);
        if let Some((end, done)) = erase {
            let erased = self.file.erase_purged(end).map_err(|fault| self.latch.raise(fault));
            let Ok(is_erased) = erased else { return ControlFlow::Break(()) };
            let _ = done.send(is_erased);
        }
        let Some(done) = stop else { return ControlFlow::Continue(()) };
        let _ = done.send(self.file.close());
        ControlFlow::Break(())
    }

    fn commit(&mut self, group: &Group) -> Result<(), Fault> {
        for command in &group.commands {
            self.track(command);
        }
        let committed = self.unsaved_committed();
        if group.commands.is_empty() && committed.is_none() {
            return Ok(());
        }
        let writes =
            group.commands.iter().map(LogCommand::as_write).chain([committed.map(LogWrite::Committed)]);
        self.file.commit(writes.flatten())?;
        self.stats.log_batches.increment();
        self.committed_on_disk = committed.or(self.committed_on_disk);
        Ok(())
    }

    /// Updates `last_on_disk` for a command that is about to be written.
    fn track(&mut self, command: &LogCommand) {
        match command {
            LogCommand::Append { entries, .. } => {
                self.last_on_disk = entries.last().map(|last| last.log_id.index).or(self.last_on_disk);
            }
            LogCommand::Truncate { from, .. } => {
                self.last_on_disk = self.last_on_disk.min(from.checked_sub(1));
            }
            LogCommand::Purge { up_to } => {
                self.last_on_disk = self.last_on_disk.max(Some(up_to.index));
            }
            LogCommand::Vote { .. }
            | LogCommand::Lineage { .. }
            | LogCommand::Erase { .. }
            | LogCommand::Stop { .. } => {}
        }
    }

    /// Returns the committed ID if it needs saving. It must not exceed the stored entries, because a restart replays
    /// the log up to it.
    fn unsaved_committed(&self) -> Option<LogId> {
        let committed = self.memory.committed()?;
        let in_file = self.last_on_disk >= Some(committed.index);
        (in_file && self.committed_on_disk != Some(committed)).then_some(committed)
    }

    fn acknowledge(&self, group: Group) {
        for command in group.commands {
            match command {
                LogCommand::Append { entries, flushed } => {
                    self.stats.entries_appended.add(entries.len() as u64);
                    if let Some(last) = entries.last() {
                        self.memory.mark_flushed(last.log_id.index);
                    }
                    flushed.io_completed(Ok(()));
                }
                // The receiver may have been dropped.
                LogCommand::Vote { done, .. } | LogCommand::Lineage { done, .. } => {
                    let _ = done.send(());
                }
                LogCommand::Truncate { from, done } => {
                    self.memory.mark_truncated(from);
                    let _ = done.send(());
                }
                LogCommand::Purge { .. } | LogCommand::Erase { .. } | LogCommand::Stop { .. } => {}
            }
        }
    }
}

impl Group {
    fn collect(first: LogCommand, queue: &mut mpsc::Receiver<LogCommand>) -> Group {
        let mut group = Group::default();
        group.add(first);
        while !group.is_full() {
            let Ok(command) = queue.try_recv() else { break };
            group.add(command);
        }
        group
    }

    fn add(&mut self, command: LogCommand) {
        match command {
            LogCommand::Erase { end, done } => self.erase = Some((end, done)),
            LogCommand::Stop { done } => self.stop = Some(done),
            command => {
                self.bytes = self.bytes.saturating_add(command.bytes());
                self.commands.push(command);
            }
        }
    }

    /// Reports the failure to all waiting callers.
    fn fail(self, fault: &Fault) {
        for command in self.commands {
            if let LogCommand::Append { flushed, .. } = command {
                flushed.io_completed(Err(fault.clone().into_io()));
            }
        }
    }

    fn is_full(&self) -> bool {
        // A group stores only its first index, and the entries after a purge may continue at a later one.
        matches!(self.commands.last(), Some(LogCommand::Purge { .. }))
            || self.commands.len() >= GROUP_COMMANDS_MAX
            || self.bytes >= GROUP_BYTES_MAX
            || self.erase.is_some()
            || self.stop.is_some()
    }
}

impl LogCommand {
    fn as_write(&self) -> Option<LogWrite<'_>> {
        match self {
            LogCommand::Append { entries, .. } => Some(LogWrite::Append(entries)),
            LogCommand::Vote { vote, .. } => Some(LogWrite::Vote(*vote)),
            LogCommand::Lineage { lineage_id, .. } => Some(LogWrite::Lineage(*lineage_id)),
            LogCommand::Truncate { from, .. } => Some(LogWrite::TruncateFrom(*from)),
            LogCommand::Purge { up_to } => Some(LogWrite::Purged(*up_to)),
            LogCommand::Erase { .. } | LogCommand::Stop { .. } => None,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            LogCommand::Append { entries, .. } => entries.iter().map(entry_bytes).sum(),
            _ => 0,
        }
    }
}
