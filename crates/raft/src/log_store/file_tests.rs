//! Model, corruption and golden tests for the log file.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use redb::StorageBackend;

use super::crashing_disk::CrashingDisk;
use super::file::{LogFile, LogWrite, RecoveredLog};
use super::fuzzing::forged;
use super::group::GroupHead;
use super::segments::{FILE_HEADER_BYTES, SEGMENT_BYTES};
use crate::disk::DataDirError;
use crate::disk::header::DiskIdentity;
use crate::identity::LineageId;
use crate::types::{CommittedLeaderId, EncodedProposal, Entry, EntryPayload, LogId, Vote};

const IDENTITY: DiskIdentity = DiskIdentity { node_id: 3, disk_id: *b"0123456789abcdef" };

fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId { term, node_id: 1 }, index }
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let proposal = EncodedProposal(Bytes::from(vec![u8::try_from(index % 251).unwrap(); bytes]));
    Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(proposal) }
}

fn try_open(disk: &CrashingDisk) -> Result<(LogFile, Option<DiskIdentity>), DataDirError> {
    LogFile::open(disk, &Arc::default())
}

fn open(disk: &CrashingDisk) -> LogFile {
    let (mut log, identity) = try_open(disk).unwrap();
    if identity.is_none() {
        log.initialise(&IDENTITY).unwrap();
    }
    log
}

/// The expected contents of the log.
#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    entries: BTreeMap<u64, Entry>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    boot_count: u64,
}

impl Model {
    fn from_log(log: &LogFile) -> Model {
        let RecoveredLog { vote, committed, purged, first_entry, .. } = log.recover().unwrap();
        let entries = log.read(first_entry.unwrap_or(0)..u64::MAX, usize::MAX).unwrap();
        let entries = entries.into_iter().map(|entry| (entry.log_id.index, entry)).collect();
        Model { entries, vote, committed, purged, boot_count: log.boot_count() }
    }

    fn end(&self) -> u64 {
        let last = self.entries.keys().next_back().copied();
        last.max(self.purged.map(|id| id.index)).map_or(0, |last| last + 1)
    }
}

/// One group of changes.
#[derive(Debug, Clone)]
enum Step {
    Append {
        count: u64,
        bytes: usize,
    },
    Replace {
        back: u64,
        bytes: usize,
    },
    PurgeAllBut(u64),
    /// Simulates installing a snapshot that is ahead of the log.
    SkipTo(u64),
    Vote(u64),
    Erase,
    Start,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..20_u64, 0..3_000_usize).prop_map(|(count, bytes)| Step::Append { count, bytes }),
        1 => (1..3_u64, 300_000..2_500_000_usize).prop_map(|(count, bytes)| Step::Append { count, bytes }),
        2 => (0..30_u64, 0..3_000_usize).prop_map(|(back, bytes)| Step::Replace { back, bytes }),
        2 => (0..30_u64).prop_map(Step::PurgeAllBut),
        1 => (1..50_u64).prop_map(Step::SkipTo),
        1 => (1..9_u64).prop_map(Step::Vote),
        1 => Just(Step::Start),
        2 => Just(Step::Erase),
    ]
}

/// Applies `step` to the log and the model. Returns whether the write succeeded.
fn perform(step: &Step, term: u64, log: &mut LogFile, model: &mut Model) -> bool {
    let end = model.end();
    let committed = LogWrite::Committed(log_id(term, end));
    model.committed = Some(log_id(term, end));
    let written = match *step {
        Step::Append { count, bytes } => {
            let entries: Vec<Entry> = (end..end + count).map(|index| entry(term, index, bytes)).collect();
            model.entries.extend(entries.iter().cloned().map(|entry| (entry.log_id.index, entry)));
            log.commit([LogWrite::Append(&entries), committed].into_iter())
        }
        Step::Replace { back, bytes } => {
            let from = end.saturating_sub(back).max(model.purged.map_or(0, |id| id.index + 1));
            model.entries.split_off(&from);
            let entries = [entry(term, from, bytes)];
            model.entries.insert(from, entry(term, from, bytes));
            log.commit([LogWrite::TruncateFrom(from), LogWrite::Append(&entries), committed].into_iter())
        }
        Step::PurgeAllBut(kept) if kept < end => {
            let purged = model.purged.max(Some(log_id(term, end - kept - 1)));
            model.purged = purged;
            model.entries = model.entries.split_off(&(purged.unwrap().index + 1));
            log.commit(purged.map(LogWrite::Purged).into_iter().chain([committed]))
        }
        Step::SkipTo(further) => {
            let purged = log_id(term, end + further);
            (model.purged, model.entries) = (Some(purged), BTreeMap::new());
            log.commit([LogWrite::Purged(purged), committed].into_iter())
        }
        Step::Vote(of) => {
            model.vote = Some(Vote::new(term, of));
            log.commit([LogWrite::Vote(Vote::new(term, of)), committed].into_iter())
        }
        Step::Erase => {
            model.committed = log.recover().unwrap().committed;
            log.erase_purged(0).map(drop)
        }
        Step::PurgeAllBut(_) | Step::Start => {
            model.committed = log.recover().unwrap().committed;
            model.boot_count += 1;
            log.increment_boot_count().map(drop)
        }
    };
    written.is_ok()
}

/// xorshift64
fn seeded_rng(seed: u64) -> impl FnMut() -> bool {
    let mut state = seed | 1;
    move || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.is_multiple_of(3)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    /// After a crash, the interrupted group is either complete or absent, and the log remains writable.
    #[test]
    fn log_matches_model_across_crashes(
        runs in prop::collection::vec((prop::collection::vec(step(), 1..12), 1..60_u64, any::<u64>()), 1..5),
    ) {
        let (mut disk, mut model, mut term) = (CrashingDisk::with_mark(), Model::default(), 1);
        open(&disk);
        for (steps, changes, seed) in runs {
            let mut log = open(&disk);
            prop_assert_eq!(&Model::from_log(&log), &model);
            disk.fail_after(changes);
            let mut before = model.clone();
            for step in &steps {
                term += 1;
                before = model.clone();
                if !perform(step, term, &mut log, &mut model) {
                    break;
                }
                prop_assert_eq!(&Model::from_log(&log), &model);
            }
            disk = if seed % 2 == 0 { disk.after_kill() } else { disk.after_power_cut(seeded_rng(seed)) };
            let found = Model::from_log(&open(&disk));
            prop_assert!(found == model || found == before, "the last group was not atomic");
            model = found;
        }
    }
}

/// The purged entries fill a free segment, and share another with the entry that stays.
#[test]
fn erasing_keeps_entries_across_crashes_and_leaves_no_purged_bytes() {
    let before = CrashingDisk::with_mark();
    let mut log = open(&before);
    for (index, bytes) in [(1, 1_100_000), (2, 100), (3, 100)] {
        log.commit([LogWrite::Append(&[entry(1, index, bytes)])].into_iter()).unwrap();
    }
    assert!(!log.erase_purged(3).unwrap());
    log.commit([LogWrite::Purged(log_id(1, 2))].into_iter()).unwrap();
    let expected = Model::from_log(&log);
    // Zeroing a segment takes 256 writes.
    for changes in [100].into_iter().chain(255..270) {
        let disk = before.after_kill();
        let mut log = open(&disk);
        disk.fail_after(changes);
        assert!(log.erase_purged(3).is_err() || changes > 260);
        let disk = disk.after_power_cut(seeded_rng(changes));
        let mut log = open(&disk);
        assert_eq!(Model::from_log(&log), expected, "after {changes} writes");
        assert!(log.erase_purged(3).unwrap());
        assert_eq!([1, 2, 3].map(|byte| disk.find(&[byte; 100]).len()), [0, 0, 1], "after {changes} writes");
        assert_eq!(Model::from_log(&open(&disk.after_kill())), expected);
    }
}

/// Creates a log of five groups, each with one recognizable entry.
fn five_groups() -> CrashingDisk {
    let disk = CrashingDisk::default();
    let mut log = open(&disk);
    for index in 1..=5 {
        log.commit([LogWrite::Append(&[entry(1, index, 100)])].into_iter()).unwrap();
    }
    disk
}

#[test]
fn rejects_corruption_before_tail() {
    for index in 1..=4 {
        let disk = five_groups();
        disk.damage(disk.find(&[index; 100])[0]);
        let refused = try_open(&disk).err().expect("opening should fail");
        assert!(matches!(refused, DataDirError::Damaged { .. }), "{refused}");
        assert!(refused.to_string().contains("is corrupt"), "{refused}");
    }
}

#[test]
fn discards_torn_last_group() {
    let disk = five_groups();
    disk.damage(disk.find(&[5; 100])[0]);
    let mut log = open(&disk);
    assert_eq!(log.recover().unwrap().last, Some(log_id(1, 4)));
    assert!(log.damage().torn_tail.is_some());
    log.commit([LogWrite::Append(&[entry(2, 5, 10)])].into_iter()).unwrap();
    assert_eq!(open(&disk).recover().unwrap().last, Some(log_id(2, 5)));
}

#[test]
fn rejects_corrupt_file_header() {
    for offset in [0, 9, 20, 511] {
        let disk = five_groups();
        disk.damage(offset);
        assert!(try_open(&disk).is_err(), "accepted a corrupt byte at {offset}");
    }
}

#[test]
fn reconstructs_corrupt_segment_header() {
    let disk = five_groups();
    let (intact, offset) = (Model::from_log(&open(&disk)), usize::try_from(FILE_HEADER_BYTES).unwrap());
    disk.damage(offset);
    let mut log = open(&disk);
    assert_eq!((Model::from_log(&log), log.damage().repairable.len()), (intact, 1));
    log.increment_boot_count().unwrap();
    assert!(open(&disk).damage().repairable.is_empty());
}

/// Slots are reused here, so they are out of order and the newest segments have no numbered neighbour.
#[test]
fn any_two_lost_segment_headers_are_reconstructed() {
    let disk = CrashingDisk::default();
    let mut log = open(&disk);
    for index in 1..=22 {
        let purge = (index >= 14).then(|| LogWrite::Purged(log_id(1, index - 1)));
        log.commit([LogWrite::Append(&[entry(1, index, 400_000)])].into_iter().chain(purge)).unwrap();
    }
    let (intact, slots) = (Model::from_log(&log), disk.len().unwrap() / SEGMENT_BYTES);
    for lost in (0..slots).flat_map(|first| (first..slots).map(move |second| [first, second])) {
        let disk = disk.after_kill();
        for slot in lost {
            disk.write(FILE_HEADER_BYTES + slot * SEGMENT_BYTES, &[0; 512]).unwrap();
        }
        assert!(Model::from_log(&open(&disk)) == intact, "slots {lost:?}");
    }
}

#[test]
fn discarded_group_does_not_return_when_its_slot_is_reused() {
    let disk = CrashingDisk::default();
    let append =
        |term, index| open(&disk).commit([LogWrite::Append(&[entry(term, index, 1_100_000)])].into_iter());
    append(1, 1).unwrap();
    append(1, 2).unwrap();
    disk.damage(500_000);
    for slot in [1, 2] {
        disk.write(FILE_HEADER_BYTES + slot * SEGMENT_BYTES, &[0; 512]).unwrap();
    }
    assert!(open(&disk).damage().torn_tail.is_some());
    append(2, 1).unwrap();
    assert_eq!(open(&disk).recover().unwrap().last, Some(log_id(2, 1)));
}

#[test]
fn rejects_inconsistent_group_with_valid_checksum() {
    let assert_refused = |edit: fn(&mut GroupHead), reason: &str| {
        let disk = forged::disk_with([forged::body(&entry(1, 1, 5), edit)]);
        let error = try_open(&disk).and_then(|(log, _)| Ok(log.recover()?)).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    };
    assert_refused(|head| head.record_bytes = vec![u32::MAX], "entry lengths don't match");
    assert_refused(|head| head.first_index = u64::MAX, "log index out of range");
    assert_refused(|head| head.first_index = u64::MAX - 1, "has index 1");
}

#[test]
fn v2_log_matches_golden_bytes() {
    let disk = CrashingDisk::default();
    let mut log = open(&disk);
    log.increment_boot_count().unwrap();
    let writes = [
        LogWrite::Lineage(LineageId([7; 16])),
        LogWrite::Vote(Vote::new_committed(2, 3)),
        LogWrite::Append(&[entry(2, 1, 5), entry(2, 2, 0)]),
        LogWrite::Committed(log_id(2, 1)),
    ];
    log.commit(writes.into_iter()).unwrap();
    log.commit([LogWrite::TruncateFrom(2), LogWrite::Purged(log_id(2, 1))].into_iter()).unwrap();

    let golden = include_str!("../../tests/vectors/log_2.hex");
    let written = disk.hex_without_zeros();
    assert_eq!(written, golden, "the file is now\n{written}");
    let reopened = open(&CrashingDisk::from_hex_without_zeros(golden));
    assert_eq!(Model::from_log(&reopened), Model::from_log(&log));
}

#[test]
fn sync_mark_matches_golden_bytes() {
    let disk = CrashingDisk::with_mark();
    let writes = [LogWrite::Vote(Vote::new_committed(2, 3)), LogWrite::Append(&[entry(2, 1, 5)])];
    open(&disk).commit(writes.into_iter()).unwrap();
    let written = disk.mark().unwrap().hex_without_zeros();
    assert_eq!(written, include_str!("../../tests/vectors/log_mark_1.hex"), "the file is now\n{written}");
}

#[test]
fn survives_power_loss_during_crash_recovery() {
    for changes in 0..4 {
        let disk = CrashingDisk::with_mark();
        let mut log = open(&disk);
        // The group is written, but not synced.
        disk.fail_after(1);
        log.commit([LogWrite::Append(&[entry(1, 0, 2_000)])].into_iter()).unwrap_err();
        disk.fail_after(changes);
        let _interrupted = try_open(&disk).map(|(mut log, _)| log.increment_boot_count());
        let mut is_first_sector = true;
        let disk = disk.after_power_cut(|| std::mem::take(&mut is_first_sector));
        assert_eq!(try_open(&disk).err().map(|error| error.to_string()), None, "after {changes} changes");
    }
}
