//! Local Raft status for operators.

use openraft::async_runtime::watch::WatchReceiver;

use crate::consensus::Consensus;
use crate::fault::Fault;
use crate::message::Role;
use crate::state::StateHandle;

/// A node's Raft status. An index is `None` if no such entry exists yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeStatus {
    /// The node's ID.
    pub node_id: u64,
    /// The latest term it has seen.
    pub term: u64,
    /// The node's Raft role.
    pub role: Role,
    /// The leader, if it knows one.
    pub leader: Option<u64>,
    /// The last entry in its log.
    pub last_log_index: Option<u64>,
    /// The last entry known to be committed.
    pub committed_index: Option<u64>,
    /// The last applied entry.
    pub applied_index: Option<u64>,
    /// The last entry that is durable in the state file.
    pub durable_index: Option<u64>,
    /// The last entry that its snapshot covers.
    pub snapshot_index: Option<u64>,
    /// The last entry purged from the log.
    pub purged_index: Option<u64>,
    /// The fault that halted the node, if any.
    pub fault: Option<String>,
}

impl NodeStatus {
    pub(super) fn new(consensus: &Consensus, state: &StateHandle) -> NodeStatus {
        let metrics = consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (role, leader) = consensus.position(&metrics);
        NodeStatus {
            node_id: metrics.id,
            term: metrics.current_term,
            role,
            leader,
            last_log_index: metrics.last_log_index,
            committed_index: metrics.local_committed.map(|id| id.index),
            applied_index: state.view().applied_index(),
            durable_index: state.durable_index(),
            snapshot_index: metrics.snapshot.map(|id| id.index),
            purged_index: metrics.purged.map(|id| id.index),
            fault: consensus.fault().map(Fault::to_string),
        }
    }
}
