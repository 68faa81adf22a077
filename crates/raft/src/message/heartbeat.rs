//! Heartbeat responses, in which a node reports its status.
//!
//! All nodes exchange these, including non-members. They are separate from Raft's heartbeats, which are empty
//! appends.

use hyperion_vault_cluster::{Impairment, Role};
use hyperion_vault_core::time::Timestamp;
use minicbor::{Decode, Encode};
use openraft::ServerState;

use super::fitness::FitnessReport;
use super::frame::WireMessage;
use crate::encoding::{LogIdRecord, Stored, VoteRecord};
use crate::identity::{Boot, LineageId};
use crate::types::{LogId, Vote};

pub(crate) fn role_of(state: ServerState) -> Role {
    match state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}

/// A node's self-reported status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HeartbeatResponse {
    pub(crate) node_id: u64,
    pub(crate) boot: Boot,
    pub(crate) lineage_id: Option<LineageId>,
    /// The node's local wall clock.
    pub(crate) clock: Timestamp,
    pub(crate) role: Role,
    pub(crate) leader: Option<u64>,
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    pub(crate) applied_index: Option<u64>,
    /// The highest feature level that the node supports.
    pub(crate) feature_level: u32,
    /// The release version, for display. At most [`VERSION_BYTES_MAX`] long.
    pub(crate) version: String,
    /// Whether the node's disk is nearly full.
    pub(crate) is_full: bool,
    /// The free space on the node's disk. Older releases don't report it.
    pub(crate) free_bytes: Option<u64>,
    /// Whether the node has evidence that the process of the leader in `vote` has exited.
    pub(crate) has_leader_exited: bool,
    /// Whether the node leads, but has been unable to commit for several seconds.
    pub(crate) has_stalled_commits: bool,
    /// Absent before the node's first probe of the KMS. Older releases don't report it.
    pub(crate) kms: Option<KmsReport>,
    /// Older releases don't report it.
    pub(crate) fitness: Option<FitnessReport>,
}

impl HeartbeatResponse {
    /// The node's most severe impairment, as far as its release reports it.
    pub(crate) fn impairment(&self) -> Option<Impairment> {
        match &self.fitness {
            Some(fitness) => fitness.impairment,
            None if self.is_full => Some(Impairment::DiskFull),
            None => self.lacks_kms().then_some(Impairment::Kms),
        }
    }

    pub(crate) fn is_keyless(&self) -> bool {
        self.kms.is_some_and(|kms| kms.is_keyless)
    }

    pub(crate) fn lacks_kms(&self) -> bool {
        self.kms.is_some_and(|kms| !kms.is_usable)
    }
}

/// A node's access to the KMS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KmsReport {
    #[n(0)]
    pub(crate) is_usable: bool,
    /// Present if a node without the KMS may leave its work to this one.
    #[n(1)]
    pub(crate) passed: Option<PassedTests>,
    /// Whether the node lacks even the integrity key.
    #[n(2)]
    pub(crate) is_keyless: bool,
}

/// The latest period in which a node tested the KMS continuously, without a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PassedTests {
    #[n(0)]
    pub(crate) from_ms_ago: u64,
    #[n(1)]
    pub(crate) to_ms_ago: u64,
}

const VERSION_BYTES_MAX: usize = 64;

#[derive(Encode, Decode)]
pub(crate) struct HeartbeatRecord {
    #[n(0)]
    node_id: u64,
    #[n(1)]
    boot: Boot,
    #[n(2)]
    lineage_id: Option<LineageId>,
    #[n(3)]
    clock: Timestamp,
    #[n(4)]
    role: RoleRecord,
    #[n(5)]
    leader: Option<u64>,
    #[n(6)]
    vote: VoteRecord,
    #[n(7)]
    last_log_id: Option<LogIdRecord>,
    #[n(8)]
    applied_index: Option<u64>,
    #[n(9)]
    feature_level: u32,
    #[n(10)]
    version: String,
    /// Omitted when false, and by older releases.
    #[n(11)]
    is_full: Option<bool>,
    /// Omitted when false, and by older releases.
    #[n(12)]
    has_leader_exited: Option<bool>,
    /// Omitted when false, and by older releases.
    #[n(13)]
    has_stalled_commits: Option<bool>,
    #[n(14)]
    free_bytes: Option<u64>,
    #[n(15)]
    kms: Option<KmsReport>,
    #[n(16)]
    fitness: Option<FitnessReport>,
}

#[derive(Encode, Decode)]
#[cbor(index_only)]
enum RoleRecord {
    #[n(0)]
    Learner,
    #[n(1)]
    Follower,
    #[n(2)]
    Candidate,
    #[n(3)]
    Leader,
    #[n(4)]
    Stopped,
}

impl From<Role> for RoleRecord {
    fn from(role: Role) -> RoleRecord {
        match role {
            Role::Learner => RoleRecord::Learner,
            Role::Follower => RoleRecord::Follower,
            Role::Candidate => RoleRecord::Candidate,
            Role::Leader => RoleRecord::Leader,
            Role::Stopped => RoleRecord::Stopped,
        }
    }
}

impl From<RoleRecord> for Role {
    fn from(role: RoleRecord) -> Role {
        match role {
            RoleRecord::Learner => Role::Learner,
            RoleRecord::Follower => Role::Follower,
            RoleRecord::Candidate => Role::Candidate,
            RoleRecord::Leader => Role::Leader,
            RoleRecord::Stopped => Role::Stopped,
        }
    }
}

impl WireMessage for HeartbeatResponse {
    type Record = HeartbeatRecord;

    fn into_record(self) -> HeartbeatRecord {
        HeartbeatRecord {
            node_id: self.node_id,
            boot: self.boot,
            lineage_id: self.lineage_id,
            clock: self.clock,
            role: self.role.into(),
            leader: self.leader,
            vote: self.vote.to_record(),
            last_log_id: self.last_log_id.as_ref().map(LogIdRecord::from),
            applied_index: self.applied_index,
            feature_level: self.feature_level,
            version: self.version,
            is_full: self.is_full.then_some(true),
            free_bytes: self.free_bytes,
            has_leader_exited: self.has_leader_exited.then_some(true),
            has_stalled_commits: self.has_stalled_commits.then_some(true),
            kms: self.kms,
            fitness: self.fitness,
        }
    }

    fn from_record(record: HeartbeatRecord) -> Result<HeartbeatResponse, &'static str> {
        if record.version.len() > VERSION_BYTES_MAX {
            return Err("version string is too long");
        }
        Ok(HeartbeatResponse {
            node_id: record.node_id,
            boot: record.boot,
            lineage_id: record.lineage_id,
            clock: record.clock,
            role: record.role.into(),
            leader: record.leader,
            vote: Vote::from_record(record.vote)?,
            last_log_id: record.last_log_id.map(Into::into),
            applied_index: record.applied_index,
            feature_level: record.feature_level,
            version: record.version,
            is_full: record.is_full == Some(true),
            free_bytes: record.free_bytes,
            has_leader_exited: record.has_leader_exited == Some(true),
            has_stalled_commits: record.has_stalled_commits == Some(true),
            kms: record.kms,
            fitness: record.fitness,
        })
    }
}
