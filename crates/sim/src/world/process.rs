//! A group of tasks that are paused and killed together.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_raft::{Executor, with_executor};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::World;

pub(crate) struct Process {
    pub(crate) world: Arc<World>,
    /// 0 for the process that runs the clients and injects the faults.
    pub(crate) node_id: u64,
    killed: CancellationToken,
    is_paused: AtomicBool,
    disk_stalled_until: Mutex<Instant>,
}

impl Process {
    pub(crate) fn new(world: &Arc<World>, node_id: u64) -> Arc<Process> {
        Arc::new(Process {
            world: Arc::clone(world),
            node_id,
            killed: CancellationToken::new(),
            is_paused: AtomicBool::new(false),
            disk_stalled_until: Mutex::new(Instant::now()),
        })
    }

    pub(crate) fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        let executor = ProcessExecutor(Arc::clone(self));
        self.world.scheduler.spawn(Arc::clone(self), Box::pin(with_executor(Arc::new(executor), task)));
    }

    /// Runs `task` in this process. Returns `None` if the process dies first. The task outlives a caller that gives up.
    pub(crate) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, output) = oneshot::channel();
        self.spawn(async move { drop(sender.send(task.await)) });
        output.await.ok().filter(|_| self.is_alive())
    }

    /// No task of the process is polled again, and its destructors can't reach the disk.
    pub(crate) fn kill(&self) {
        self.killed.cancel();
        self.world.scheduler.wake_tasks_of(self);
    }

    pub(crate) fn is_alive(&self) -> bool {
        !self.killed.is_cancelled()
    }

    pub(crate) async fn ended(&self) {
        self.killed.cancelled().await;
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Ordering::Relaxed);
        self.world.scheduler.wake_tasks_of(self);
    }

    pub(super) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    pub(crate) fn stall_disk(&self, duration: Duration) {
        *self.disk_stalled_until.lock() = Instant::now() + duration;
    }
}

struct ProcessExecutor(Arc<Process>);

impl Executor for ProcessExecutor {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.0.world.scheduler.spawn(Arc::clone(&self.0), task);
    }

    fn before_blocking(&self) -> BoxFuture<'static, ()> {
        let random = &self.0.world.random;
        let latency = random.millis(if random.percent(5) { 5..60 } else { 0..4 });
        Box::pin(sleep_until(Instant::now().max(*self.0.disk_stalled_until.lock()) + latency))
    }

    fn random_seed(&self) -> u64 {
        self.0.world.random.seed()
    }
}
