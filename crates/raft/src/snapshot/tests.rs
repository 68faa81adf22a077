//! Tests for the snapshot format and directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::format::{SnapshotReader, SnapshotWriter};
use super::*;
use crate::disk::os_file_system;
use crate::fault::Fault;
use crate::types::{CommittedLeaderId, LogId, SnapshotMeta, StoredMembership};

fn meta() -> SnapshotMeta {
    let last = LogId { leader_id: CommittedLeaderId { term: 3, node_id: 1 }, index: 42 };
    SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::default() }
}

fn rows() -> Vec<(Vec<u8>, Vec<u8>)> {
    let row = |number: u8| {
        let (key, mut value) = (vec![number, 7], vec![number; usize::from(number)]);
        let checksum = xxhash_rust::xxh3::xxh3_64_with_seed(&[&key[..], &value].concat(), 2);
        value.extend(checksum.to_le_bytes());
        (key, value)
    };
    (0..20).map(row).collect()
}

fn snapshot(rows: &[(Vec<u8>, Vec<u8>)]) -> Vec<u8> {
    let mut writer = SnapshotWriter::begin(Vec::new(), &meta()).unwrap();
    for (key, value) in rows {
        writer.row(key, value).unwrap();
    }
    writer.finish().unwrap()
}

fn verify(directory: &Path, bytes: &[u8]) -> Result<VerifiedSnapshot, Fault> {
    let path = directory.join("snapshot");
    fs::write(&path, bytes).unwrap();
    SnapshotFile::open(os_file_system(), &path).unwrap().verify()
}

#[test]
fn v1_snapshot_matches_golden_bytes() {
    let bytes = snapshot(&[(b"a".to_vec(), b"1".to_vec()), (b"b".to_vec(), Vec::new())]);
    assert_eq!(hex::encode(bytes), include_str!("../../tests/vectors/snapshot_1.hex").trim());
}

#[test]
fn rows_round_trip() {
    let directory = tempfile::tempdir().unwrap();
    let verified = verify(directory.path(), &snapshot(&rows())).unwrap();
    assert_eq!(verified.meta(), &meta());
    let mut read = Vec::new();
    verified
        .for_each_row(|key, value| {
            read.push((key.to_vec(), value.to_vec()));
            Ok(())
        })
        .unwrap();
    assert_eq!(read, rows());
}

#[test]
fn accepts_empty_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    assert!(verify(directory.path(), &snapshot(&[])).is_ok());
}

#[test]
fn rejects_bit_flip_in_any_byte() {
    let directory = tempfile::tempdir().unwrap();
    let whole = snapshot(&rows());
    for byte in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[byte] ^= 1 << (byte % 8);
        assert!(verify(directory.path(), &damaged).is_err(), "byte {byte}");
    }
}

/// Regression: the digest covered a row that was already damaged, so a healthy node installed it.
#[test]
fn rejects_corrupt_row_with_valid_digest() {
    let directory = tempfile::tempdir().unwrap();
    let mut rows = rows();
    rows[5].1[0] ^= 1;
    let refusal = verify(directory.path(), &snapshot(&rows)).err().unwrap();
    assert!(refusal.to_string().contains("damaged row in table 0x05"), "{refusal}");
}

#[test]
fn rejects_truncated_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let whole = snapshot(&rows());
    for length in 0..whole.len() {
        assert!(verify(directory.path(), &whole[..length]).is_err(), "{length} bytes");
    }
}

#[test]
fn rejects_trailing_bytes() {
    let directory = tempfile::tempdir().unwrap();
    let mut longer = snapshot(&rows());
    longer.push(0);
    assert!(verify(directory.path(), &longer).is_err());
}

#[test]
fn rejects_oversized_length() {
    let mut bytes = snapshot(&[(b"a".to_vec(), b"1".to_vec())]);
    let header = snapshot(&[]).len() - 1 - 8 - 32;
    bytes[header + 5..header + 9].copy_from_slice(&u32::MAX.to_le_bytes());
    let reader = SnapshotReader::begin(bytes.as_slice()).unwrap();
    let refusal = reader.for_each_row(|_, _| Ok::<(), format::FormatError>(())).unwrap_err();
    assert_eq!(refusal.to_string(), "damaged snapshot: length out of bounds");
}

#[test]
fn rejects_newer_format() {
    let directory = tempfile::tempdir().unwrap();
    let mut later = snapshot(&rows());
    later[8] = 2;
    let refusal = verify(directory.path(), &later).err().unwrap();
    assert!(refusal.to_string().contains("format 2 is newer"), "{refusal}");
}

#[test]
fn open_removes_partial_files() {
    let directory = tempfile::tempdir().unwrap();
    SnapshotDir::open(os_file_system(), directory.path()).unwrap();
    let partial = directory.path().join("1-1.partial");
    fs::write(&partial, b"half").unwrap();
    SnapshotDir::open(os_file_system(), directory.path()).unwrap();
    assert!(!partial.exists());
}

#[test]
fn skips_unreadable_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let snapshots = SnapshotDir::open(os_file_system(), directory.path()).unwrap();
    fs::write(directory.path().join("1.hvsnap"), snapshot(&rows())).unwrap();
    fs::write(directory.path().join("2.hvsnap"), b"nothing").unwrap();
    let (newest, _) = snapshots.newest().unwrap().unwrap();
    assert_eq!(newest, meta());
}

fn names(directory: &Path) -> Vec<String> {
    let name = |entry: fs::DirEntry| entry.file_name().into_string().unwrap();
    fs::read_dir(directory).unwrap().map(|entry| name(entry.unwrap())).collect()
}

async fn received(snapshots: &Arc<SnapshotDir>, bytes: Vec<u8>) -> SnapshotFile {
    let mut incoming = snapshots.incoming().unwrap();
    for chunk in bytes.chunks(100) {
        incoming.write(Bytes::copy_from_slice(chunk)).await.unwrap();
    }
    incoming.finish().unwrap()
}

/// The file is not copied, and outlives its handle.
#[tokio::test]
async fn adopts_received_snapshot_by_rename() {
    let directory = tempfile::tempdir().unwrap();
    let snapshots = Arc::new(SnapshotDir::open(os_file_system(), directory.path()).unwrap());
    let file = received(&snapshots, snapshot(&rows())).await;
    let [partial] = names(directory.path()).try_into().unwrap();
    let inode = |name: &str| fs::metadata(directory.path().join(name)).unwrap().ino();
    let before = inode(&partial);
    assert_eq!(fs::metadata(directory.path().join(&partial)).unwrap().mode() & 0o777, 0o600);

    drop(snapshots.adopt(file.verify().unwrap()).unwrap());
    let [adopted] = names(directory.path()).try_into().unwrap();
    assert_ne!(adopted, partial);
    assert_eq!(inode(&adopted), before);
    assert_eq!(snapshots.newest().unwrap().unwrap().0, meta());
}

#[tokio::test]
async fn removes_unadopted_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let snapshots = Arc::new(SnapshotDir::open(os_file_system(), directory.path()).unwrap());
    let mut unfinished = snapshots.incoming().unwrap();
    unfinished.write(Bytes::from_static(b"half")).await.unwrap();
    let finished = received(&snapshots, b"no snapshot".to_vec()).await;
    assert_eq!(names(directory.path()).len(), 2);
    drop(unfinished);
    assert!(finished.verify().is_err());
    assert!(names(directory.path()).is_empty());
}

#[tokio::test]
async fn adopting_twice_keeps_one_file() {
    let directory = tempfile::tempdir().unwrap();
    let snapshots = Arc::new(SnapshotDir::open(os_file_system(), directory.path()).unwrap());
    for _ in 0..2 {
        let file = received(&snapshots, snapshot(&rows())).await;
        snapshots.adopt(file.verify().unwrap()).unwrap();
    }
    assert_eq!(names(directory.path()).len(), 1);
}
