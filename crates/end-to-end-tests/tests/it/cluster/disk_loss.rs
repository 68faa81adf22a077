//! A node restarts with an empty or outdated disk. It must catch up as a learner before it votes again, or writes that
//! it had acknowledged could be lost.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::sleep;

use super::Cluster;
use super::writers::{Writers, create_many};

/// Long enough for an election to finish if a quorum exists.
const ELECTION: Duration = Duration::from_secs(4);
/// Long enough for the leader to commit a membership update.
const MEMBERSHIP_DELAY: Duration = Duration::from_secs(1);
const WRITE_PAUSE: Duration = Duration::from_millis(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_nodes_rejoin() {
    let mut cluster = Cluster::start(3).await;
    let writers = Writers::start_paced(&cluster.client(), "load", 3, WRITE_PAUSE);
    let leader = cluster.leader().await;
    for id in [cluster.others(&[leader])[0], leader] {
        cluster.kill(id);
        cluster.wipe(id);
        cluster.leader_among(&cluster.others(&[id])).await;
        cluster.start_node(id).await;
        cluster.wait_voter(id).await;
        // Until its promotion is committed, both other nodes are needed for a quorum.
        sleep(MEMBERSHIP_DELAY).await;
    }
    let written = writers.stop().await;
    written.expect_no_failure();
    cluster.expect_one_cluster().await;
    cluster.expect_equal_state(&written).await;
}

/// Regression test: the only hint was a TLS alert.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebuilt_node_names_its_wrong_master_key() {
    const SETTING: &str = "VAULT_LOCAL_MASTER_KEY";
    const KEY: &str = "AwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwM=";
    let mut cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.set(id, SETTING, KEY));
    cluster.start_all().await;
    let leader = cluster.leader().await;
    let id = cluster.others(&[leader])[0];
    cluster.kill(id);
    cluster.wipe(id);
    cluster.set(id, SETTING, &KEY.replace('D', "E"));
    cluster.spawn(id);
    for node in [id, leader] {
        for line in ["cannot connect to a peer", "TLS handshake: the two nodes have different master keys"] {
            assert!(cluster.node(node).wait_for_log(line).await.contains("the same VAULT_LOCAL_MASTER_KEY"));
        }
    }
    cluster.kill(id);
    cluster.set(id, SETTING, KEY);
    cluster.start_node(id).await;
    cluster.wait_voter(id).await;
}

/// The copy has the current boot count, so peers can detect the rollback only from the entries that it acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_rejoins_from_outdated_disk() {
    let mut cluster = Cluster::start(3).await;
    let writers = Writers::start_paced(&cluster.client(), "load", 3, WRITE_PAUSE);
    let id = cluster.others(&[cluster.leader().await])[0];
    cluster.pause(id);
    let copy = cluster.copy_disk(id);
    cluster.resume(id);
    sleep(Duration::from_secs(1)).await;
    cluster.wait_voter(id).await;
    cluster.kill(id);
    cluster.restore_disk(id, &copy);
    cluster.start_node(id).await;
    cluster.wait_voter(id).await;
    let written = writers.stop().await;
    written.expect_no_failure();
    cluster.expect_one_cluster().await;
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_node_cannot_form_stale_quorum() {
    expect_write_survives_disk_loss(Loss::Wiped).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolled_back_node_cannot_form_stale_quorum() {
    expect_write_survives_disk_loss(Loss::RolledBack).await;
}

#[derive(Clone, Copy)]
enum Loss {
    Wiped,
    /// Restored from a copy that was made while the node was stopped.
    RolledBack,
}

/// Two nodes acknowledge a write while the third is down. Then the leader crashes and the other node loses its disk.
/// The two nodes without the write are a majority, but must not elect a leader.
async fn expect_write_survives_disk_loss(loss: Loss) {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let [absent, damaged] = cluster.others(&[leader])[..] else { unreachable!() };
    let copy = copy_while_stopped(&mut cluster, damaged).await;
    let mut written = create_many(&cluster.client(), "by-three", 10, 2, 0).await;
    cluster.make_leader(leader).await;

    cluster.kill(absent);
    written = written.merge(create_many(&cluster.client_for(&[leader, damaged]), "by-two", 10, 2, 0).await);
    cluster.kill(leader);
    cluster.kill(damaged);
    match loss {
        Loss::Wiped => cluster.wipe(damaged),
        Loss::RolledBack => cluster.restore_disk(damaged, &copy),
    }
    cluster.spawn(absent);
    cluster.spawn(damaged);
    sleep(ELECTION).await;
    for id in [absent, damaged] {
        let status = cluster.status(id).await;
        assert!(status.is_none_or(|status| !status.quorum()), "a quorum without the write");
        assert!(!cluster.is_ready(id).await);
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    cluster.expect_equal_state(&written).await;
}

async fn copy_while_stopped(cluster: &mut Cluster, id: u64) -> PathBuf {
    assert_eq!(cluster.terminate(id).await.code(), Some(0));
    let copy = cluster.copy_disk(id);
    cluster.start_node(id).await;
    cluster.wait_voter(id).await;
    // Wait for the leader to record the new boot count in the membership.
    sleep(MEMBERSHIP_DELAY).await;
    copy
}
