//! The state writer thread.
//!
//! Entries are applied in memory, small batches directly by the caller. Flushes run on another thread, so entries
//! don't wait for syncs.
//!
//! A dedicated thread suits this sequential work better than tokio's blocking pool, where unrelated tasks could delay
//! it. On two cores, a round trip takes 14 µs, compared with 22 µs through the pool.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::{mpsc, oneshot, watch};

use super::applier::{Applier, FlushPolicy};
use super::file::{DurableState, Rewrite, StateFile};
use super::flushes::{Flusher, RewriteDone};
use super::health::StateHealth;
use super::live::LiveState;
use super::view::StateView;
use crate::executor::Worker;
use crate::fault::{Fault, FaultLatch};
use crate::snapshot::VerifiedSnapshot;
use crate::stats::StorageStats;
use crate::types::{Entry, Response, entry_bytes};

/// Queue capacity. The queue normally holds one batch and a few checkpoints.
const QUEUE_CAPACITY: usize = 64;

/// Batches within these limits are applied inline, which is faster than a round trip to the thread.
const INLINE_ENTRIES_MAX: usize = 8;
const INLINE_BYTES_MAX: usize = 64 * 1024;

pub(super) enum StateCommand {
    Apply {
        entries: Vec<Entry>,
        done: oneshot::Sender<Vec<Response>>,
    },
    /// Makes all applied entries durable.
    Checkpoint {
        done: oneshot::Sender<DurableState>,
    },
    Rewrite {
        rewrite: Rewrite,
        done: RewriteDone,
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

/// `None` after shutdown or a fault.
#[expect(
    clippy::disallowed_types,
    reason = "poisoning keeps a half-applied entry from being used after a panic"
)]
type SharedApplier = Arc<std::sync::Mutex<Option<Applier>>>;

/// A cloneable handle to the state. Reads never wait for the writer thread.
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
    pub(crate) fn view(&self) -> Arc<StateView> {
        self.view.load_full()
    }

    /// Index of the last entry that is durable in the state file.
    pub(crate) fn durable_index(&self) -> Option<u64> {
        *self.durable.borrow()
    }

    /// Subscribes to the applied index.
    pub(crate) fn applied(&self) -> watch::Receiver<Option<u64>> {
        self.applied.clone()
    }

    pub(crate) async fn apply(&self, entries: Vec<Entry>) -> Result<Vec<Response>, Fault> {
        if let Some(result) = self.apply_inline(&entries) {
            return result.map_err(|fault| self.latch.raise(fault));
        }
        self.request(|done| StateCommand::Apply { entries, done }).await
    }

    /// Returns `None` if the batch is too large or applying it would block.
    fn apply_inline(&self, entries: &[Entry]) -> Option<Result<Vec<Response>, Fault>> {
        let is_short = entries.len() <= INLINE_ENTRIES_MAX
            && entries.iter().map(entry_bytes).sum::<usize>() <= INLINE_BYTES_MAX;
        let mut shared = self.applier.try_lock().ok().filter(|_| is_short)?;
        let result = shared.as_mut().filter(|applier| !applier.is_full())?.apply(entries);
        if result.is_err() {
            *shared = None;
        }
        Some(result)
    }

    /// Makes all applied entries durable. The returned state may also include later entries.
    pub(crate) async fn checkpoint(&self) -> Result<DurableState, Fault> {
        self.request(|done| StateCommand::Checkpoint { done }).await
    }

    /// Moves the state to a new file. Reads and writes continue meanwhile.
    pub(crate) async fn rewrite(&self, rewrite: Rewrite) -> Result<Result<(), String>, Fault> {
        self.request(|done| StateCommand::Rewrite { rewrite, done }).await
    }

    pub(crate) fn is_degraded(&self) -> bool {
        self.health.is_degraded()
    }

    pub(crate) async fn install(&self, snapshot: VerifiedSnapshot) -> Result<(), Fault> {
        self.request(|done| StateCommand::Install { snapshot: Box::new(snapshot), done }).await
    }

    async fn request<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> StateCommand) -> Result<T, Fault> {
        let (done, waiting) = oneshot::channel();
        self.commands.send(command(done)).await.map_err(|_| stopped())?;
        waiting.await.map_err(|_| stopped())
    }
}

impl crate::log_store::PurgeGate for StateHandle {
    async fn can_purge(&self, index: u64) -> Result<bool, Fault> {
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
    Fault::State("the writer thread has stopped".to_owned())
}

/// Handle to the writer thread, which exits when stopped, on a fault, or when all senders are dropped.
pub(crate) struct StateWriter {
    handle: StateHandle,
    worker: Worker,
}

impl StateWriter {
    /// # Errors
    /// Fails if the thread can't be spawned or the file can't be read.
    pub(crate) fn start(
        file: StateFile,
        policy: FlushPolicy,
        stats: Arc<StorageStats>,
        latch: Arc<FaultLatch>,
    ) -> io::Result<(StateHandle, StateWriter)> {
        let (commands, waiting) = mpsc::channel(QUEUE_CAPACITY);
        let durable = file.durable().clone();
        let index = durable.applied.map(|id| id.index);
        let live = LiveState::new(durable, stats).map_err(Fault::into_io)?;
        let (durable, durable_receiver) = watch::channel(index);
        let (applied, applied_receiver) = watch::channel(index);
        let health = file.health();
        let flushes = Flusher::new(file, commands.downgrade());
        let view = live.view();
        let applier =
            SharedApplier::new(Some(Applier::new(live, flushes, (durable, applied), policy)).into());
        let work = WriteLoop { applier: Arc::clone(&applier), latch: Arc::clone(&latch) };
        let handle = StateHandle {
            commands,
            applier,
            latch,
            health,
            view,
            durable: durable_receiver,
            applied: applied_receiver,
        };
        let worker = Worker::spawn("state", waiting, || (), move |command, _| work.step(command))?;
        Ok((handle.clone(), StateWriter { handle, worker }))
    }

    /// Makes everything applied durable and closes the file.
    ///
    /// # Errors
    /// Fails if the thread has already stopped, or if flushing or closing fails.
    pub(crate) async fn stop(self) -> Result<(), Fault> {
        let result = self.handle.request(|done| StateCommand::Stop { done }).await?;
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
        // A panic during an inline apply may have left the state inconsistent.
        let Ok(mut shared) = self.applier.lock() else { return ControlFlow::Break(()) };
        let Some(applier) = shared.as_mut() else { return ControlFlow::Break(()) };
        let result = match command {
            StateCommand::Stop { done } => {
                // The receiver may have been dropped.
                let _ = done.send(shared.take().map_or(Ok(()), Applier::stop));
                return ControlFlow::Break(());
            }
            command => perform(applier, command),
        };
        if let Err(fault) = result {
            // The dropped sender signals the failure to the caller.
            *shared = None;
            let _latched = self.latch.raise(fault);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

fn perform(applier: &mut Applier, command: StateCommand) -> Result<(), Fault> {
    match command {
        StateCommand::Apply { entries, done } => {
            applier.make_room()?;
            let _ = done.send(applier.apply(&entries)?);
        }
        StateCommand::Checkpoint { done } => applier.checkpoint(done)?,
        StateCommand::Rewrite { rewrite, done } => applier.rewrite(rewrite, done)?,
        StateCommand::Flushed => applier.flush_when_due()?,
        StateCommand::Install { snapshot, done } => {
            applier.install(*snapshot)?;
            let _ = done.send(());
        }
        StateCommand::Stop { .. } => {}
    }
    Ok(())
}
