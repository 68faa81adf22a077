//! Where a node's tasks and blocking work run.
//!
//! Production uses tokio's tasks, its blocking pool and dedicated threads. Inside [`with_executor`], all of them become
//! tasks of an [`Executor`], so a simulation decides their order. The executor is a task-local because openraft spawns
//! through static functions.
//!
//! Tasks are boxed before tokio gets them, because it compiles about 50 KB of code for each type of task.

mod consensus_runtime;
mod threads;

use std::io;
use std::sync::Arc;

use futures::future::{BoxFuture, pending};
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

pub(crate) use consensus_runtime::ConsensusRuntime;
pub(crate) use threads::{Job, Worker};

/// Replaces tokio's scheduler and the node's threads. Timers still come from tokio.
pub trait Executor: Send + Sync {
    /// Runs a task in the background.
    fn spawn(&self, task: BoxFuture<'static, ()>);

    /// Completes when the next piece of blocking work may run. The work then runs in the calling task.
    fn before_blocking(&self) -> BoxFuture<'static, ()>;

    /// Returns a seed for an election timeout.
    fn random_seed(&self) -> u64;
}

tokio::task_local! {
    static EXECUTOR: Arc<dyn Executor>;
}

/// Runs `future` so that all work which this crate starts from it, directly or indirectly, uses `executor`.
pub fn with_executor<F: Future>(executor: Arc<dyn Executor>, future: F) -> impl Future<Output = F::Output> {
    EXECUTOR.scope(executor, future)
}

fn current() -> Option<Arc<dyn Executor>> {
    EXECUTOR.try_with(Arc::clone).ok()
}

/// Like [`tokio::spawn`].
pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> JoinHandle<F::Output> {
    tokio::spawn(scheduled(Box::pin(task)))
}

/// Runs disk work off the async threads. The work must never wait for a task, because an [`Executor`] runs it inline.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    let task = match current() {
        None => tokio::task::spawn_blocking(work),
        Some(executor) => spawn_blocking_on(&*executor, work),
    };
    task.await.map_err(|_| io::Error::other("a disk task panicked or was cancelled"))
}

fn spawn_blocking_on<T: Send + 'static>(
    executor: &dyn Executor,
    work: Box<dyn FnOnce() -> T + Send>,
) -> JoinHandle<T> {
    let ready = executor.before_blocking();
    spawn(async move {
        ready.await;
        work()
    })
}

/// Like [`JoinSet`]: dropping it aborts its tasks.
#[derive(Default)]
pub(crate) struct TaskSet(JoinSet<()>);

impl TaskSet {
    pub(crate) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.0.spawn(scheduled(Box::pin(task)))
    }

    pub(crate) fn remove_finished(&mut self) {
        while self.0.try_join_next().is_some() {}
    }

    pub(crate) async fn shutdown(&mut self) {
        self.0.shutdown().await;
    }
}

/// Returns the future to give to tokio: `task` itself, or a proxy for it if an [`Executor`] runs it.
fn scheduled<T: Send + 'static>(task: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    match current() {
        None => task,
        Some(executor) => delegate(executor, task),
    }
}

/// Starts `task` on `executor` and returns its output. Dropping the returned future cancels the task.
fn delegate<T: Send + 'static>(
    executor: Arc<dyn Executor>,
    task: BoxFuture<'static, T>,
) -> BoxFuture<'static, T> {
    let (mut sender, output) = oneshot::channel();
    executor.spawn(Box::pin(with_executor(Arc::clone(&executor), async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            output = task => drop(sender.send(output)),
        }
    })));
    Box::pin(async {
        let Ok(output) = output.await else { return pending().await };
        output
    })
}
