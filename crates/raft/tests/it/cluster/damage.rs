//! Damaged files in a cluster.

use std::fs;

use super::*;
use crate::files::{LOG, SEGMENTS, SNAPSHOTS, create_marked, edit, flip_secret, read_files, snapshot_path};

async fn assert_catches_up_after_damage(damage: impl Fn(&Path)) {
    let mut cluster = TestCluster::formed().await;
    for number in 0..210 {
        cluster.node(1).propose(create_marked(number)).await.unwrap();
    }
    let follower = cluster.follower().await;
    cluster.stop(follower).await;
    cluster.wipe(follower);
    for (id, node) in &cluster.running {
        until("the log is purged", async || node.status().purged_index).await;
        damage(cluster.directories[id].path());
    }
    cluster.start(follower).await;
    cluster.all_ready().await;
    cluster.assert_same_state().await;
}

/// Regression: the leader resent the damaged file forever.
#[tokio::test(flavor = "multi_thread")]
async fn rebuilds_corrupt_snapshot_for_transfer() {
    assert_catches_up_after_damage(|directory| flip_secret(&snapshot_path(directory), 3)).await;
}

/// Regression: the leader halted.
#[tokio::test(flavor = "multi_thread")]
async fn rebuilds_deleted_snapshot_for_transfer() {
    assert_catches_up_after_damage(|directory| fs::remove_dir_all(directory.join(SNAPSHOTS)).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rebuild_from_peers_requires_quorum() {
    let mut cluster = TestCluster::formed().await;
    put(cluster.node(1), 1).await.unwrap();
    let damaged = cluster.follower().await;
    cluster.stop(damaged).await;
    let absent = cluster.follower().await;
    cluster.stop(absent).await;
    let directory = cluster.directories[&damaged].path().to_owned();
    edit(&directory.join(LOG), |log| log.truncate(SEGMENTS[0] + 700));
    let files = read_files(&directory);

    let refusal = cluster.try_start(damaged, Duration::from_millis(500)).await.unwrap_err();
    assert!(refusal.to_string().contains("truncated"), "{refusal}");
    assert!(read_files(&directory) == files, "the refused start changed a file");

    cluster.start(absent).await;
    cluster.start(damaged).await;
    cluster.all_ready().await;
    cluster.wait_voters(&[1, 2, 3]).await;
    assert!(has_secret(cluster.node(damaged), 1));
    cluster.assert_same_state().await;
    let kept = read_files(&directory.join("vault.damaged/1"));
    assert!(kept.len() == 2 && kept.iter().all(|(path, bytes)| files[path] == *bytes));
}
