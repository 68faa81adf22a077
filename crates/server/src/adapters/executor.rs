//! Runs CPU-intensive jobs on tokio's blocking threads.

use futures::future::BoxFuture;
use hyperion_vault_app::ports::BlockingExecutor;

pub struct TokioExecutor;

impl TokioExecutor {
    /// Returns how many jobs can run at once while one core stays free for requests.
    #[must_use]
    pub fn jobs_max() -> usize {
        std::thread::available_parallelism().map_or(1, |cores| (cores.get() - 1).max(1))
    }
}

impl BlockingExecutor for TokioExecutor {
    fn run(&self, job: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Err(error) = tokio::task::spawn_blocking(job).await {
                tracing::error!(panicked = error.is_panic(), "a CPU-intensive job did not finish");
            }
        })
    }
}
