//! Heartbeats, callers and members for tests.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::time::Timestamp;

use crate::identity::{Boot, LineageId};
use crate::message::{Caller, HeartbeatResponse, Role};
use crate::types::{CommittedLeaderId, LogId, MemberNode, Membership, StoredMembership, Vote};

pub(crate) const CLUSTER: LineageId = LineageId([7; 16]);
pub(crate) const OTHER_CLUSTER: LineageId = LineageId([8; 16]);

pub(crate) fn boot(disk: u8, count: u64) -> Boot {
    Boot { disk_id: [disk; 16], count, nonce: count.wrapping_mul(1_000).wrapping_add(u64::from(disk)) }
}

/// The boot that [`heartbeat`] and [`members`] use for node `id`.
pub(crate) fn node_boot(id: u64) -> Boot {
    boot(u8::try_from(id).unwrap(), 1)
}

/// A log ID with node 1 as the leader.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId { term, node_id: 1 }, index }
}

pub(crate) fn member(address: &str, boot: Option<Boot>) -> MemberNode {
    MemberNode { address: address.to_owned(), boot, votes: true }
}

pub(crate) fn node_address(id: u64) -> String {
    format!("node-{id}:7000")
}

/// A follower of [`CLUSTER`] that has 100 entries of term 3.
pub(crate) fn heartbeat(node_id: u64) -> HeartbeatResponse {
    HeartbeatResponse {
        node_id,
        boot: node_boot(node_id),
        lineage_id: Some(CLUSTER),
        clock: Timestamp::from_unix_ms(1_000_000),
        role: Role::Follower,
        leader: Some(1),
        vote: Vote::new_committed(3, 1),
        last_log_id: Some(log_id(3, 100)),
        applied_index: Some(100),
        feature_level: 2,
        version: "1.0.0".to_owned(),
        is_full: false,
        free_bytes: None,
        has_leader_exited: false,
        has_stalled_commits: false,
        kms: None,
        fitness: None,
    }
}

/// A node that belongs to no cluster yet.
pub(crate) fn fresh(node_id: u64) -> HeartbeatResponse {
    HeartbeatResponse {
        lineage_id: None,
        role: Role::Learner,
        leader: None,
        vote: Vote::new(0, 0),
        last_log_id: None,
        applied_index: None,
        ..heartbeat(node_id)
    }
}

/// A caller header that uses [`node_boot`] for both nodes.
pub(crate) fn caller(from: u64, to: u64) -> Caller {
    Caller {
        lineage_id: Some(CLUSTER),
        from,
        boot: node_boot(from),
        to,
        to_boot: Some(node_boot(to)),
        vote: None,
    }
}

/// A membership that uses [`node_boot`] for each node. All learners are marked for promotion.
pub(crate) fn members(voters: &[u64], learners: &[u64]) -> StoredMembership {
    let nodes: BTreeMap<u64, MemberNode> = voters
        .iter()
        .chain(learners)
        .map(|&id| (id, MemberNode { address: node_address(id), boot: Some(node_boot(id)), votes: true }))
        .collect();
    stored(&[voters], nodes)
}

/// Pass two voter sets for a joint membership.
pub(crate) fn stored(voters: &[&[u64]], nodes: BTreeMap<u64, MemberNode>) -> StoredMembership {
    let voters = voters.iter().map(|set| BTreeSet::from_iter(set.iter().copied())).collect();
    StoredMembership::new(Some(log_id(1, 5)), Membership::new(voters, nodes).unwrap())
}
