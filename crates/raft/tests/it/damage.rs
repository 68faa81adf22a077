//! A node with damaged files recovers everything that it acknowledged, or refuses to start.

use std::fs;
use std::path::Path;

use crate::files::*;
use crate::fixture::*;

async fn assert_refused(directory: &Path, finding: &str) {
    let before = read_files(directory);
    let refusal = recovered_rows(directory).await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains(finding) && refusal.contains("restore"), "{refusal}");
    assert!(!check_files(directory).unwrap().is_complete);
    let after = read_files(directory);
    assert!(before.iter().all(|(path, bytes)| after[path] == *bytes), "the refused start changed a file");
}

/// The killed node with its sync mark, and without one as earlier releases leave it.
fn with_and_without_mark(node: &SmallNode) -> [tempfile::TempDir; 2] {
    let copies = [write_files(&node.killed), write_files(&node.killed)];
    fs::remove_file(copies[1].path().join(MARK)).unwrap();
    copies
}

/// Regression: the whole last segment was silently dropped.
#[tokio::test]
async fn repairs_log_missing_last_byte() {
    let node = SmallNode::new().await;
    for copy in with_and_without_mark(&node) {
        edit(&copy.path().join(LOG), |log| log.truncate(log.len() - 1));
        node.assert_repaired(copy.path(), "too short").await;
    }
}

/// Regression: the segment was treated as free.
#[tokio::test]
async fn repairs_zeroed_segment_header() {
    let node = SmallNode::new().await;
    for offset in SEGMENTS {
        for copy in with_and_without_mark(&node) {
            edit(&copy.path().join(LOG), |log| log[offset..offset + 512].fill(0));
            node.assert_repaired(copy.path(), "segment header").await;
        }
    }
}

#[tokio::test]
async fn rejects_log_with_truncated_entries() {
    let node = SmallNode::new().await;
    for copy in with_and_without_mark(&node) {
        edit(&copy.path().join(LOG), |log| log.truncate(offsets(log, 17)[0]));
        assert_refused(copy.path(), "truncated").await;
    }
    let copy = write_files(&node.killed);
    edit(&copy.path().join(LOG), |log| log.truncate(SEGMENTS[1]));
    assert_refused(copy.path(), "incomplete before entry").await;
}

#[tokio::test]
async fn rejects_corruption_of_only_copy() {
    let node = SmallNode::new().await;
    for number in [12, 19] {
        let copy = write_files(&node.killed);
        flip_secret(&copy.path().join(LOG), number);
        assert_refused(copy.path(), "incomplete before entry").await;
    }
}

#[tokio::test]
async fn treats_corrupt_tail_as_torn_without_sync_mark() {
    let [_, copy] = with_and_without_mark(&SmallNode::new().await);
    flip_secret(&copy.path().join(LOG), 19);
    assert!(check_files(copy.path()).unwrap().has_torn_tail);
    let earlier: Vec<_> = (0..19).map(create_marked).collect();
    assert_eq!(recovered_rows(copy.path()).await.unwrap(), apply_all(&earlier));
}

/// Regression: the node never started again, although its state had the entry.
#[tokio::test]
async fn repairs_corrupt_applied_entry() {
    let node = SmallNode::new().await;
    for (files, number) in [(&node.killed, 8), (&node.stopped, 12), (&node.stopped, 19)] {
        let copy = write_files(files);
        flip_secret(&copy.path().join(LOG), number);
        node.assert_repaired(copy.path(), "is corrupt").await;
        // The repair also restored the second copy.
        fs::remove_file(copy.path().join(STATE)).unwrap();
        node.assert_repaired(copy.path(), "missing or empty").await;
    }
}

#[tokio::test]
async fn rebuilds_corrupt_row_and_quarantines_file() {
    let node = SmallNode::new().await;
    let copy = write_files(&node.killed);
    flip_secret(&copy.path().join(STATE), 3);
    let damaged = fs::read(copy.path().join(STATE)).unwrap();
    node.assert_repaired(copy.path(), &secret_name(3).to_string()).await;
    assert!(fs::read(copy.path().join("vault.damaged/1").join(STATE)).unwrap() == damaged);
}

#[tokio::test]
async fn refuses_to_start_without_intact_copy() {
    let node = SmallNode::new().await;
    for (lost, finding) in [([STATE].as_slice(), "hvsnap"), (&[STATE, LOG], "log is missing")] {
        let copy = write_files(&node.stopped);
        flip_secret(&snapshot_path(copy.path()), 3);
        lost.iter().for_each(|name| fs::remove_file(copy.path().join(name)).unwrap());
        assert_refused(copy.path(), finding).await;
    }
}

/// Regression: writes went to the unlinked files and were acknowledged.
#[tokio::test]
async fn rejects_writes_after_file_is_deleted_or_replaced() {
    for (name, is_replaced) in [(LOG, false), (STATE, false), (LOG, true)] {
        let directory = tempfile::tempdir().unwrap();
        let node = start(config(), directory.path()).await;
        node.propose(create(1, 10)).await.unwrap();
        fs::remove_file(directory.path().join(name)).unwrap();
        if is_replaced {
            fs::write(directory.path().join(name), b"").unwrap();
        }
        assert!(node.propose(create(2, 10)).await.is_err());
        assert!(wait_for_fault(&node).await.contains(&format!("{name} was deleted or replaced")));
    }
}

/// Regression: the next write extended the file again and was acknowledged.
#[tokio::test]
async fn rejects_writes_after_log_is_truncated() {
    // After 17 large entries, the next one adds a segment, which restores the file's length.
    for (length, entries) in [(0, 1), (SEGMENTS[1] - 1, 1), (0, 17)] {
        let directory = tempfile::tempdir().unwrap();
        let node = start(config(), directory.path()).await;
        for number in 0..entries {
            node.propose(create(number, 60_000)).await.unwrap();
        }
        let log = fs::File::options().write(true).open(directory.path().join(LOG)).unwrap();
        assert_eq!(log.metadata().unwrap().len(), SEGMENTS[1] as u64);
        log.set_len(length as u64).unwrap();
        assert!(node.propose(create(entries, 60_000)).await.is_err());
        assert!(wait_for_fault(&node).await.contains("was truncated"));
    }
}
