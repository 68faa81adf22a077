//! A cluster with default settings works across slow links, and reports their state. These tests mostly wait for the
//! links. The simulation checks the timings precisely.

use std::time::Duration;

use reqwest::Method;
use tokio::time::Instant;

use super::delaying_proxy::{Proxies, Speed};
use super::network::Network;
use super::writers::{WriteResults, Writers, create_many, create_one};
use super::{Cluster, terminal, until};

const SLOWEST: Speed = Speed { round_trip: Duration::from_millis(200), megabits_per_second: 10 };

async fn start(speed: Speed) -> Option<(Cluster, Proxies)> {
    let mut cluster = Cluster::prepare_on(Network::partitionable()?, 3);
    let proxies = Proxies::between_nodes(&cluster, speed).await;
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    Some((cluster, proxies))
}

/// Restarts a follower that has missed `megabytes` of writes, under load. Returns it once it has caught up.
async fn catch_up(cluster: &mut Cluster, proxies: &Proxies, megabytes: usize) -> (u64, WriteResults) {
    let leader = cluster.leader().await;
    let (late, client) = (cluster.others(&[leader])[0], cluster.client_for(&[leader]));
    cluster.kill(late);
    proxies.set_speed(Speed::FAST);
    let missed = create_many(&client, "missed", megabytes, 1, 1_000_000).await;
    proxies.set_speed(SLOWEST);
    let (writers, started) = (Writers::start(&client, "load", 2), Instant::now());
    cluster.start_node(late).await;
    println!("caught up with {megabytes} MB in {:.1?}", started.elapsed());
    let written = writers.stop().await;
    written.expect_no_failure();
    assert_eq!(written.stats.unavailable, 0);
    (late, written.merge(missed))
}

async fn median_write_time(cluster: &Cluster, id: u64) -> Duration {
    let (client, mut times) = (cluster.client_for(&[id]), Vec::new());
    for number in 0..5 {
        let started = Instant::now();
        create_one(&client, &format!("timed/{id}/{number}")).await;
        times.push(started.elapsed());
    }
    times.sort_unstable();
    println!("writes at node {id}: {times:.0?}");
    times[2]
}

async fn metric(cluster: &Cluster, id: u64, series: &str) -> u64 {
    let text = cluster.request(id, Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    let value = text.lines().find_map(|line| line.strip_prefix(&format!("hyperion_vault_{series} ")));
    value.unwrap_or_else(|| panic!("no {series} in {text}")).parse().unwrap()
}

async fn health_page(cluster: &Cluster, id: u64, cookie: &str) -> String {
    let request = cluster.request(id, Method::GET, "/ui/health").header("cookie", cookie);
    request.send().await.unwrap().text().await.unwrap()
}

/// Regression test: a round trip of 40 ms stopped all writes, and a follower that was 3 MB behind never caught up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_and_catches_up_from_log() {
    let Some((mut cluster, proxies)) = start(Speed::FAST).await else { return };
    let cookie = cluster.session(1).await;
    let (_, written) = catch_up(&mut cluster, &proxies, 3).await;
    let leader = cluster.leader().await;
    let median = median_write_time(&cluster, leader).await;
    assert!((SLOWEST.round_trip..2 * SLOWEST.round_trip).contains(&median), "{median:?}");

    let status = cluster.wait_status("commits succeed", |status| status.committing() == Some(true)).await;
    for id in cluster.others(&[leader]) {
        let exported = metric(&cluster, leader, &format!("member_round_trip_ms{{member=\"{id}\"}}")).await;
        for ms in [status.node(id)["round_trip_ms"].as_u64().unwrap(), exported] {
            assert!((200..400).contains(&ms), "{ms} ms to node {id}");
        }
    }
    proxies.set_speed(Speed::FAST);
    cluster.expect_equal_state(&written).await;
    assert_eq!(metric(&cluster, leader, "cluster_committing").await, 1);
    let (_, table) = terminal::run(&cluster, &["cluster", "status"]);
    assert!(table.contains("ROUND TRIP") && table.contains("commits succeed"), "{table}");
    assert!(health_page(&cluster, leader, &cookie).await.contains("Commits succeed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak"]
async fn forms_catches_up_from_snapshot_and_fails_over() {
    let Some((mut cluster, proxies)) = start(SLOWEST).await else { return };
    // More than the log keeps.
    let (late, written) = catch_up(&mut cluster, &proxies, 24).await;
    let entries = metric(&cluster, late, "raft_entries_applied_total").await;
    assert!(entries + 16 < metric(&cluster, late, "raft_applied_index").await, "no snapshot was installed");
    assert!(median_write_time(&cluster, late).await < 3 * SLOWEST.round_trip);

    let term = cluster.status(late).await.unwrap().term();
    let large = create_many(&cluster.client(), "large", 6, 3, 1_000_000).await;
    assert_eq!(cluster.status(late).await.unwrap().term(), term, "saturated links caused an election");

    cluster.kill(cluster.leader().await);
    let killed_at = Instant::now();
    let resumed = create_one(&cluster.client_for(&[late]), "resumed").await;
    println!("writes resumed after {:.1?}", killed_at.elapsed());
    assert_eq!(resumed.stats.unavailable, 0);
    cluster.expect_equal_state_in_batches(&written.merge(large).merge(resumed), 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak"]
async fn reports_links_too_slow_for_commits() {
    let Some((cluster, proxies)) = start(Speed::FAST).await else { return };
    let cookie = cluster.session(1).await;
    proxies.set_speed(Speed { round_trip: Duration::from_millis(550), ..SLOWEST });
    cluster.wait_status("commits fail despite a quorum", |status| status.committing() == Some(false)).await;
    until("the metric shows it", async || {
        (metric(&cluster, 1, "cluster_committing").await == 0).then_some(())
    })
    .await;
    let page = health_page(&cluster, 1, &cookie).await;
    assert!(page.contains("Writes are not being committed") && page.contains("is slow: node 2"), "{page}");
    let (_, table) = terminal::run(&cluster, &["cluster", "status"]);
    assert!(table.contains("quorum available, COMMITS FAIL"), "{table}");
    proxies.set_speed(SLOWEST);
    cluster.wait_status("commits succeed", |status| status.committing() == Some(true)).await;
}
