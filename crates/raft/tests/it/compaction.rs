//! The log is compacted by size, however few entries it has.

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::{Node, NodeConfig, ProposeError};

use crate::files::filler;
use crate::fixture::*;
use crate::recording_disk::RecordingDisk;

const MIB: u64 = 1 << 20;

/// Adds about 1 MB to the log and nothing to the state. Returns the last index.
async fn churn(node: &Node) -> u64 {
    for command in filler() {
        node.propose(command).await.unwrap();
    }
    node.applied_index()
}

/// Regression: only entries were counted, so a few hundred large ones filled the disk.
#[tokio::test]
async fn compacts_by_size_across_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let mut written = Vec::new();
    for _ in 0..12 {
        let node = start(NodeConfig { snapshot_every_bytes: 2 * MIB, ..config() }, directory.path()).await;
        written.push(churn(&node).await);
        let outdated = written.iter().rev().nth(4).copied();
        until("old entries are purged", async || (node.status().purged_index >= outdated).then_some(()))
            .await;
        assert!(node.stats().log_file_bytes.get() < 8 * MIB);
        node.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn log_shrinks_on_low_disk_space() {
    let disk = RecordingDisk::new();
    let node = disk.start(config()).await;
    for _ in 0..10 {
        churn(&node).await;
    }
    node.propose(create(2, 10)).await.unwrap();
    let expected = rows(&node.view());
    // Just above the reserve: large writes are refused, so the disk never becomes full.
    disk.set_free_bytes(38 * MIB);
    until("the log shrinks", async || (node.stats().log_file_bytes.get() < 2 * MIB).then_some(())).await;
    node.shutdown().await.unwrap();
    let node = disk.start(config()).await;
    assert_eq!(rows(&node.view()), expected);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn full_disk_accepts_deletes_and_replaces_snapshot_in_place() {
    let disk = RecordingDisk::new();
    let node = disk.start(config()).await;
    for number in 0..100 {
        node.propose(create(number, 60_000)).await.unwrap();
    }
    // The first snapshot fits into the free space. The second fits only in place of the first.
    for (number, free) in [(0, 16 * MIB), (1, 4 * MIB)] {
        disk.set_free_bytes(free);
        until("the disk is full", async || node.is_full().then_some(())).await;
        assert_eq!(node.propose(create(100, 10)).await.unwrap_err(), ProposeError::DiskFull);
        let deleted = Some(node.propose(delete(number)).await.unwrap().log_index);
        until("the log is purged", async || (node.status().purged_index >= deleted).then_some(())).await;
    }
    until("the log shrinks", async || (node.stats().log_file_bytes.get() < 2 * MIB).then_some(())).await;
    disk.set_free_bytes(MIB);
    let refusal = until("deletes are refused", async || node.propose(delete(0)).await.err()).await;
    assert_eq!(refusal, ProposeError::DiskFull);
    node.shutdown().await.unwrap();
}
