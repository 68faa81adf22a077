//! Proposals in groups. The node runs on one thread and a paused clock, so only its own timers take time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use hyperion_vault_core::state::Outcome;
use hyperion_vault_raft::{Executor, Node, with_executor};
use tokio::time::{Instant, sleep};

use crate::fixture::*;
use crate::recording_disk::RecordingDisk;

/// Each piece of blocking work, such as a log sync, takes this long.
struct DiskTime(Duration);

impl Executor for DiskTime {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }

    fn before_blocking(&self) -> BoxFuture<'static, ()> {
        Box::pin(sleep(self.0))
    }

    fn random_seed(&self) -> u64 {
        1
    }
}

async fn start_with_disk_time(millis: u64) -> Node {
    let executor = Arc::new(DiskTime(Duration::from_millis(millis)));
    let node = with_executor(executor, RecordingDisk::new().start(config())).await;
    // Lets the node write its own first entries.
    sleep(Duration::from_secs(1)).await;
    node
}

/// Returns how long a proposal takes that is made after `delay_ms`.
async fn time_proposal(node: &Node, number: u64, delay_ms: u64) -> Duration {
    sleep(Duration::from_millis(delay_ms)).await;
    let start = Instant::now();
    node.propose(create(number, 32)).await.unwrap();
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn lone_proposal_waits_only_for_its_own_sync() {
    let node = start_with_disk_time(1).await;
    for round in 0..3 {
        for number in 0..5 {
            assert_eq!(time_proposal(&node, round * 1_000 + number, 0).await, Duration::from_millis(1));
        }
        // Neither does one that follows a burst.
        join_all((100..200).map(|number| time_proposal(&node, round * 1_000 + number, 0))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn proposal_does_not_wait_for_a_slow_group() {
    let node = start_with_disk_time(100).await;
    let before = node.status().last_log_index.unwrap();
    let appended_meanwhile = async {
        sleep(Duration::from_millis(5)).await;
        node.status().last_log_index.unwrap() - before
    };
    let (_, _, appended) =
        tokio::join!(time_proposal(&node, 1, 0), time_proposal(&node, 2, 1), appended_meanwhile);
    assert_eq!(appended, 2);
}

#[tokio::test(start_paused = true)]
async fn each_proposal_of_a_group_has_its_own_index_and_outcome() {
    let node = start_with_disk_time(1).await;
    let syncs_before = node.stats().log_syncs.get();
    // Ten proposals compete for each of ten names.
    let results = join_all((0..100).map(|number| node.propose(create(number % 10, 32)))).await;
    let applied = Vec::from_iter(results.into_iter().map(Result::unwrap));
    let winners = (0..).zip(&applied).filter(|(_, it)| matches!(it.outcome, Outcome::Applied(_)));
    assert_eq!(Vec::from_iter(winners.map(|(number, _)| number)), Vec::from_iter(0..10));
    assert_eq!(BTreeSet::from_iter(applied.iter().map(|it| it.log_index)).len(), 100);
    let syncs = node.stats().log_syncs.get() - syncs_before;
    assert!(syncs <= 4, "{syncs} syncs");
}
