//! The state's file, and the thread that it is with while a flush writes it.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, channel};

use tokio::sync::mpsc::WeakSender;

use super::file::{DurableState, StateFile};
use super::live::Unflushed;
use super::writer::StateCommand;
use crate::disk::Pace;
use crate::executor::Job;
use crate::fault::Fault;
use crate::snapshot::VerifiedSnapshot;

/// One flush at a time.
pub(super) struct Flushes {
    file: Place,
    /// Told when a flush has ended.
    waker: WeakSender<StateCommand>,
    pace: Arc<Pace>,
}

enum Place {
    Here(Box<StateFile>),
    Flushing(Job, Receiver<Result<Box<StateFile>, Fault>>),
    /// With a flush that failed, or closed.
    Gone,
}

impl Flushes {
    pub(super) fn new(file: StateFile, waker: WeakSender<StateCommand>) -> Flushes {
        let pace = file.pace();
        Flushes { file: Place::Here(Box::new(file)), waker, pace }
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.file, Place::Flushing(..))
    }

    /// Whether the flush that is under way, and the next one, should hurry.
    pub(super) fn set_awaited(&self, is_awaited: bool) {
        self.pace.set_awaited(is_awaited);
    }

    /// Writes `unflushed` while the caller goes on. No other flush may be running.
    pub(super) fn begin(&mut self, unflushed: Unflushed) -> Result<(), Fault> {
        let mut file = self.take()?;
        let (ended, receiver) = channel();
        let waker = self.waker.clone();
        let work = move || {
            let Unflushed { changes, applied, membership } = unflushed;
            let result = file.flush(&changes, applied, membership);
            // The caller that waits for neither has ended. One that has other commands waiting looks after each of them.
            let _ = ended.send(result.map(|()| file));
            if let Some(waker) = waker.upgrade() {
                let _ = waker.try_send(StateCommand::Flushed);
            }
        };
        let job = Job::spawn("state-flush", work).map_err(|error| Fault::State(error.to_string()))?;
        self.file = Place::Flushing(job, receiver);
        Ok(())
    }

    /// What the file holds, if a flush has ended since this was asked last.
    pub(super) fn ended(&mut self) -> Result<Option<DurableState>, Fault> {
        let Place::Flushing(_, receiver) = &self.file else { return Ok(None) };
        match receiver.try_recv() {
            Ok(result) => self.put_back(result).map(Some),
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Disconnected) => Err(gone()),
        }
    }

    /// As [`Flushes::ended`], once the flush that is under way has.
    pub(super) fn finish(&mut self) -> Result<Option<DurableState>, Fault> {
        let Place::Flushing(job, receiver) = &self.file else { return Ok(None) };
        job.run_unless_started();
        let result = receiver.recv().map_err(|_| gone())?;
        self.put_back(result).map(Some)
    }

    /// Replaces the state by that of a snapshot. No flush may be running.
    pub(super) fn install(&mut self, snapshot: VerifiedSnapshot) -> Result<DurableState, Fault> {
        let mut file = self.take()?;
        let installed = file.install(snapshot);
        self.put_back(installed.map(|()| file))
    }

    pub(super) fn close(mut self) -> Result<(), Fault> {
        self.take()?.close()
    }

    fn take(&mut self) -> Result<Box<StateFile>, Fault> {
        match std::mem::replace(&mut self.file, Place::Gone) {
            Place::Here(file) => Ok(file),
            Place::Flushing(..) | Place::Gone => Err(gone()),
        }
    }

    fn put_back(&mut self, file: Result<Box<StateFile>, Fault>) -> Result<DurableState, Fault> {
        let file = file?;
        let durable = file.durable().clone();
        self.file = Place::Here(file);
        Ok(durable)
    }
}

fn gone() -> Fault {
    Fault::State("the file is no longer open".to_owned())
}
