//! Tests for snapshot transfer.

use std::fs;
use std::path::Path;

use openraft::errors::{ReplicationClosed, StreamingError};
use openraft::network::RaftNetworkV2;
use openraft::type_config::alias::SnapshotOf;

use super::*;
use crate::disk::os_file_system;
use crate::message::{SnapshotHeader, frame};
use crate::snapshot::SnapshotFile;
use crate::types::{SnapshotMeta, StoredMembership};

/// Generates data in which every chunk is distinct.
fn test_data(length: usize) -> Vec<u8> {
    (0_u32..).flat_map(|number| number.wrapping_mul(2_654_435_761).to_le_bytes()).take(length).collect()
}

fn snapshot(path: &Path, bytes: &[u8]) -> SnapshotOf<TypeConfig, SnapshotFile> {
    fs::write(path, bytes).unwrap();
    let meta = SnapshotMeta { last_log_id: Some(log_id(9)), last_membership: StoredMembership::default() };
    SnapshotOf::<TypeConfig, SnapshotFile> {
        meta,
        snapshot: SnapshotFile::open(os_file_system(), path).unwrap(),
    }
}

fn files_left(callee: &Callee) -> usize {
    fs::read_dir(callee.node.directory.path()).unwrap().count()
}

async fn send(sender: &mut Sender, bytes: &[u8]) -> Result<(), StreamingError<TypeConfig>> {
    let directory = tempfile::tempdir().unwrap();
    let snapshot = snapshot(&directory.path().join("sent"), bytes);
    let sent =
        sender.network.full_snapshot(leader(), snapshot, std::future::pending(), rpc_option(CALL_TIMEOUT));
    sent.await.map(|response| assert_eq!(response.vote, leader()))
}

#[tokio::test]
async fn transfers_snapshot_and_removes_temp_file() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    for length in [0, 1, 256 * 1024, 5 * 1024 * 1024 + 3] {
        let sent = test_data(length);
        send(&mut sender, &sent).await.unwrap();
        let installed = callee.node.installed.lock().pop().unwrap();
        assert!(installed == sent, "{length} bytes");
        assert_eq!(*sender.routes.acknowledged.lock(), Some(log_id(9)));
    }
    assert_eq!(files_left(&callee), 0);
}

#[tokio::test]
async fn rejection_aborts_transfer() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    callee.node.reject(Rejection::OtherBoot);
    let refused = send(&mut sender, &test_data(20 * 1024 * 1024)).await;
    assert!(matches!(refused, Err(StreamingError::Unreachable(_))), "{refused:?}");
    assert!(*sender.routes.invalidated.lock());
    assert_eq!(files_left(&callee), 0);
}

#[tokio::test]
async fn cancellation_aborts_transfer() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    callee.node.paused.send_replace(true);
    let directory = tempfile::tempdir().unwrap();
    let snapshot = snapshot(&directory.path().join("sent"), &test_data(1_000_000));
    let cancel = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        ReplicationClosed::new("no longer leading")
    };
    let result = sender.network.full_snapshot(leader(), snapshot, cancel, rpc_option(CALL_TIMEOUT)).await;
    assert!(matches!(result, Err(StreamingError::Closed(_))), "{result:?}");
}

#[tokio::test]
async fn stalled_transfer_times_out() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    callee.node.paused.send_replace(true);
    let directory = tempfile::tempdir().unwrap();
    let snapshot = snapshot(&directory.path().join("sent"), &test_data(20 * 1024 * 1024));
    let limit = rpc_option(Duration::from_millis(400));
    let result = sender.network.full_snapshot(leader(), snapshot, std::future::pending(), limit).await;
    assert!(matches!(result, Err(StreamingError::Timeout(_))), "{result:?}");
}

/// Sends raw chunks after a header with the given length.
async fn send_frames(callee: &Callee, chunks: Vec<Bytes>, declared_length: u64) -> Result<(), CallError> {
    let header = frame::call(caller(), SnapshotHeader { vote: leader(), bytes: declared_length }).unwrap();
    let to = callee.connection(TransportSecurity::Plain);
    let sent = to.snapshot(futures::stream::iter([header]).chain(futures::stream::iter(chunks))).await;
    sent.map(drop)
}

#[tokio::test]
async fn rejects_length_mismatch() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let chunk = Bytes::from(test_data(1_000));
    for declared_length in [2_000, 999] {
        let refused = send_frames(&callee, vec![chunk.clone()], declared_length).await;
        let malformed = matches!(refused, Err(CallError::Rejected(Rejection::Malformed(_))));
        assert!(malformed, "{declared_length} announced: {refused:?}");
    }
    assert!(send_frames(&callee, vec![chunk.clone(); 2], 2_000).await.is_ok());
    assert_eq!(files_left(&callee), 0);
}

#[tokio::test]
async fn rejects_snapshot_larger_than_disk() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let refused = send_frames(&callee, Vec::new(), u64::MAX / 4).await;
    assert_eq!(refused, Err(CallError::Rejected(Rejection::DiskFull)));
    assert_eq!(files_left(&callee), 0);
}
