//! Converts a stopped node to a single-node cluster after permanent quorum loss.
//!
//! The whole local log is kept, so uncommitted entries become committed, and acknowledged entries that never reached
//! this node are lost. Recover the most up-to-date surviving node.
//!
//! Recovery starts a new lineage. Former members are rejected until they rejoin with empty disks, and stop
//! serving once they see it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::disk::{DataDir, DataDirError, Disk};
use crate::fault::Fault;
use crate::identity::{Boot, LineageId};
use crate::log_store::{LogFile, RecoveredLog};
use crate::state::StateFile;
use crate::stats::StorageStats;
use crate::types::{CommittedLeaderId, Entry, EntryPayload, LogId, MemberNode, Membership, Vote};

/// Maximum size of each log read.
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A small page cache suffices, because few rows are read.
pub(super) const STATE_CACHE_BYTES: usize = 4 * 1024 * 1024;

/// The result of [`recover`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// The only remaining member.
    pub node_id: u64,
    /// The new cluster lineage.
    pub lineage_id: LineageId,
    /// The previous members, including this node. The others must rejoin with empty disks.
    pub former_members: Vec<u64>,
    /// The last entry that was kept.
    pub last_log_index: u64,
}

/// An error recovering or inspecting a stopped node.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The files are inaccessible, damaged or mismatched.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// There is nothing to recover.
    #[error("the data directory is not part of a cluster")]
    NoCluster,
    /// The files need a repair before they can be read.
    #[error("the data directory is damaged ({0}); use another node's, or run `cluster check` for the repair")]
    Damaged(String),
    /// Reading or writing the files failed.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// Atomically makes a stopped node the only member of its cluster. `random` goes into the new lineage ID. Blocks.
///
/// # Errors
/// [`RecoverError`].
pub fn recover(disk: &dyn Disk, random: [u8; 16]) -> Result<Recovery, RecoverError> {
    let stats = Arc::new(StorageStats::default());
    let (mut log, log_identity) = LogFile::load(disk, &stats)?;
    let (state, state_identity) = StateFile::open(disk, STATE_CACHE_BYTES, &stats)?;
    let identity = match (log_identity, state_identity) {
        (Some(log), Some(state)) if log == state => log,
        (Some(_), Some(_)) => return Err(DataDirError::OtherDisk.into()),
        (None, Some(_)) => return Err(DataDirError::LogMissing.into()),
        (_, None) => return Err(RecoverError::NoCluster),
    };
    let state = state.recover()?;
    let view = state.durable().view()?;
    log.close_gap(view.applied())?;
    let written = log.recover()?;
    let last = written.last.max(view.applied()).ok_or(RecoverError::NoCluster)?;
    let members = last_membership(&log, &written, view.applied())?
        .unwrap_or_else(|| view.membership().membership().clone());

    // Recovery counts as a boot, so the next start is recognized as a restart.
    let boot = Boot { disk_id: identity.disk_id, count: log.increment_boot_count()?, nonce: 0 };
    let plan = RecoveryPlan { node_id: identity.node_id, boot, members, last };
    let entry = plan.entry(written.vote)?;
    let lineage_id = written.lineage_id.map_or(LineageId(random), |former| former.successor(random));
    log.begin_lineage(last, &entry, lineage_id)?;
    drop(view);
    log.close()?;
    state.close()?;
    Ok(plan.recovery(lineage_id))
}

/// Returns the addresses of a stopped node's fellow members by their IDs, and changes no file. Blocks.
///
/// # Errors
/// [`RecoverError`].
pub fn peers_offline(files: &DataDir) -> Result<BTreeMap<u64, String>, RecoverError> {
    let disk = files.read_only();
    let stats = Arc::new(StorageStats::default());
    let (mut log, identity) = LogFile::load(&disk, &stats)?;
    let own = identity.ok_or(DataDirError::LogMissing)?.node_id;
    let (state, _) = StateFile::open(&disk, STATE_CACHE_BYTES, &stats)?;
    let state = state.recover()?;
    let view = state.durable().view()?;
    log.close_gap(view.applied())?;
    let written = log.recover()?;
    let members = last_membership(&log, &written, view.applied())?
        .unwrap_or_else(|| view.membership().membership().clone());
    let others = members.nodes().filter(|(id, _)| **id != own);
    Ok(others.map(|(id, member)| (*id, member.address.clone())).collect())
}

/// Inputs for the membership entry that recovery appends.
struct RecoveryPlan {
    node_id: u64,
    boot: Boot,
    members: Membership,
    last: LogId,
}

impl RecoveryPlan {
    fn term(&self, vote: Option<Vote>) -> u64 {
        let voted = vote.map_or(0, |vote| vote.leader_id.term);
        voted.max(self.last.leader_id.term).saturating_add(1)
    }

    /// Builds a single-voter membership entry in a new term led by this node.
    fn entry(&self, vote: Option<Vote>) -> Result<Entry, Fault> {
        let leader_id = CommittedLeaderId { term: self.term(vote), node_id: self.node_id };
        let index = self.last.index.saturating_add(1);
        let address = self.members.get_node(&self.node_id).map(|member| member.address.clone());
        let member = MemberNode { address: address.unwrap_or_default(), boot: Some(self.boot), votes: true };
        let voters = vec![BTreeSet::from([self.node_id])];
        let alone = Membership::new(voters, BTreeMap::from([(self.node_id, member)]))
            .map_err(|error| Fault::Log(error.to_string()))?;
        Ok(Entry { log_id: LogId { leader_id, index }, payload: EntryPayload::Membership(alone) })
    }

    fn recovery(&self, lineage_id: LineageId) -> Recovery {
        Recovery {
            node_id: self.node_id,
            lineage_id,
            former_members: self.members.nodes().map(|(id, _)| *id).collect(),
            last_log_index: self.last.index,
        }
    }
}

/// Returns the latest unapplied membership in the log, committed or not.
pub(super) fn last_membership(
    log: &LogFile,
    written: &RecoveredLog,
    applied: Option<LogId>,
) -> Result<Option<Membership>, Fault> {
    let after = |id: Option<LogId>| id.map_or(0, |id| id.index.saturating_add(1));
    let mut next = after(applied.max(written.purged));
    let end = after(written.last);
    let mut found = None;
    while next < end {
        let entries = log.read(next..end, READ_BYTES_MAX)?;
        next = after(entries.last().map(|entry| entry.log_id)).max(next.saturating_add(1));
        for entry in entries {
            if let EntryPayload::Membership(membership) = entry.payload {
                found = Some(membership);
            }
        }
    }
    Ok(found)
}
