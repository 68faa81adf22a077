//! The thread that changes the state.
//!
//! Entries are applied in memory, a few of them by whoever asks. A flush writes what they changed to the file on a thread of
//! its own, so that no entry waits for a sync whose length grows with the data.
//!
//! A thread of its own rather than tokio's blocking pool: the work comes one piece after the other and always to
//! the same state, and no pool that is busy with something else can hold it up. Measured on two cores, the way there
//! and back takes 14 µs, through the blocking pool 22 µs.

use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use tokio::sync::{mpsc, oneshot, watch};

use super::applier::{Applier, FlushPolicy};
use super::file::{DurableState, StateFile};
use super::flushes::Flushes;
use super::health::StateHealth;
use super::live::LiveState;
use super::view::StateView;
use crate::executor::Worker;
use crate::fault::{Fault, FaultLatch};
use crate::snapshot::VerifiedSnapshot;
use crate::stats::StorageStats;
use crate::types::{Entry, Response, entry_bytes};

/// Commands that may wait for the thread: the one batch of consensus, and a few checkpoints.
const WAITING_COMMANDS_MAX: usize = 64;

/// So many entries, and bytes of them, are applied where they are asked for: that takes less than the way to another thread
/// and back.
const ENTRIES_IN_PLACE_MAX: usize = 8;
const BYTES_IN_PLACE_MAX: usize = 64 * 1024;

pub(super) enum StateCommand {
    Apply {
        entries: Vec<Entry>,
        done: oneshot::Sender<Vec<Response>>,
    },
    /// Makes durable what isn't.
    Checkpoint {
        done: oneshot::Sender<DurableState>,
    },
    /// A flush may have ended.
    Flushed,
    Install {
        snapshot: Box<VerifiedSnapshot>,
        done: oneshot::Sender<()>,
    },
    Stop {
        done: oneshot::Sender<Result<(), Fault>>,
    },
}

/// Gone after a stop and after a fault.
type SharedApplier = Arc<Mutex<Option<Applier>>>;

/// A handle on the state: reads at once, changes through the thread.
#[derive(Clone)]
pub(crate) struct StateHandle {
    commands: mpsc::Sender<StateCommand>,
    applier: SharedApplier,
    latch: Arc<FaultLatch>,
    pub(super) health: Arc<StateHealth>,
    view: Arc<ArcSwap<StateView>>,
    durable: watch::Receiver<Option<u64>>,
    applied: watch::Receiver<Option<u64>>,
}

impl StateHandle {
    /// The state as it is now.
    pub(crate) fn view(&self) -> Arc<StateView> {
        self.view.load_full()
    }

    /// Index of the last entry whose effect a crash can't undo.
    pub(crate) fn durable_index(&self) -> Option<u64> {
        *self.durable.borrow()
    }

    /// Follows the index of the last entry whose effect views show.
    pub(crate) fn applied(&self) -> watch::Receiver<Option<u64>> {
        self.applied.clone()
    }

    pub(crate) async fn apply(&self, entries: Vec<Entry>) -> Result<Vec<Response>, Fault> {
        if let Some(result) = self.apply_in_place(&entries) {
            return result.map_err(|fault| self.latch.raise(fault));
        }
        self.ask(|done| StateCommand::Apply { entries, done }).await
    }

    /// `None` where that would hold up whoever asks, or where the thread is at work itself.
    fn apply_in_place(&self, entries: &[Entry]) -> Option<Result<Vec<Response>, Fault>> {
        let is_short = entries.len() <= ENTRIES_IN_PLACE_MAX
            && entries.iter().map(entry_bytes).sum::<usize>() <= BYTES_IN_PLACE_MAX;
        let mut shared = self.applier.try_lock().ok().filter(|_| is_short)?;
        let result = shared.as_mut().filter(|applier| !applier.is_full())?.apply(entries);
        if result.is_err() {
            *shared = None;
        }
        Some(result)
    }

    /// Makes everything applied by now durable, and answers with the state of that moment or a later one.
    pub(crate) async fn checkpoint(&self) -> Result<DurableState, Fault> {
        self.ask(|done| StateCommand::Checkpoint { done }).await
    }

    pub(crate) async fn install(&self, snapshot: VerifiedSnapshot) -> Result<(), Fault> {
        self.ask(|done| StateCommand::Install { snapshot: Box::new(snapshot), done }).await
    }

    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> StateCommand) -> Result<T, Fault> {
        let (done, waiting) = oneshot::channel();
        self.commands.send(command(done)).await.map_err(|_| stopped())?;
        waiting.await.map_err(|_| stopped())
    }
}

impl crate::log_store::PurgeGate for StateHandle {
    async fn admits(&self, index: u64) -> Result<bool, Fault> {
        if self.durable_index() < Some(index) {
            self.checkpoint().await?;
        }
        Ok(self.durable_index() >= Some(index))
    }

    fn applied(&self) -> Option<u64> {
        *self.applied.borrow()
    }
}

fn stopped() -> Fault {
    Fault::State("the writing thread has stopped".to_owned())
}

/// The running thread; it ends when it is stopped, at a fault, or when all senders are gone.
pub(crate) struct StateWriter {
    handle: StateHandle,
    worker: Worker,
}

impl StateWriter {
    /// # Errors
    /// When the operating system gives no thread, or the file can't be read.
    pub(crate) fn start(
        file: StateFile,
        policy: FlushPolicy,
        stats: Arc<StorageStats>,
        latch: Arc<FaultLatch>,
    ) -> io::Result<(StateHandle, StateWriter)> {
        let (commands, waiting) = mpsc::channel(WAITING_COMMANDS_MAX);
        let durable = file.durable().clone();
        let index = durable.applied.map(|id| id.index);
        let live = LiveState::new(durable, stats).map_err(Fault::into_io)?;
        let ((durable, durable_seen), (applied, applied_seen)) =
            (watch::channel(index), watch::channel(index));
        let health = file.health();
        let flushes = Flushes::new(file, commands.downgrade());
        let view = live.view();
        let applier = Arc::new(Mutex::new(Some(Applier::new(live, flushes, (durable, applied), policy))));
        let work = WriteLoop { applier: Arc::clone(&applier), latch: Arc::clone(&latch) };
        let handle = StateHandle {
            commands,
            applier,
            latch,
            health,
            view,
            durable: durable_seen,
            applied: applied_seen,
        };
        let worker = Worker::spawn("state", waiting, move |command, _| work.step(command))?;
        Ok((handle.clone(), StateWriter { handle, worker }))
    }

    /// Makes everything applied durable and closes the file.
    ///
    /// # Errors
    /// The fault that ended the thread, or that stopping met.
    pub(crate) async fn stop(self) -> Result<(), Fault> {
        let result = self.handle.ask(|done| StateCommand::Stop { done }).await?;
        if self.worker.join().await { result } else { Err(stopped()) }
    }
}

struct WriteLoop {
    applier: SharedApplier,
    latch: Arc<FaultLatch>,
}

impl WriteLoop {
    fn step(&self, command: Option<StateCommand>) -> ControlFlow<()> {
        let Some(command) = command else { return ControlFlow::Break(()) };
        // Whoever panicked while applying has left nobody knows what.
        let Ok(mut shared) = self.applier.lock() else { return ControlFlow::Break(()) };
        let Some(applier) = shared.as_mut() else { return ControlFlow::Break(()) };
        let result = match command {
            StateCommand::Stop { done } => {
                // A waiter that went away needs no answer.
                let _ = done.send(shared.take().map_or(Ok(()), Applier::stop));
                return ControlFlow::Break(());
            }
            command => perform(applier, command),
        };
        if let Err(fault) = result {
            // The caller learns it from the dropped sender.
            *shared = None;
            let _latched = self.latch.raise(fault);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

/// Does what is asked and answers.
fn perform(applier: &mut Applier, command: StateCommand) -> Result<(), Fault> {
    match command {
        StateCommand::Apply { entries, done } => {
            applier.make_room()?;
            let _ = done.send(applier.apply(&entries)?);
        }
        StateCommand::Checkpoint { done } => applier.checkpoint(done)?,
        StateCommand::Flushed => applier.flush_when_due()?,
        StateCommand::Install { snapshot, done } => {
            applier.install(*snapshot)?;
            let _ = done.send(());
        }
        StateCommand::Stop { .. } => {}
    }
    Ok(())
}
