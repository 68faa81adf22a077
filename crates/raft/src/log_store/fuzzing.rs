//! Fuzz entry point for log recovery. A log file is too large to mutate directly, so the input describes one.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a panic reports a finding")]

mod damaged;
pub(super) mod forged;

use std::sync::Arc;

use super::crashing_disk::CrashingDisk;
use super::file::{LogFile, RecoveredLog};
use crate::disk::header::DiskIdentity;
use crate::fault::Fault;
use crate::types::{CommittedLeaderId, EncodedProposal, Entry, EntryPayload, LogId, Vote};

const IDENTITY: DiskIdentity = DiskIdentity { node_id: 1, disk_id: [7; 16] };

// The first byte of the input selects the scenario.
const FORGED: u8 = 0;
const DAMAGED: u8 = 1;
const DAMAGED_WITHOUT_MARK: u8 = 2;

/// Builds the log that `input` describes, and returns whether it could be recovered.
pub fn check(input: &[u8]) -> bool {
    match input {
        [FORGED, groups @ ..] => forged::check(groups),
        [DAMAGED, script @ ..] => damaged::check(&CrashingDisk::with_mark(), script),
        [DAMAGED_WITHOUT_MARK, script @ ..] => damaged::check(&CrashingDisk::default(), script),
        _ => false,
    }
}

/// Returns recoverable inputs for every scenario.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![[vec![FORGED], forged::seed()].concat()];
    for script in damaged::SEEDS {
        seeds.extend([DAMAGED, DAMAGED_WITHOUT_MARK].map(|mode| [&[mode], script.as_flattened()].concat()));
    }
    seeds
}

#[derive(Clone, Default, PartialEq)]
struct Contents {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: Vec<Entry>,
}

impl Contents {
    fn read(log: &LogFile) -> Result<Contents, Fault> {
        let RecoveredLog { vote, purged, first_entry, .. } = log.recover()?;
        Ok(Contents { vote, purged, entries: log.read(first_entry.unwrap_or(0)..u64::MAX, usize::MAX)? })
    }
}

fn create(disk: &CrashingDisk) -> LogFile {
    let (mut log, _) = LogFile::load(disk, &Arc::default()).unwrap();
    log.initialise(&IDENTITY).unwrap();
    log
}

/// Returns `None` if recovery refuses the log or reports missing entries.
fn open(disk: &CrashingDisk) -> Option<LogFile> {
    let (log, identity) = LogFile::load(disk, &Arc::default()).ok()?;
    (identity.is_some() && log.damage().gap.is_none()).then_some(log)
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    Entry {
        log_id: LogId { leader_id: CommittedLeaderId { term, node_id: 1 }, index },
        payload: EntryPayload::Normal(EncodedProposal(vec![term as u8; bytes].into())),
    }
}
