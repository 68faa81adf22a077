//! Tests for restarts after a shutdown, a kill or a purge.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::Command;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::Node;

use crate::files::{STATE, read_files, write_files};
use crate::fixture::*;

async fn propose_all(node: &Node, commands: &[Command]) {
    for command in commands {
        node.propose(command.clone()).await.unwrap();
    }
}

fn sample_commands(count: u64) -> Vec<Command> {
    (0..count).map(|number| if number % 5 == 4 { delete(number - 1) } else { create(number, 64) }).collect()
}

#[tokio::test]
async fn clean_shutdown_needs_no_replay() {
    let directory = tempfile::tempdir().unwrap();
    let commands = sample_commands(30);
    let node = start(config(), directory.path()).await;
    propose_all(&node, &commands).await;
    let applied = node.view().applied_index();
    node.shutdown().await.unwrap();
    drop(node);

    let node = start(config(), directory.path()).await;
    assert_eq!(rows(&node.view()), apply_all(&commands));
    // The new term's blank entry, and possibly the entry that records the restart.
    assert!((1..=2).contains(&node.stats().entries_applied.get()), "{}", node.stats().entries_applied.get());
    assert!(node.view().applied_index() > applied);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn replays_log_after_kill() {
    let (directory, killed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let commands = sample_commands(30);
    let mut config = config();
    config.checkpoint_interval = Duration::from_secs(3_600);
    let node = start(config.clone(), directory.path()).await;
    propose_all(&node, &commands).await;
    copy_as_killed(directory.path(), killed.path());

    let restarted = start(config, killed.path()).await;
    assert_eq!(rows(&restarted.view()), apply_all(&commands));
    assert!(
        restarted.stats().entries_applied.get() >= 30,
        "the state was durable; the test replayed nothing"
    );
    restarted.shutdown().await.unwrap();
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn readiness_waits_for_replay() {
    let (directory, killed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let commands = sample_commands(200);
    let node = start(config(), directory.path()).await;
    propose_all(&node, &commands).await;
    copy_as_killed(directory.path(), killed.path());

    let disk = Arc::new(hyperion_vault_raft::DataDir::open(killed.path()).unwrap());
    let restarted = try_start(config(), disk).await.unwrap();
    while !restarted.is_ready() {
        tokio::task::yield_now().await;
    }
    assert_eq!(rows(&restarted.view()), apply_all(&commands));
    restarted.shutdown().await.unwrap();
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn restarts_after_log_purge() {
    let directory = tempfile::tempdir().unwrap();
    let commands = sample_commands(300);
    let node = start(busy_config(), directory.path()).await;
    propose_all(&node, &commands).await;
    let wait_for_purge = async {
        while node.status().purged_index <= Some(100) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(15), wait_for_purge)
        .await
        .expect("the log should be purged after a snapshot");
    let status = node.status();
    let purged = status.purged_index.unwrap();
    assert!(status.durable_index >= Some(purged), "purged entries that were not durable in the state");
    assert!(node.stats().snapshots.get() > 0);
    node.shutdown().await.unwrap();
    drop(node);

    let node = start(busy_config(), directory.path()).await;
    assert_eq!(rows(&node.view()), apply_all(&commands));
    assert!(node.status().purged_index >= Some(purged));
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn restores_missing_state_from_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let commands = sample_commands(300);
    let node = start(busy_config(), directory.path()).await;
    propose_all(&node, &commands).await;
    node.shutdown().await.unwrap();
    drop(node);

    std::fs::remove_file(directory.path().join("vault.redb")).unwrap();
    let node = start(busy_config(), directory.path()).await;
    assert_eq!(rows(&node.view()), apply_all(&commands));
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn idle_node_stops_checkpointing() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = config();
    config.checkpoint_interval = Duration::from_millis(20);
    let node = start(config, directory.path()).await;
    let applied = node.propose(create(1, 100)).await.unwrap();
    while node.status().durable_index < Some(applied.log_index) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let (checkpoints, syncs) = (node.stats().checkpoints.get(), node.stats().state_syncs.get());
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!((node.stats().checkpoints.get(), node.stats().state_syncs.get()), (checkpoints, syncs));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_during_snapshot_is_clean() {
    // Regression: closing the state while a snapshot was being written raised a fault.
    for round in 0..10 {
        let directory = tempfile::tempdir().unwrap();
        let node = start(config(), directory.path()).await;
        propose_all(&node, &sample_commands(50)).await;
        node.request_snapshot().await.unwrap();
        tokio::time::sleep(Duration::from_micros(round * 200)).await;
        node.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn snapshots_state_ahead_of_log() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    node.propose(create(1, 10)).await.unwrap();
    node.request_snapshot().await.unwrap();
    until("a snapshot exists", async || node.status().snapshot_index).await;
    let crashed = write_files(&read_files(directory.path()));
    let unsynced = node.propose(create(2, 10)).await.unwrap().log_index;
    node.shutdown().await.unwrap();
    std::fs::copy(directory.path().join(STATE), crashed.path().join(STATE)).unwrap();

    let node = start(config(), crashed.path()).await;
    assert!(node.status().snapshot_index >= Some(unsynced), "{:?}", node.status());
    assert_eq!(rows(&node.view()), apply_all(&[create(1, 10), create(2, 10)]));
    node.shutdown().await.unwrap();
}
