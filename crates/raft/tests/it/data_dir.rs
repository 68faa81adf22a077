//! Tests for data directory permissions, locking and validation.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use hyperion_vault_raft::{DataDir, DataDirError, DatabaseFile, Disk, NodeConfig, StartError};

use crate::files::{LOG, STATE, check_files};
use crate::fixture::*;
use crate::recording_disk::{Image, RecordingDisk};

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

async fn refusal(directory: &Path) -> DataDirError {
    start_error_with(config(), directory).await
}

async fn start_error_with(config: NodeConfig, directory: &Path) -> DataDirError {
    let disk = Arc::new(DataDir::open(directory).unwrap());
    match try_start(config, disk).await {
        Err(StartError::DataDir(refusal)) => refusal,
        Err(other) => panic!("unexpected error: {other}"),
        Ok(_) => panic!("the node started"),
    }
}

/// A directory with some state in it.
async fn populated_directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    node.propose(create(1, 100)).await.unwrap();
    node.shutdown().await.unwrap();
    directory
}

#[tokio::test]
async fn files_are_private_to_owner() {
    let parent = tempfile::tempdir().unwrap();
    let directory = parent.path().join("vault/data");
    let node = start(config(), &directory).await;
    node.request_snapshot().await.unwrap();
    node.shutdown().await.unwrap();
    assert_eq!(mode(&directory), 0o700);
    assert_eq!(mode(&directory.join("vault.snapshots")), 0o700);
    for entry in
        fs::read_dir(&directory).unwrap().chain(fs::read_dir(directory.join("vault.snapshots")).unwrap())
    {
        let path = entry.unwrap().path();
        assert!(path.is_dir() || mode(&path) == 0o600, "{}", path.display());
    }
}

#[tokio::test]
async fn directory_lock_is_exclusive() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    let second = DataDir::open(directory.path()).unwrap_err();
    assert!(matches!(second, DataDirError::InUse { .. }), "{second}");
    node.shutdown().await.unwrap();
    DataDir::open(directory.path()).unwrap();
}

#[tokio::test]
async fn rejects_data_from_other_node() {
    let directory = populated_directory().await;
    let mut other = config();
    other.node_id = 2;
    let refusal = start_error_with(other, directory.path()).await;
    assert!(matches!(refusal, DataDirError::OtherNode { found: 1, configured: 2 }), "{refusal}");
}

#[tokio::test]
async fn rejects_missing_log() {
    let directory = populated_directory().await;
    fs::remove_file(directory.path().join("vault.raft.log")).unwrap();
    assert!(matches!(refusal(directory.path()).await, DataDirError::LogMissing));
}

/// Regression: the node started as a new vault, and accepted its revoked bootstrap token again.
#[tokio::test]
async fn rejects_loss_of_both_log_and_state() {
    for lose in [|path| fs::remove_file(path), |path| fs::write(path, [])] {
        let directory = populated_directory().await;
        for file in [LOG, STATE] {
            lose(directory.path().join(file)).unwrap();
        }
        assert!(!check_files(directory.path()).unwrap().is_complete);
        assert!(matches!(refusal(directory.path()).await, DataDirError::LogMissing));
    }
}

/// Regression: a new node reported a lost log, and waited a minute to rebuild from its peers.
#[tokio::test]
async fn failed_read_is_reported_as_the_cause() {
    for image in [new_files(), used_files().await] {
        let mut refusals = 0;
        for successes in 0.. {
            let disk = RecordingDisk::with_contents(image.clone());
            disk.fail_read_after(successes);
            let result = try_start(config(), Arc::new(disk.clone())).await;
            let is_last = disk.is_read_failure_pending();
            match result {
                // The shutdown may meet the failure.
                Ok(node) => _ = node.shutdown().await,
                Err(error) => {
                    assert!(
                        !matches!(
                            error,
                            StartError::DataDir(DataDirError::LogMissing | DataDirError::Foreign { .. })
                        ),
                        "read {successes}: {error}"
                    );
                    refusals += u32::from(error.to_string().contains("injected read failure"));
                }
            }
            if is_last {
                break;
            }
        }
        assert!(refusals > 0);
    }
}

/// An empty log and an empty database, which [`DataDir`] creates before the first start.
fn new_files() -> Image {
    let disk = RecordingDisk::new();
    drop(redb::Builder::new().create_with_backend(disk.file(DatabaseFile::State)).unwrap());
    disk.contents()
}

async fn used_files() -> Image {
    let disk = RecordingDisk::new();
    disk.start(config()).await.shutdown().await.unwrap();
    disk.contents()
}

#[tokio::test]
async fn rejects_files_from_different_disks() {
    let (directory, other) = (populated_directory().await, tempfile::tempdir().unwrap());
    let mut config = config();
    config.random_ids.disk_id = [8; 16];
    start(config, other.path()).await.shutdown().await.unwrap();
    fs::copy(other.path().join("vault.raft.log"), directory.path().join("vault.raft.log")).unwrap();
    assert!(matches!(refusal(directory.path()).await, DataDirError::OtherDisk));
}

#[tokio::test]
async fn rejects_state_file_as_log() {
    let directory = populated_directory().await;
    fs::copy(directory.path().join("vault.redb"), directory.path().join("vault.raft.log")).unwrap();
    let refusal = refusal(directory.path()).await;
    assert!(matches!(refusal, DataDirError::Foreign { file: DatabaseFile::Log }), "{refusal}");
}

#[tokio::test]
async fn rejects_non_database_file() {
    let directory = populated_directory().await;
    fs::write(directory.path().join("vault.redb"), b"something else entirely").unwrap();
    let refusal = refusal(directory.path()).await;
    assert!(matches!(refusal, DataDirError::Unreadable { file: DatabaseFile::State, .. }), "{refusal}");
}

#[tokio::test]
async fn rejects_foreign_database() {
    let directory = populated_directory().await;
    let path = directory.path().join("vault.redb");
    fs::remove_file(&path).unwrap();
    let database = redb::Database::create(&path).unwrap();
    let transaction = database.begin_write().unwrap();
    transaction.open_table(redb::TableDefinition::<u64, u64>::new("theirs")).unwrap();
    transaction.commit().unwrap();
    drop(database);
    let refusal = refusal(directory.path()).await;
    assert!(matches!(refusal, DataDirError::Foreign { file: DatabaseFile::State }), "{refusal}");
}

#[tokio::test]
async fn rebuilds_missing_state_from_log() {
    let directory = populated_directory().await;
    fs::remove_file(directory.path().join("vault.redb")).unwrap();
    let node = start(config(), directory.path()).await;
    assert_eq!(rows(&node.view()), apply_all(&[create(1, 100)]));
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn two_nodes_can_share_directory() {
    let directory = tempfile::tempdir().unwrap();
    let open = |name: &str| DataDir::for_state_file(&directory.path().join(name));
    let (one, two) = (open("one.redb").unwrap(), open("two.redb").unwrap());
    assert!(open("one.redb").unwrap_err().to_string().contains("in use by another process"));
    assert_ne!(one.snapshots(), two.snapshots());
}
