//! Groups with arbitrary contents and valid checksums. The input is a list of bodies, each after a one-byte length.

use redb::StorageBackend;

use super::{Contents, IDENTITY, create, entry, open};
use crate::encoding::Stored;
use crate::encoding::fuzzing::repair_record;
use crate::log_store::crashing_disk::CrashingDisk;
use crate::log_store::group::{ChecksumSeed, GroupHead, LogMetadata, NewGroup, frame};
use crate::log_store::segments::{FILE_HEADER_BYTES, HEADER_BYTES};
use crate::log_store::tail::after;
use crate::types::{Entry, Vote};

/// Few enough to fit in the first segment.
const GROUPS_MAX: usize = 8;

pub(super) fn check(mut input: &[u8]) -> bool {
    let bodies = std::iter::from_fn(|| {
        let length = usize::from(*input.split_off_first()?);
        Some(input.split_off(..length.min(input.len()))?.to_vec())
    });
    let Some(log) = open(&disk_with(bodies.take(GROUPS_MAX))) else { return false };
    let Ok(contents) = Contents::read(&log) else { return false };
    let indexes = contents.entries.iter().map(|entry| entry.log_id.index);
    assert!(indexes.clone().is_sorted_by(|a, b| a + 1 == *b), "the entries are not consecutive");
    assert!(indexes.clone().all(|index| (after(contents.purged)..u64::MAX).contains(&index)));
    true
}

pub(super) fn seed() -> Vec<u8> {
    let mut input = Vec::new();
    // Large indexes take eight bytes, so mutations reach the limit without changing any length.
    for index in u64::MAX - 4..u64::MAX - 1 {
        let body = body(&entry(1, index, 4), |_| ());
        input.push(body.len().try_into().unwrap());
        input.extend(body);
    }
    input
}

/// Returns the body of a group that appends `entry`, after `edit` has changed its head.
pub(in crate::log_store) fn body(entry: &Entry, edit: impl FnOnce(&mut GroupHead)) -> Vec<u8> {
    let metadata =
        LogMetadata { vote: Some(Vote::new(1, 1)), committed: Some(entry.log_id), ..LogMetadata::default() };
    let group = NewGroup { metadata, truncated_from: Some(entry.log_id.index), entries: vec![entry] };
    let mut head = group.encode(0, 0, ChecksumSeed::default()).unwrap().1.head;
    edit(&mut head);
    [minicbor::to_vec(head).unwrap(), entry.store(entry.log_id.index).unwrap()].concat()
}

pub(in crate::log_store) fn disk_with(bodies: impl IntoIterator<Item = Vec<u8>>) -> CrashingDisk {
    let disk = CrashingDisk::default();
    create(&disk);
    let mut stream = Vec::new();
    for mut body in bodies {
        repair_entries(&mut body);
        stream.extend(frame(&body, stream.len() as u64, ChecksumSeed::new(&IDENTITY)).unwrap());
    }
    disk.write(FILE_HEADER_BYTES + HEADER_BYTES, &stream).unwrap();
    disk
}

fn repair_entries(body: &mut [u8]) -> Option<()> {
    let mut decoder = minicbor::Decoder::new(body);
    let head: GroupHead = decoder.decode().ok()?;
    let head_bytes = decoder.position();
    let mut records = body.get_mut(head_bytes..)?;
    for (bytes, index) in head.record_bytes.into_iter().zip(head.first_index..=u64::MAX) {
        repair_record::<Entry>(records.split_off_mut(..bytes as usize)?, index);
    }
    Some(())
}
