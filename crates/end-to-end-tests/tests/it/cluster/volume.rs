//! Replication of large values and of more entries than the log retains.

use hyperion_vault_fixtures::runner::run_alone;
use reqwest::Method;

use super::writers::{WriteResults, create_many};
use super::{Cluster, until};
use crate::vault::expect;

const LARGE_BYTES: usize = 65_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicates_concurrent_large_writes() {
    const CLIENTS: usize = 32;
    run_alone();
    let cluster = Cluster::start(3).await;
    let written = create_many(&cluster.client(), "large", CLIENTS, CLIENTS, LARGE_BYTES).await;
    println!("{:?}", written.stats);
    assert_eq!(written.count(), CLIENTS);
    assert_eq!((written.stats.unavailable, written.stats.broken.len()), (0, 0));
    cluster.expect_equal_state(&written).await;
}

/// The missed entries have been purged, so the follower must install a snapshot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak snapshot"]
async fn follower_can_lead_after_snapshot_install() {
    /// Enough entries to trigger a snapshot and a purge.
    const MISSED: usize = 5_500;
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let absent = cluster.others(&[leader])[0];
    cluster.kill(absent);
    let clients = cluster.client_for(&cluster.running());
    let written = create_many(&clients, "missed", MISSED, 32, 0).await;
    for id in cluster.running() {
        until(&format!("node {id} has compacted its log"), async || {
            let metrics = cluster.admin(id, Method::GET, "/metrics").send().await.ok()?.text().await.ok()?;
            let snapshots =
                metrics.lines().find_map(|line| line.strip_prefix("hyperion_vault_snapshots_total "));
            (snapshots? != "0").then_some(())
        })
        .await;
    }
    cluster.start_node(absent).await;
    cluster.wait_voter(absent).await;
    cluster.make_leader(absent).await;
    let read = cluster.request(absent, Method::GET, "/v1/secrets/missed/0?consistency=linearizable");
    assert_eq!(expect(read, 200).await["version"], 1);
    let more = create_many(&cluster.client_for(&[absent]), "led", 10, 2, 0).await;
    cluster.expect_equal_state(&WriteResults::merge(written, more)).await;
}
