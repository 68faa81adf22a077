//! Flushes that take many chunks.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::chunks::CHUNK_ROWS_MAX;
use super::*;
use crate::log_store::crashing_disk::CrashingDisk;
use crate::state::rows;
use crate::types::CommittedLeaderId;

/// They fill about 3 MiB of pages.
const ROWS: u32 = 3_000;
/// Its write buffer holds a chunk, but only a third of the rows.
const CACHE_BYTES: usize = 2 * 1024 * 1024;

fn open(disk: &CrashingDisk) -> StateFile {
    let (file, identity) = StateFile::open(disk, CACHE_BYTES, &Arc::default()).unwrap();
    if identity.is_none() {
        file.initialise(&DiskIdentity { node_id: 1, disk_id: [7; 16] }).unwrap();
    }
    file.recover().unwrap()
}

fn log_id(index: u8) -> Option<LogId> {
    Some(LogId { leader_id: CommittedLeaderId { term: 1, node_id: 1 }, index: index.into() })
}

/// Fills every row with `index`, as the entry of that index.
fn flush(file: &mut StateFile, index: u8) -> Result<(), Fault> {
    let changes = Changes::default();
    let rows = (0..ROWS).map(|number| (number.to_be_bytes().to_vec(), Some(vec![index; 900])));
    changes.add(Revision::after(None), rows);
    file.flush(&changes, log_id(index), StoredMembership::default())
}

fn disk_after_first_flush() -> CrashingDisk {
    let disk = CrashingDisk::default();
    flush(&mut open(&disk), 1).unwrap();
    disk
}

/// Returns the applied index, after checking that every row is from that entry.
fn whole_flush_on(disk: &CrashingDisk) -> u64 {
    let file = open(disk);
    let applied = file.durable().applied.unwrap().index;
    let table = file.database.begin_read().unwrap().open_table(ROWS_TABLE).unwrap();
    let stored = rows::scan(&table, &[], None, usize::MAX).unwrap();
    let entries = BTreeSet::from_iter(stored.iter().map(|(_, value)| u64::from(*value.first().unwrap())));
    assert_eq!((stored.len(), entries), (ROWS as usize, BTreeSet::from([applied])));
    applied
}

/// The file grows by doubling, so a third copy would make it 16 MiB.
#[test]
fn rewriting_all_rows_needs_two_copies() {
    let disk = CrashingDisk::default();
    let mut file = open(&disk);
    for index in 1..=6 {
        flush(&mut file, index).unwrap();
        let bytes = file.stats.state_file_bytes.get();
        assert!(bytes >> 20 <= 8, "{bytes} bytes");
    }
}

/// In one transaction, redb wrote each page that did not fit its cache a second time.
#[test]
fn flush_that_exceeds_the_cache_writes_each_page_once() {
    let disk = disk_after_first_flush();
    let mut file = open(&disk);
    disk.take_writes();
    flush(&mut file, 2).unwrap();
    let writes = disk.take_writes();
    let pages = BTreeSet::from_iter(&writes).len();
    assert!(pages * 4_096 > CACHE_BYTES, "{pages} pages");
    assert!(writes.len() < pages * 11 / 10, "{} writes of {pages} pages", writes.len());
}

/// Each step fails a later write, until the flush succeeds.
#[test]
fn crash_or_failed_write_keeps_all_chunks_or_none() {
    let before = disk_after_first_flush();
    let mut failures = 0;
    loop {
        let disk = before.after_kill();
        let mut file = open(&disk);
        disk.fail_after(failures * 71);
        let result = flush(&mut file, 2);
        let mut sectors = 0..;
        let crashed = [disk.after_kill(), disk.after_power_cut(|| sectors.next().unwrap() % 3 == 0)];
        // The disk works again by the time that the file is closed.
        disk.fail_after(u64::MAX);
        drop(file);
        for image in crashed.iter().chain([&disk]) {
            let applied = whole_flush_on(image);
            assert!(applied == 2 || result.is_err(), "lost a flush that succeeded");
        }
        if result.is_ok() {
            break;
        }
        failures += 1;
    }
    assert!(failures > 8, "only {failures} failures, for about as many chunks");
}

/// Commits two chunks of the second entry, and then stops.
fn stop_between_chunks(file: &mut StateFile, stop: fn() -> Result<(), Fault>) -> Result<(), Fault> {
    file.persist(log_id(2), StoredMembership::default(), |chunks| {
        for number in (0..ROWS).take(2 * CHUNK_ROWS_MAX) {
            chunks.add(&number.to_be_bytes(), Some(&[2; 900]))?;
        }
        stop()
    })
}

/// redb knows nothing of such an error, and would persist the chunks with the next commit or when it is closed.
#[test]
fn other_error_between_chunks_keeps_none() {
    let disk = disk_after_first_flush();
    let mut file = open(&disk);
    let damaged = || Err(Fault::Snapshot("damaged".to_owned()));
    assert!(matches!(stop_between_chunks(&mut file, damaged), Err(Fault::Snapshot(_))));
    let refusal = flush(&mut file, 3).unwrap_err().to_string();
    assert!(refusal.contains("an earlier change of the file was not completed"), "{refusal}");
    drop(file);
    assert_eq!(whole_flush_on(&disk), 1);
}

#[test]
fn panic_between_chunks_keeps_none() {
    let disk = disk_after_first_flush();
    let mut file = open(&disk);
    let interrupted = AssertUnwindSafe(|| stop_between_chunks(&mut file, || panic!("injected")));
    assert_eq!(catch_unwind(interrupted).unwrap_err().downcast_ref(), Some(&"injected"));
    drop(file);
    assert_eq!(whole_flush_on(&disk), 1);
}

/// Readers write committed pages back, and redb ignores their errors. One that also synced would hide a lost write.
#[test]
fn reader_between_chunks_never_syncs() {
    let disk = disk_after_first_flush();
    let mut file = open(&disk);
    let view = file.durable().clone();
    let stats = Arc::clone(&file.stats);
    let read_all = || (0..ROWS).for_each(|number| drop(view.table.get(&number.to_be_bytes()).unwrap()));
    let flushed = file.persist(log_id(2), StoredMembership::default(), |chunks| {
        (0..ROWS).try_for_each(|number| chunks.add(&number.to_be_bytes(), Some(&[2; 900])))?;
        disk.take_writes();
        let syncs = stats.state_syncs.get();
        std::thread::scope(|scope| drop(scope.spawn(read_all)));
        assert!(disk.take_writes().len() > 64, "the reader wrote too little for a sync to be due");
        assert_eq!(stats.state_syncs.get(), syncs);
        Ok(())
    });
    flushed.unwrap();
    drop(file);
    assert_eq!(whole_flush_on(&disk), 2);
}

#[test]
fn failed_sync_is_never_retried() {
    use redb::StorageBackend;

    let disk = CrashingDisk::default();
    let storage = open_storage(&disk, DatabaseFile::State, &Arc::default()).unwrap();
    disk.fail_after(0);
    assert!(storage.sync_data().unwrap_err().to_string().contains("the process was killed"));
    disk.fail_after(u64::MAX);
    assert!(storage.sync_data().unwrap_err().to_string().contains("was not completed"));
}
