//! Limits the CPU-intensive jobs of engines, so that other requests keep a core.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::error::AppError;
use crate::ports::BlockingExecutor;

const WAITING_JOBS_MAX: usize = 1_024;

pub(super) struct BlockingJobs {
    executor: Arc<dyn BlockingExecutor>,
    /// One permit for each job that is running or waiting.
    admitted: Semaphore,
    running: Arc<Semaphore>,
}

impl BlockingJobs {
    pub(super) fn new(executor: Arc<dyn BlockingExecutor>, running_max: usize) -> BlockingJobs {
        let running_max = running_max.max(1);
        let admitted = Semaphore::new(running_max + WAITING_JOBS_MAX);
        BlockingJobs { executor, admitted, running: Arc::new(Semaphore::new(running_max)) }
    }

    /// Runs jobs in order of arrival, and fails at once if too many are waiting.
    pub(super) async fn run(&self, job: Box<dyn FnOnce() + Send>) -> Result<(), AppError> {
        let _admission = self.admitted.try_acquire().map_err(|error| {
            AppError::unavailable(
                "too many CPU-intensive operations are waiting; retry or use another node",
                error,
            )
        })?;
        let slot = Arc::clone(&self.running).acquire_owned().await.map_err(AppError::internal)?;
        // The job holds its slot, because it keeps running if this future is dropped.
        let job = move || {
            job();
            drop(slot);
        };
        self.executor.run(Box::new(job)).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;
    use futures::future::BoxFuture;

    use super::*;

    /// Counts the jobs that it receives, and never finishes one.
    #[derive(Default)]
    struct Stalled(AtomicUsize);

    impl BlockingExecutor for Stalled {
        fn run(&self, job: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, ()> {
            Box::pin(async move {
                // Like a real executor, it keeps the job for as long as the call lasts.
                let _job = job;
                self.0.fetch_add(1, Ordering::Relaxed);
                std::future::pending().await
            })
        }
    }

    #[test]
    fn limits_running_and_waiting_jobs() {
        let executor = Arc::new(Stalled::default());
        let jobs = BlockingJobs::new(Arc::clone(&executor) as Arc<_>, 2);
        let mut admitted: Vec<_> =
            (0..2 + WAITING_JOBS_MAX).map(|_| jobs.run(Box::new(|| ())).boxed()).collect();
        assert!(admitted.iter_mut().all(|job| job.now_or_never().is_none()));
        assert_eq!(executor.0.load(Ordering::Relaxed), 2);
        assert!(matches!(jobs.run(Box::new(|| ())).now_or_never(), Some(Err(AppError::Unavailable { .. }))));
    }
}
