//! Planned restarts and leadership transfers must not fail requests.

use std::time::Duration;

use reqwest::Method;
use tokio::time::sleep;

use super::Cluster;
use super::writers::{WriteResults, Writers};
use crate::vault::expect;

const WRITERS: usize = 4;
const LOAD: Duration = Duration::from_millis(500);

/// Asserts that a client that retries only on 503 and refused connections would see no failure.
pub(super) fn expect_nothing_lost(written: &WriteResults) {
    written.expect_no_failure();
    assert_eq!(written.stats.broken, Vec::<String>::new());
    assert!(written.count() > WRITERS, "too little load: {}", written.count());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_fails_no_requests() {
    let mut cluster = Cluster::start(3).await;
    let writers = Writers::start(&cluster.client(), "load", WRITERS);
    sleep(LOAD).await;
    for id in 1..=3 {
        assert_eq!(cluster.terminate(id).await.code(), Some(0));
        let log = cluster.node(id).log();
        let (_, shutdown) = log.rsplit_once("SIGTERM: stopping").unwrap();
        assert!(!shutdown.contains(r#""target":"openraft"#), "a clean shutdown logged an error: {shutdown}");
        cluster.start_node(id).await;
        cluster.wait_voter(id).await;
    }
    let written = writers.stop().await;
    expect_nothing_lost(&written);
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_fails_no_requests() {
    const HAND_OVERS: usize = 5;
    let cluster = Cluster::start(3).await;
    let writers = Writers::start(&cluster.client(), "load", WRITERS);
    for _ in 0..HAND_OVERS {
        sleep(LOAD).await;
        let leader = cluster.leader().await;
        expect(cluster.admin(leader, Method::POST, "/v1/admin/cluster/step-down"), 200).await;
        cluster.leader_among(&cluster.others(&[leader])).await;
    }
    let written = writers.stop().await;
    expect_nothing_lost(&written);
    assert_eq!(written.stats.unavailable, 0, "in-flight requests must complete or be forwarded");
    cluster.expect_equal_state(&written).await;
}
