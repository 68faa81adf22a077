//! The log is compacted by size, however few entries it has, and all files are compacted on request.

use std::time::Duration;

use hyperion_vault_core::state::command::{InitializeCluster, RequestCompaction};
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{Command, FEATURE_LEVEL};
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::{DataDir, Node, NodeConfig, ProposeError, RecoverError, replay_offline};

use crate::files::{STATE, SmallNode, check_files, filler, read_files, write_files};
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

/// Counts the files that contain the name of a secret, which is also part of its row keys.
fn files_with(directory: &std::path::Path, number: u64) -> usize {
    let name = secret_name(number);
    read_files(directory)
        .values()
        .filter(|bytes| String::from_utf8_lossy(bytes).contains(name.as_str()))
        .count()
}

#[tokio::test]
async fn request_erases_removed_rows_from_every_file() {
    let directory = write_files(&SmallNode::new().await.stopped);
    let config = NodeConfig { scrub_interval: Duration::from_millis(20), ..config() };
    let node = start(config.clone(), directory.path()).await;
    let (old_view, old_rows) = (node.view(), rows(&node.view()));
    assert_eq!(files_with(directory.path(), 8), 3);
    // At a higher feature level, the change log would keep the deleted names in live rows.
    for command in
        [delete(8), delete(17), Command::InitializeCluster(InitializeCluster { cluster_id: [9; 16] })]
    {
        node.propose(command).await.unwrap();
    }
    until("the level is raised", async || {
        (meta::feature_level(&*node.view()) == Ok(FEATURE_LEVEL)).then_some(())
    })
    .await;
    node.propose(Command::RequestCompaction(RequestCompaction::default())).await.unwrap();
    let mut next = 200;
    until("the compaction is complete", async || {
        next += 1;
        node.propose(create(next, 10)).await.unwrap();
        (node.stats().compaction().completed == 1).then_some(())
    })
    .await;
    assert_eq!([8, 17, 100].map(|number| files_with(directory.path(), number)), [0; 3]);
    assert!(rows(&old_view) == old_rows, "a view outlives its file");
    drop(old_view);

    node.propose(create(21, 10)).await.unwrap();
    let scrubs = node.stats().scrubs.get();
    until("the new file is scrubbed", async || (node.stats().scrubs.get() > scrubs + 1).then_some(())).await;
    let expected = rows(&node.view());
    node.shutdown().await.unwrap();
    assert_eq!(check_files(directory.path()).unwrap().damage, [""; 0]);
    let node = start(config, directory.path()).await;
    assert!(rows(&node.view()) == expected && node.stats().compaction().completed == 1);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn offline_replay_includes_the_log_and_changes_no_file() {
    let node = SmallNode::new().await;
    let mut without_state = node.killed.clone();
    without_state.remove(std::path::Path::new(STATE));
    for files in [&node.killed, &node.stopped, &without_state] {
        let directory = write_files(files);
        let found = replay_offline(&DataDir::open(directory.path()).unwrap(), |view, _| {
            Ok::<Rowset, RecoverError>(view.scan(&[], None, usize::MAX).unwrap().into_iter().collect())
        });
        assert!(found.unwrap() == node.rows && read_files(directory.path()) == *files);
    }
}
