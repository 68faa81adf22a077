//! Runs many requests concurrently, so that their KMS round trips overlap.

use std::collections::{BTreeMap, VecDeque};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hyperion_vault_api::client::ClientError;
use hyperion_vault_api::error::ErrorCode;

/// Half of the KMS calls that a node makes at once.
const CONCURRENT_REQUESTS_MAX: usize = 32;

/// The first request that failed.
pub(crate) struct BulkError<'a, I> {
    pub(crate) item: &'a I,
    pub(crate) error: ClientError,
    /// The number of requests that succeeded, including later ones that were already running.
    pub(crate) succeeded: usize,
}

/// Makes one request per item and returns the results in order. After a failure, waits for the running requests
/// and starts no more.
///
/// If the KMS fails one request while others succeed, it is throttling. That request is repeated, with half the
/// concurrency.
pub(crate) async fn run<'a, I, T, F>(
    items: &'a [I],
    request: impl Fn(&'a I) -> F,
) -> Result<Vec<T>, BulkError<'a, I>>
where
    F: Future<Output = Result<T, ClientError>>,
{
    let mut waiting = items.iter().enumerate().collect::<VecDeque<_>>();
    let mut running = FuturesUnordered::new();
    let mut results = BTreeMap::new();
    let mut failures = BTreeMap::new();
    let mut concurrency = CONCURRENT_REQUESTS_MAX;
    loop {
        while running.len() < concurrency
            && failures.is_empty()
            && let Some((index, item)) = waiting.pop_front()
        {
            let response = request(item);
            let succeeded_before = results.len();
            running.push(async move { (index, item, succeeded_before, response.await) });
        }
        match running.next().await {
            Some((index, _, _, Ok(result))) => drop(results.insert(index, result)),
            Some((index, item, succeeded_before, Err(error)))
                if is_kms_failure(&error) && results.len() > succeeded_before =>
            {
                concurrency = concurrency.div_ceil(2);
                waiting.push_front((index, item));
            }
            Some((index, item, _, Err(error))) => drop(failures.insert(index, (item, error))),
            None => break,
        }
    }
    match failures.pop_first() {
        Some((_, (item, error))) => Err(BulkError { item, error, succeeded: results.len() }),
        None => Ok(results.into_values().collect()),
    }
}

/// Makes one write after another. Secrets can refer to each other, so a write that would stop an environment from starting
/// is repeated after the others, for as long as one of them succeeds.
pub(crate) async fn run_in_any_order<'a, I: 'a>(
    items: impl IntoIterator<Item = &'a I>,
    request: impl AsyncFn(&'a I) -> Result<(), ClientError>,
) -> Result<(), (&'a I, ClientError)> {
    let mut waiting = VecDeque::from_iter(items);
    let mut refused_in_a_row = 0;
    while let Some(item) = waiting.pop_front() {
        match request(item).await {
            Ok(()) => refused_in_a_row = 0,
            Err(error) if error.has_code(ErrorCode::ForceRequired) && refused_in_a_row < waiting.len() => {
                refused_in_a_row += 1;
                waiting.push_back(item);
            }
            Err(error) => return Err((item, error)),
        }
    }
    Ok(())
}

/// After such a failure, nothing was changed.
pub(crate) fn is_kms_failure(error: &ClientError) -> bool {
    error.has_code(ErrorCode::KmsUnavailable)
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    use super::*;

    const LATENCY: Duration = Duration::from_millis(20);

    fn numbers(count: usize) -> Vec<usize> {
        (0..count).collect()
    }

    fn kms_failure() -> ClientError {
        let code = Some(ErrorCode::KmsUnavailable);
        ClientError::Refused { status: 503, message: String::new(), request_id: None, code }
    }

    #[tokio::test(start_paused = true)]
    async fn overlaps_requests_and_keeps_their_order() {
        let started = Instant::now();
        let items = numbers(200);
        let results = run(&items, async |&index| {
            sleep(LATENCY).await;
            Ok(index)
        });
        assert_eq!(results.await.ok(), Some((0..200).collect()));
        assert_eq!(started.elapsed(), LATENCY * 7);
    }

    #[tokio::test(start_paused = true)]
    async fn repeats_throttled_requests() {
        let (running, applied) = (Cell::new(0), RefCell::new(Vec::new()));
        let items = numbers(100);
        let results = run(&items, async |&index| {
            let is_throttled = running.replace(running.get() + 1) >= 3;
            sleep(if is_throttled { LATENCY * 10 } else { LATENCY }).await;
            running.set(running.get() - 1);
            if is_throttled && running.get() > 20 {
                return Err(kms_failure());
            }
            applied.borrow_mut().push(index);
            Ok(())
        });
        assert!(results.await.is_ok());
        applied.borrow_mut().sort_unstable();
        assert_eq!(applied.into_inner(), (0..100).collect::<Vec<_>>());
    }

    #[tokio::test(start_paused = true)]
    async fn outage_fails_without_repeating() {
        let calls = Cell::new(0);
        let items = numbers(100);
        let results = run(&items, async |_| {
            calls.set(calls.get() + 1);
            Err::<(), _>(kms_failure())
        });
        assert_eq!(results.await.err().map(|error| (*error.item, error.succeeded)), Some((0, 0)));
        assert!(calls.get() <= CONCURRENT_REQUESTS_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn counts_requests_that_finish_after_a_failure() {
        let items = numbers(100);
        let results = run(&items, async |&index| {
            if index == 5 {
                return Err(ClientError::refused(412, "changed".to_owned()));
            }
            sleep(LATENCY).await;
            Ok(())
        });
        let failure = results.await.err().map(|error| (*error.item, error.succeeded));
        assert_eq!(failure, Some((5, CONCURRENT_REQUESTS_MAX - 1)));
    }
}
