//! Dedicated threads, written as step functions so that an [`Executor`](super::Executor) can run them as tasks.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::{io, thread};

use parking_lot::Mutex;
use tokio::sync::mpsc::Receiver;

use super::{blocking, current, spawn, spawn_blocking_on};

/// Processes a queue of commands with blocking work.
pub(crate) enum Worker {
    Thread(thread::JoinHandle<()>),
    Task(tokio::task::JoinHandle<()>),
}

impl Worker {
    /// Calls `step` with each command until it breaks. It may take further commands from the queue. Once all senders
    /// are gone it receives `None`, and must break. The result of `guard` is held during each step.
    pub(crate) fn spawn<C: Send + 'static, G: Send + 'static>(
        name: &str,
        mut queue: Receiver<C>,
        guard: impl Fn() -> G + Send + 'static,
        mut step: impl FnMut(Option<C>, &mut Receiver<C>) -> ControlFlow<()> + Send + 'static,
    ) -> io::Result<Worker> {
        let Some(executor) = current() else {
            let run = move || loop {
                let command = queue.blocking_recv();
                let _guard = guard();
                if step(command, &mut queue).is_break() {
                    return;
                }
            };
            return thread::Builder::new().name(name.to_owned()).spawn(run).map(Worker::Thread);
        };
        Ok(Worker::Task(spawn(async move {
            loop {
                let command = queue.recv().await;
                let _guard = guard();
                executor.before_blocking().await;
                if step(command, &mut queue).is_break() {
                    return;
                }
            }
        })))
    }

    /// Waits for the worker to end. Returns `false` if it panicked.
    pub(crate) async fn join(self) -> bool {
        match self {
            Worker::Thread(thread) => matches!(blocking(move || thread.join()).await, Ok(Ok(()))),
            Worker::Task(task) => task.await.is_ok(),
        }
    }
}

type Work = Box<dyn FnOnce() + Send>;

/// One piece of blocking work in the background.
#[derive(Clone)]
pub(crate) struct Job(Arc<Mutex<Option<Work>>>);

impl Job {
    pub(crate) fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<Job> {
        let job = Job(Arc::new(Mutex::new(Some(Box::new(work)))));
        let background = job.clone();
        let run = move || background.run_unless_started();
        match current() {
            None => drop(thread::Builder::new().name(name.to_owned()).spawn(run)?),
            Some(executor) => drop(spawn_blocking_on(&*executor, Box::new(run))),
        }
        Ok(job)
    }

    /// Call this before blocking on the job's result: an executor may have no other thread to run it on.
    pub(crate) fn run_unless_started(&self) {
        let work = self.0.lock().take();
        if let Some(work) = work {
            work();
        }
    }
}
