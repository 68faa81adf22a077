//! A running node finds damage by scrubbing, by reading a row, or while it builds a snapshot.

use std::fs;
use std::path::Path;
use std::time::Duration;

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::{DataDir, Node, NodeConfig, SalvageError, salvage};
use tokio::time::Instant;

use crate::files::*;
use crate::fixture::*;

const SHORT_INTERVAL: Duration = Duration::from_millis(10);

/// Treats the state as too large to verify at startup.
fn large_state() -> NodeConfig {
    NodeConfig { page_check_bytes_max: 0, checkpoint_interval: Duration::from_secs(3_600), ..config() }
}

async fn assert_halts_and_repairs(node: Node, directory: &Path, number: u64, expected: &Rowset) {
    let fault = wait_for_fault(&node).await;
    assert!(fault.contains(&secret_name(number).to_string()), "{fault}");
    until("a full check is requested", async || directory.join("vault.suspect").exists().then_some(())).await;
    node.shutdown().await.unwrap_err();
    drop(node);
    let node = start(large_state(), directory).await;
    assert!(rows(&node.view()) == *expected, "rows differ");
    node.shutdown().await.unwrap();
}

/// Regression: the row was copied into the snapshot, and from there to healthy nodes.
#[tokio::test]
async fn damaged_row_never_enters_a_snapshot() {
    let small = SmallNode::new().await;
    let copy = write_files(&small.killed);
    flip_secret(&copy.path().join(STATE), 3);
    let node = start(large_state(), copy.path()).await;
    node.request_snapshot().await.unwrap();
    assert_halts_and_repairs(node, copy.path(), 3, &small.rows).await;
}

#[tokio::test]
async fn reading_a_damaged_row_leads_to_its_repair() {
    let small = SmallNode::new().await;
    let copy = write_files(&small.stopped);
    flip_secret(&copy.path().join(STATE), 3);
    let node = start(large_state(), copy.path()).await;
    rows(&node.view());
    assert_halts_and_repairs(node, copy.path(), 3, &small.rows).await;
}

#[tokio::test]
async fn scrubber_bypasses_database_cache() {
    let directory = tempfile::tempdir().unwrap();
    let config =
        NodeConfig { scrub_interval: SHORT_INTERVAL, checkpoint_interval: SHORT_INTERVAL, ..large_state() };
    let node = start(config, directory.path()).await;
    // The last row by name lies beyond the scrubber's first step.
    let mut numbers: Vec<u64> = (0..=40).collect();
    numbers.sort_by_key(|number| secret_name(*number).to_string());
    for number in &numbers[..40] {
        node.propose(create(*number, 62_000)).await.unwrap();
    }
    let last = node.propose(create_marked(numbers[40])).await.unwrap().log_index;
    until("a checkpoint", async || (node.status().durable_index >= Some(last)).then_some(())).await;
    let expected = rows(&node.view());
    flip_secret(&directory.path().join(STATE), numbers[40]);
    assert_halts_and_repairs(node, directory.path(), numbers[40], &expected).await;
}

#[tokio::test]
async fn scrubber_rebuilds_a_damaged_or_deleted_snapshot() {
    let copy = write_files(&SmallNode::new().await.stopped);
    let node = start(NodeConfig { scrub_interval: SHORT_INTERVAL, ..config() }, copy.path()).await;
    flip_secret(&snapshot_path(copy.path()), 3);
    until("a rebuild", async || (node.stats().snapshots.get() == 1).then_some(())).await;
    assert_eq!(node.stats().snapshot_scrub_failures.get(), 1);
    fs::rename(copy.path().join(SNAPSHOTS), copy.path().join("elsewhere")).unwrap();
    until("a rebuild", async || (node.stats().snapshots.get() == 2).then_some(())).await;
    node.shutdown().await.unwrap();
    assert_eq!(check_files(copy.path()).unwrap().damage, [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrubber_reports_no_false_positives_under_load() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(NodeConfig { scrub_interval: Duration::ZERO, ..busy_config() }, directory.path()).await;
    let stats = node.stats();
    // Counts passes that end during a write, once there is a snapshot to verify.
    let (mut passes, mut number, started) = (0, 0, Instant::now());
    while number < 500 || passes < 5 {
        assert!(started.elapsed() < Duration::from_secs(60), "only {passes} passes during {number} writes");
        let (before, has_snapshot) = (stats.scrubs.get(), stats.snapshots.get() > 0);
        node.propose(create(number, 500)).await.unwrap();
        // A small state keeps the passes short and reuses the pages of the file.
        if number >= 20 {
            node.propose(delete(number - 20)).await.unwrap();
        }
        passes += u64::from(has_snapshot && stats.scrubs.get() > before);
        number += 1;
    }
    assert!(stats.checkpoints.get() >= 5 && stats.snapshots.get() >= 5, "the files must change: {stats:?}");
    assert_eq!((node.status().fault, stats.snapshot_scrub_failures.get()), (None, 0));
    node.shutdown().await.unwrap();
    assert!(!directory.path().join("vault.suspect").exists());
}

/// Earlier releases copied a damaged row into the snapshot, so both copies can have it.
#[tokio::test]
async fn single_node_serves_remaining_secrets_when_degraded() {
    let small = SmallNode::new().await;
    let copy = write_files(&small.stopped);
    flip_secret(&copy.path().join(STATE), 3);
    flip_secret(&snapshot_path(copy.path()), 3);
    assert!(!check_files(copy.path()).unwrap().is_complete);
    let node = start(NodeConfig { scrub_interval: SHORT_INTERVAL, ..busy_config() }, copy.path()).await;
    assert_eq!(rows(&node.view()).iter().filter(|(key, value)| small.rows[*key] != **value).count(), 1);
    for number in 200..300 {
        node.propose(create(number, 10)).await.unwrap();
    }
    assert_eq!(node.stats().snapshots.get(), 0);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn salvage_discards_only_secrets_without_intact_copy() {
    let small = SmallNode::new().await;
    for files in [&small.stopped, &small.killed] {
        let copy = write_files(files);
        let run = || salvage(&DataDir::open(copy.path()).unwrap());
        flip_secret(&copy.path().join(STATE), 3);
        assert!(matches!(run(), Err(SalvageError::NotNeeded)));
        flip_secret(&snapshot_path(copy.path()), 3);
        assert_eq!(run().unwrap(), [secret_name(3)]);

        let intact = write_files(files);
        let node = start(config(), intact.path()).await;
        node.propose(delete(3)).await.unwrap();
        let expected: Vec<_> = rows(&node.view()).into_keys().collect();
        node.shutdown().await.unwrap();
        assert_eq!(Vec::from_iter(recovered_rows(copy.path()).await.unwrap().into_keys()), expected);
        assert_eq!(check_files(copy.path()).unwrap().damage, [""; 0]);
    }
}
