//! RPC methods and caller identification.

use minicbor::{Decode, Encode};

use crate::encoding::VoteRecord;
use crate::identity::{Boot, LineageId};

/// An RPC method between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    Heartbeat,
    Vote,
    /// Checks whether a vote would be granted.
    PreVote,
    Append,
    Snapshot,
    TransferLeader,
    Propose,
    ReadIndex,
    ChangeMembers,
    /// An opaque application request.
    App,
}

impl Call {
    pub(crate) const ALL: [Call; 10] = [
        Call::Heartbeat,
        Call::Vote,
        Call::PreVote,
        Call::Append,
        Call::Snapshot,
        Call::TransferLeader,
        Call::Propose,
        Call::ReadIndex,
        Call::ChangeMembers,
        Call::App,
    ];

    /// The HTTP/2 request path. Part of the wire format.
    pub(crate) const fn path(self) -> &'static str {
        match self {
            Call::Heartbeat => "/hyperion.vault.Node/Beat",
            Call::Vote => "/hyperion.vault.Node/Vote",
            Call::PreVote => "/hyperion.vault.Node/PreVote",
            Call::Append => "/hyperion.vault.Node/Append",
            Call::Snapshot => "/hyperion.vault.Node/Snapshot",
            Call::TransferLeader => "/hyperion.vault.Node/TransferLeader",
            Call::Propose => "/hyperion.vault.Node/Propose",
            Call::ReadIndex => "/hyperion.vault.Node/ReadIndex",
            Call::ChangeMembers => "/hyperion.vault.Node/ChangeMembers",
            Call::App => "/hyperion.vault.Node/Ask",
        }
    }

    pub(crate) fn from_path(path: &str) -> Option<Call> {
        Call::ALL.into_iter().find(|call| call.path() == path)
    }
}

/// Identifies the sender and the target at the start of every call.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Caller {
    /// The sender's cluster lineage, if it has one.
    #[n(0)]
    pub(crate) lineage_id: Option<LineageId>,
    #[n(1)]
    pub(crate) from: u64,
    #[n(2)]
    pub(crate) boot: Boot,
    #[n(3)]
    pub(crate) to: u64,
    /// The target's expected boot. Absent in heartbeats, which are used to discover it.
    #[n(4)]
    pub(crate) to_boot: Option<Boot>,
    /// In a request for a read index, the sender's stored vote from after its reads began.
    #[n(5)]
    pub(crate) vote: Option<VoteRecord>,
}
