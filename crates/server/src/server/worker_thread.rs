//! Runs the background workers on a thread of their own.
//!
//! A round may compute for tens of milliseconds without yielding. On a request thread it would delay every request,
//! because the idle threads of a runtime don't take over the polling of sockets. The workers still use that runtime's
//! timers and sockets, and spawn their connections there.

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, LocalSet, spawn_blocking};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Dropping it aborts the tasks.
pub(super) struct WorkerThread {
    thread: JoinHandle<()>,
    _abort: DropGuard,
}

impl WorkerThread {
    pub(super) fn start(tasks: Vec<BoxFuture<'static, ()>>) -> WorkerThread {
        let aborted = CancellationToken::new();
        let abort = aborted.clone().drop_guard();
        let thread = spawn_blocking(move || {
            let local = LocalSet::new();
            for task in tasks {
                local.spawn_local(task);
            }
            Handle::current().block_on(aborted.run_until_cancelled(local));
        });
        WorkerThread { thread, _abort: abort }
    }

    /// Waits until all tasks have ended.
    pub(super) async fn ended(self) {
        // A panic has been reported already.
        let _ = self.thread.await;
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use futures::FutureExt;
    use tokio::sync::oneshot;
    use tokio::time::{sleep, timeout};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    /// The test's runtime has one thread, which the worker would otherwise occupy.
    #[tokio::test]
    async fn busy_worker_leaves_the_runtime_free() {
        let (started, has_started) = oneshot::channel();
        let (release, released) = mpsc::channel();
        let (finished, has_finished) = oneshot::channel();
        let worker = async move {
            sleep(Duration::from_millis(1)).await;
            started.send(()).unwrap();
            finished.send(released.recv_timeout(LIMIT)).unwrap();
        };
        let thread = WorkerThread::start(vec![worker.boxed()]);
        has_started.await.unwrap();
        release.send(()).unwrap();
        assert_eq!(has_finished.await, Ok(Ok(())));
        timeout(LIMIT, thread.ended()).await.unwrap();
    }

    #[tokio::test]
    async fn dropping_it_aborts_the_workers() {
        let (alive, dropped) = oneshot::channel::<()>();
        let worker = async move {
            let _alive = alive;
            std::future::pending().await
        };
        drop(WorkerThread::start(vec![worker.boxed()]));
        assert!(timeout(LIMIT, dropped).await.unwrap().is_err());
    }
}
