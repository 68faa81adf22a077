//! Tests for shares, waiting and release.

#![allow(clippy::unwrap_used)]

use futures::FutureExt;
use futures::future::join_all;
use proptest::collection::vec;
use proptest::prelude::*;
use tokio::time::{Instant, sleep};

use super::pool::OWNER_WAITERS_MAX;
use super::*;

const MIB: usize = 1 << 20;

/// Has 128 MiB for large requests.
fn budget() -> Arc<MemoryBudget> {
    Arc::new(MemoryBudget::new(LIMIT_BYTES_DEFAULT))
}

async fn take(budget: &Arc<MemoryBudget>, owner: u8, bytes: usize) -> Option<Arc<RequestMemory>> {
    let account = budget.account(MemoryOwner::Token([owner; 32]));
    account.reserve(bytes, WAIT_MAX).await.is_ok().then_some(account)
}

fn fill(budget: &Arc<MemoryBudget>, owner: u8) -> Vec<Arc<RequestMemory>> {
    std::iter::from_fn(|| {
        let account = budget.account(MemoryOwner::Token([owner; 32]));
        account.large.try_take(MIB).then_some(account)
    })
    .collect()
}

#[tokio::test(start_paused = true)]
async fn each_owner_gets_half_of_what_is_left() {
    let budget = budget();
    let held = [1, 2, 3].map(|owner| fill(&budget, owner));
    assert_eq!(held.each_ref().map(Vec::len), [64, 32, 16]);
    assert!(take(&budget, 1, SMALL_BYTES_MAX).now_or_never().flatten().is_some());
}

#[tokio::test(start_paused = true)]
async fn excess_requests_wait_and_are_then_refused() {
    let (budget, started) = (budget(), Instant::now());
    let mut held = fill(&budget, 1);
    let release = async { drop(held.pop()) };
    let (first, second, ()) = futures::join!(take(&budget, 1, MIB), take(&budget, 1, MIB), release);
    assert!(first.is_some() && second.is_none());
    assert_eq!((started.elapsed(), budget.stats().refusals), (WAIT_MAX, 1));
}

#[tokio::test(start_paused = true)]
async fn the_queue_is_bounded_and_cancelled_waits_leak_nothing() {
    let budget = budget();
    let held = fill(&budget, 1);
    let mut waits: Vec<_> = (0..=OWNER_WAITERS_MAX).map(|_| Box::pin(take(&budget, 1, MIB))).collect();
    assert_eq!(waits.iter_mut().filter_map(FutureExt::now_or_never).count(), 1);
    drop(held);
    assert_eq!(budget.stats().waiting, OWNER_WAITERS_MAX - 64);
    drop(waits);
    assert_eq!((budget.stats().reserved_bytes, budget.stats().waiting), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_response_without_a_reservation_needs_room() {
    let budget = budget();
    let _held = fill(&budget, 1);
    assert_eq!(take(&budget, 1, 0).await.unwrap().admit_response(MIB), Err(exhausted()));
    assert_eq!(take(&budget, 2, 0).await.unwrap().admit_response(MIB), Ok(()));
}

#[tokio::test]
async fn a_large_request_lets_others_run_once_it_has_reserved() {
    let budget = budget();
    let mut large = Box::pin(take(&budget, 1, MIB));
    assert!((&mut large).now_or_never().is_none());
    assert_eq!(budget.stats().reserved_bytes, MIB);
    assert!(large.await.is_some());
}

/// Regression test: such a response blocked every other client's large requests.
#[tokio::test(start_paused = true)]
async fn an_unread_response_larger_than_the_pool_blocks_only_its_owner() {
    let budget = budget();
    let unread = take(&budget, 1, 0).await.unwrap();
    unread.keep_response(200 * MIB);
    assert!(take(&budget, 1, MIB).await.is_none());
    assert!(take(&budget, 2, 200 * MIB).await.is_none());
    assert!(take(&budget, 2, 4 * MIB).await.is_some());
}

/// Regression test: stalled uploads delayed the logins of every client at their address.
#[tokio::test(start_paused = true)]
async fn a_tiny_request_passes_the_queue() {
    let budget = budget();
    let _stalled: Vec<_> = std::iter::from_fn(|| take(&budget, 1, 64_000).now_or_never()).collect();
    let mut queued = Box::pin(take(&budget, 1, 64_000));
    assert!((&mut queued).now_or_never().is_none());
    assert!(take(&budget, 1, 200).now_or_never().flatten().is_some());
}

proptest! {
    #[test]
    fn growing_requests_finish_and_exceed_the_pool_by_at_most_one(
        requests in vec((0u8..4, vec(1usize..70, 1..4)), 1..40),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let largest: usize = requests.iter().map(|(_, steps)| steps.iter().sum()).max().unwrap();
        let budget = &budget();
        runtime.unwrap().block_on(join_all(requests.iter().map(|(owner, steps)| async move {
            let account = take(budget, *owner, 0).await.unwrap();
            for step in steps {
                account.reserve(step * MIB, WAIT_MAX).await.unwrap();
                assert!(budget.stats().reserved_bytes <= (128 + largest) * MIB);
                sleep(Duration::from_millis(1)).await;
            }
        })));
        prop_assert_eq!(budget.stats().reserved_bytes, 0);
    }
}
