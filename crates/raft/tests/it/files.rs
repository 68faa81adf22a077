//! Copies of a node's files, and ways to damage them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::Command;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::{CheckReport, DataDir, Node, NodeConfig, RecoverError, StartError, check};
use tempfile::TempDir;

use crate::fixture::*;

pub(crate) const LOG: &str = "vault.raft.log";
pub(crate) const MARK: &str = "vault.raft.mark";
pub(crate) const STATE: &str = "vault.redb";
pub(crate) const SNAPSHOTS: &str = "vault.snapshots";
/// Offsets of the log's first two segments.
pub(crate) const SEGMENTS: [usize; 2] = [4_096, 4_096 + (1 << 20)];

/// File contents by relative path.
pub(crate) type Files = BTreeMap<PathBuf, Vec<u8>>;

pub(crate) fn read_files(directory: &Path) -> Files {
    let entries = [directory.to_owned(), directory.join(SNAPSHOTS)].into_iter().flat_map(fs::read_dir);
    let paths = entries.flatten().map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
    paths.map(|path| (path.strip_prefix(directory).unwrap().to_owned(), fs::read(path).unwrap())).collect()
}

pub(crate) fn write_files(files: &Files) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join(SNAPSHOTS)).unwrap();
    files.iter().for_each(|(path, bytes)| fs::write(directory.path().join(path), bytes).unwrap());
    directory
}

pub(crate) fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn marker(number: u64) -> Vec<u8> {
    format!("<ciphertext {number}>").into_bytes()
}

/// Creates a secret whose ciphertext [`offsets`] can find.
pub(crate) fn create_marked(number: u64) -> Command {
    let Command::CreateSecret(mut secret) = create(number, 0) else { unreachable!() };
    secret.sealed.ciphertext = marker(number);
    Command::CreateSecret(secret)
}

/// Commands that add just over one segment to the log and nothing to the state.
pub(crate) fn filler() -> impl Iterator<Item = Command> {
    (0..17).flat_map(|_| [create(100, 62_000), delete(100)])
}

pub(crate) fn offsets(bytes: &[u8], number: u64) -> Vec<usize> {
    let marker = marker(number);
    let found: Vec<_> =
        (0..bytes.len()).filter(|at| bytes[*at] == b'<' && bytes[*at..].starts_with(&marker)).collect();
    assert!(!found.is_empty(), "secret {number} is not in the file");
    found
}

/// Flips one bit of the secret, in place, so the file may be open.
pub(crate) fn flip_secret(path: &Path, number: u64) {
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    for offset in offsets(&fs::read(path).unwrap(), number) {
        file.write_all_at(&[b'<' ^ 1], offset as u64).unwrap();
    }
}

pub(crate) fn snapshot_path(directory: &Path) -> PathBuf {
    fs::read_dir(directory.join(SNAPSHOTS)).unwrap().map(|entry| entry.unwrap().path()).max().unwrap()
}

pub(crate) fn check_files(directory: &Path) -> Result<CheckReport, RecoverError> {
    check(&DataDir::open(directory).unwrap())
}

/// Starts a node, reads its rows and stops it.
pub(crate) async fn recovered_rows(directory: &Path) -> Result<Rowset, StartError> {
    let node = try_start(config(), Arc::new(DataDir::open(directory).unwrap())).await?;
    node.wait_ready(Duration::from_secs(30)).await.unwrap();
    let found = rows(&node.view());
    node.shutdown().await.unwrap();
    Ok(found)
}

pub(crate) async fn wait_for_fault(node: &Node) -> String {
    until("the node halts", async || node.status().fault).await.to_string()
}

/// A node whose snapshot holds secrets 0 to 9, and whose log of two segments holds secrets 7 to 19.
pub(crate) struct SmallNode {
    /// Secrets 10 to 19 are only in the log.
    pub(crate) killed: Files,
    pub(crate) stopped: Files,
    pub(crate) rows: Rowset,
}

impl SmallNode {
    pub(crate) async fn new() -> SmallNode {
        let directory = tempfile::tempdir().unwrap();
        let config =
            NodeConfig { checkpoint_interval: Duration::from_secs(3_600), log_entries_kept: 3, ..config() };
        let node = start(config, directory.path()).await;
        for number in 0..10 {
            node.propose(create_marked(number)).await.unwrap();
        }
        node.request_snapshot().await.unwrap();
        until("the log is purged", async || node.status().purged_index).await;
        for command in (10..15).map(create_marked).chain(filler()).chain((15..20).map(create_marked)) {
            node.propose(command).await.unwrap();
        }
        let (killed, rows) = (read_files(directory.path()), rows(&node.view()));
        node.shutdown().await.unwrap();
        SmallNode { killed, stopped: read_files(directory.path()), rows }
    }

    /// Asserts that the check reports `finding`, and that a start repairs it and loses nothing.
    pub(crate) async fn assert_repaired(&self, directory: &Path, finding: &str) {
        let report = check_files(directory).unwrap();
        assert!(report.is_complete && report.damage.concat().contains(finding), "{report:?}");
        assert!(recovered_rows(directory).await.unwrap() == self.rows, "rows differ");
        assert_eq!(check_files(directory).unwrap().damage, [""; 0]);
    }
}
