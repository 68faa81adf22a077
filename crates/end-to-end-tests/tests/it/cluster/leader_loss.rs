//! The cluster stays available when a node crashes under load.

use std::time::Duration;

use futures::future::select_all;
use tokio::time::{Instant, sleep};

use super::writers::{WriteResults, Writers, create_one};
use super::{Cluster, RESPONSE_TIME_MAX};
use crate::test_env;

const WRITERS: usize = 4;
/// How long the writers run before and after the fault.
const LOAD: Duration = Duration::from_millis(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_crash_loses_no_writes() {
    let mut cluster = Cluster::start(3).await;
    let writers = Writers::start(&cluster.client(), "load", WRITERS);
    sleep(LOAD).await;
    let dead = cluster.leader().await;
    cluster.kill(dead);
    let leader = cluster.leader_among(&cluster.others(&[dead])).await;
    sleep(LOAD).await;
    cluster.start_node(dead).await;
    cluster.wait_voter(dead).await;
    let written = writers.stop().await;
    written.expect_no_failure();
    assert_eq!(cluster.leader().await, leader, "the restarted node must not take leadership");
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_crash_affects_only_its_clients() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let [dead, alive] = cluster.others(&[leader])[..] else { unreachable!() };
    let writers = Writers::start(&cluster.client_for(&[leader, alive]), "elsewhere", WRITERS);
    let own_writers = Writers::start(&cluster.client_for(&[dead, alive]), "own", 1);
    sleep(LOAD).await;
    cluster.kill(dead);
    sleep(LOAD).await;
    cluster.start_node(dead).await;
    cluster.wait_voter(dead).await;
    let (written, own) = (writers.stop().await, own_writers.stop().await);
    assert_eq!((written.stats.refused, written.stats.unavailable), (0, 0));
    assert_eq!(written.stats.broken, Vec::<String>::new());
    assert_eq!(cluster.leader().await, leader);
    let all = written.merge(own);
    all.expect_no_failure();
    cluster.expect_equal_state(&all).await;
}

/// On a dedicated machine, the target is 0.4 s. These bounds allow for background load, but no election timeout
/// could meet the median.
/// `VAULT_TEST_LONG=1` kills the leader 20 times.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_quickly_after_leader_crash() {
    const MEDIAN_MAX: Duration = Duration::from_millis(700);
    const WORST_MAX: Duration = Duration::from_secs(4);
    let kills = if test_env::long() { 20 } else { 3 };
    let mut cluster = Cluster::start(3).await;
    let (mut times, mut written) = (Vec::new(), WriteResults::default());
    for kill in 0..kills {
        let dead = cluster.leader().await;
        let alive = cluster.others(&[dead]);
        cluster.kill(dead);
        let died = Instant::now();
        let names: Vec<_> = alive.iter().map(|id| (*id, format!("kill/{kill}/{id}"))).collect();
        let writing = names.iter().map(|(id, name)| {
            let client = cluster.client_for(&[*id]);
            Box::pin(async move { create_one(&client, name).await })
        });
        let (first, _, _) = select_all(writing).await;
        times.push(died.elapsed());
        written = written.merge(first);
        cluster.start_node(dead).await;
        cluster.wait_voter(dead).await;
    }
    times.sort_unstable();
    let (median, worst) = (times[kills / 2], times[kills - 1]);
    println!("failover time: median {median:.0?}, worst {worst:.0?}; {times:.0?}");
    cluster.expect_equal_state(&written).await;
    // Timing is unreliable while other tests run, so the short mode checks only the request deadline.
    let bounds =
        if test_env::long() { (MEDIAN_MAX, WORST_MAX) } else { (RESPONSE_TIME_MAX, RESPONSE_TIME_MAX) };
    assert!(median <= bounds.0 && worst <= bounds.1, "median {median:?}, worst {worst:?}");
}
