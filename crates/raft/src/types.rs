//! openraft's type configuration and the application types that it carries.

use std::fmt;

use bytes::Bytes;
use hyperion_vault_core::state::{Origin, Outcome};

use crate::executor::ConsensusRuntime;
use crate::identity::Boot;

openraft::declare_raft_types!(
    /// Uses openraft's default leader ID, under which the higher node ID wins within a term. A split vote therefore
    /// doesn't need a new term.
    pub(crate) TypeConfig:
        D = EncodedProposal,
        R = Response,
        NodeId = u64,
        Node = MemberNode,
        AsyncRuntime = ConsensusRuntime,
);

pub(crate) type CommittedLeaderId = openraft::type_config::alias::CommittedLeaderIdOf<TypeConfig>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<TypeConfig>;
pub(crate) type EntryPayload = openraft::type_config::alias::PayloadOf<TypeConfig>;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, MemberNode>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;

/// Whether the entry was proposed by the leader of `vote` or an earlier one.
pub(crate) fn is_within(entry: &LogId, vote: &Vote) -> bool {
    (entry.leader_id.term, entry.leader_id.node_id) <= (vote.leader_id.term, vote.leader_id.node_id)
}

/// Estimated memory per entry, excluding its proposal.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// Estimates an entry's memory use.
pub(crate) fn entry_bytes(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    };
    payload.saturating_add(ENTRY_OVERHEAD_BYTES)
}

/// A member's record. It is part of the Raft membership, so the two change atomically.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct MemberNode {
    /// The Raft `host:port`, or empty if the member has no listener.
    pub(crate) address: String,
    /// The last admitted boot, or `None` if the member has never been reached.
    pub(crate) boot: Option<Boot>,
    /// Whether the member is a voter or awaits promotion.
    pub(crate) votes: bool,
}

/// A proposal that the leader has encoded. It is decoded only when applied.
///
/// `Debug` and `Display` show only its length.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct EncodedProposal(pub(crate) Bytes);

impl fmt::Debug for EncodedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EncodedProposal({} bytes)", self.0.len())
    }
}

impl fmt::Display for EncodedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The result of applying an entry.
#[derive(Debug, Clone)]
pub(crate) struct Response {
    pub(crate) log_index: u64,
    /// `None` for blank and membership entries.
    pub(crate) proposal: Option<AppliedProposal>,
}

#[derive(Debug, Clone)]
pub(crate) struct AppliedProposal {
    pub(crate) origin: Option<Origin>,
    pub(crate) outcome: Outcome,
}
