//! Damaged files in a cluster.

use std::fs;

use super::*;
use crate::files::{LOG, SEGMENTS, SNAPSHOTS, edit, findable, flip_secret, read_files, snapshot_path};

async fn a_new_disk_catches_up_despite(damage: impl Fn(&Path)) {
    let mut trio = TestCluster::formed().await;
    for number in 0..210 {
        trio.node(1).propose(findable(number)).await.unwrap();
    }
    let follower = trio.follower().await;
    trio.stop(follower).await;
    trio.wipe(follower);
    for (id, node) in &trio.running {
        until("the log is purged", async || node.status().purged_index).await;
        damage(trio.directories[id].path());
    }
    trio.start(follower).await;
    trio.all_ready().await;
    trio.assert_same_state().await;
}

/// Regression: the leader resent the damaged file forever.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_snapshot_is_rebuilt_for_the_member_that_needs_it() {
    a_new_disk_catches_up_despite(|directory| flip_secret(&snapshot_path(directory), 3)).await;
}

/// Regression: the leader halted.
#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_snapshot_is_rebuilt_for_the_member_that_needs_it() {
    a_new_disk_catches_up_despite(|directory| fs::remove_dir_all(directory.join(SNAPSHOTS)).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_rebuilds_from_its_peers_only_while_they_have_a_quorum() {
    let mut trio = TestCluster::formed().await;
    put(trio.node(1), 1).await.unwrap();
    let damaged = trio.follower().await;
    trio.stop(damaged).await;
    let absent = trio.follower().await;
    trio.stop(absent).await;
    let directory = trio.directories[&damaged].path().to_owned();
    edit(&directory.join(LOG), |log| log.truncate(SEGMENTS[0] + 700));
    let files = read_files(&directory);

    let refusal = trio.try_start(damaged, Duration::from_millis(500)).await.unwrap_err();
    assert!(refusal.to_string().contains("truncated"), "{refusal}");
    assert!(read_files(&directory) == files, "the refused start changed a file");

    trio.start(absent).await;
    trio.start(damaged).await;
    trio.all_ready().await;
    trio.wait_voters(&[1, 2, 3]).await;
    assert!(has(trio.node(damaged), 1));
    trio.assert_same_state().await;
    let kept = read_files(&directory.join("vault.damaged/1"));
    assert!(kept.len() == 2 && kept.iter().all(|(path, bytes)| files[path] == *bytes));
}
