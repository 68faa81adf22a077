//! A cluster that runs the binary of an earlier release is upgraded one node at a time, under write load.

mod environments;
mod other_cli;
mod task_page;

use std::time::Duration;

use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_fixtures::executable;
use reqwest::Method;
use tokio::time::sleep;

use super::Cluster;
use super::rolling_restart::expect_nothing_lost;
use super::writers::{Writers, create_many};
use crate::test_env;
use crate::vault::expect;

const LOAD: Duration = Duration::from_secs(1);

async fn start_released() -> Cluster {
    let released = test_env::released_binary();
    assert!(
        std::fs::read(&released).unwrap() != std::fs::read(executable::path()).unwrap(),
        "{released} is the current binary"
    );
    let mut cluster = Cluster::prepare(3);
    cluster.nodes.values_mut().for_each(|node| node.program.clone_from(&released));
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    cluster
}

fn start_writers(cluster: &Cluster) -> Writers {
    Writers::start_paced(&cluster.client(), "load", 4, Duration::from_millis(10))
}

async fn upgrade(cluster: &mut Cluster, id: u64) {
    restart_with(cluster, id, executable::path()).await;
}

async fn downgrade(cluster: &mut Cluster, id: u64) {
    restart_with(cluster, id, &test_env::released_binary()).await;
}

async fn restart_with(cluster: &mut Cluster, id: u64, program: &str) {
    assert_eq!(cluster.terminate(id).await.code(), Some(0));
    program.clone_into(&mut cluster.node(id).program);
    sleep(LOAD).await;
    cluster.start_node(id).await;
    cluster.wait_voter(id).await;
    sleep(LOAD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn fails_no_requests() {
    for leader_position in [0, 2] {
        let mut cluster = start_released().await;
        let (writers, leader) = (start_writers(&cluster), cluster.leader().await);
        let mut order = cluster.others(&[leader]);
        order.insert(leader_position, leader);
        sleep(LOAD).await;
        for id in order {
            upgrade(&mut cluster, id).await;
        }
        cluster
            .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
            .await;
        let written = writers.stop().await;
        expect_nothing_lost(&written);
        assert_eq!(written.stats.unavailable, 0);
        cluster.expect_equal_state(&written).await;
    }
}

/// The release opens the state, log and snapshots that this build wrote, after a clean stop and after a crash.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn goes_back_before_the_last_node() {
    let mut cluster = start_released().await;
    let writers = start_writers(&cluster);
    upgrade(&mut cluster, 1).await;
    upgrade(&mut cluster, 2).await;
    // This build then creates all of the node's files.
    cluster.kill(2);
    cluster.wipe(2);
    cluster.start_node(2).await;
    cluster.wait_voter(2).await;
    // More than the log keeps.
    let large = create_many(&cluster.client(), "large", 20, 1, 1_000_000).await;
    cluster.kill(1);
    cluster.node(1).program = test_env::released_binary();
    cluster.start_node(1).await;
    cluster.wait_voter(1).await;
    downgrade(&mut cluster, 2).await;
    for node in cluster.nodes.values() {
        assert!(!node.data_dir().join("vault.damaged").exists(), "a node repaired its files: {}", node.log());
    }
    let written = writers.stop().await;
    written.expect_no_failure();
    cluster.expect_equal_state_in_batches(&written.merge(large), 4).await;
}

/// Each release leads in turn. It rebuilds a node of the other from a snapshot, and hands over to it with its own vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn releases_exchange_snapshots_and_leadership() {
    let mut cluster = start_released().await;
    // More than the log keeps.
    let large = create_many(&cluster.client(), "large", 20, 1, 1_000_000).await;
    let (writers, old) = (start_writers(&cluster), cluster.leader().await);
    let [new, third] = cluster.others(&[old])[..] else { unreachable!() };
    upgrade(&mut cluster, new).await;
    for (leader, follower) in [(old, new), (new, old)] {
        cluster.make_leader(leader).await;
        cluster.kill(follower);
        cluster.wipe(follower);
        cluster.start_node(follower).await;
        cluster.wait_voter(follower).await;
        cluster.kill(third);
        let before = cluster
            .wait_status("the third node is missed", |status| status.node(third)["role"] == "unreachable")
            .await;
        expect(cluster.admin(leader, Method::POST, "/v1/admin/cluster/step-down"), 200).await;
        let after =
            cluster.wait_status("the other release leads", |status| status.leader() != before.leader()).await;
        assert_eq!(after.term(), before.term() + 1, "the transfer must win its first election");
        cluster.start_node(third).await;
        cluster.wait_voter(third).await;
    }
    let written = writers.stop().await;
    written.expect_no_failure();
    cluster.expect_equal_state_in_batches(&written.merge(large), 4).await;
}
