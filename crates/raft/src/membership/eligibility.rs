//! Decides whether this node may start an election.
//!
//! A node that lost its disk replays old memberships, and one of them may list it as the only voter. Electing itself
//! would then create a second leader. Old memberships record the lost disk, so a node campaigns only if the
//! membership records its current one.
//!
//! A rolled-back disk passes that check, but still needs votes from its peers. If the copy dates from a single-node
//! cluster, newer votes in the peers' heartbeats reveal that it is stale.

use openraft::async_runtime::watch::WatchReceiver;

use crate::consensus::Consensus;
use crate::identity::{Boot, LineageId};
use crate::message::HeartbeatResponse;
use crate::peers::PeerTable;
use crate::types::{StoredMembership, Vote};

/// Enables or disables elections on this node, and returns whether they are enabled.
pub(crate) fn update_eligibility(consensus: &Consensus, peers: &PeerTable) -> bool {
    let own_vote = consensus.raft.server_metrics().borrow_watched().vote;
    let eligible = !peers.is_replaced() && is_eligible(peers, own_vote);
    consensus.raft.runtime_config().elect(eligible);
    eligible
}

fn is_eligible(peers: &PeerTable, own_vote: Vote) -> bool {
    let local = &peers.local;
    let membership = peers.membership();
    let unrecorded = !local.has_peers() && is_unrecorded_single(local.node_id, &membership);
    if !unrecorded && !is_recorded(local.node_id, &local.boot, &membership) {
        return false;
    }
    let observed = peers.reachable();
    let heartbeats = observed.values().map(|peer| &peer.heartbeat);
    !is_outvoted(local.node_id, own_vote, peers.lineage_id(), &membership, heartbeats)
}

/// Whether `membership` records this node with its current disk.
fn is_recorded(node_id: u64, boot: &Boot, membership: &StoredMembership) -> bool {
    let member = membership.membership().get_node(&node_id);
    member.and_then(|member| member.boot).is_some_and(|known| known.continues_as(boot))
}

/// Whether `membership` is a single-node cluster that predates boot records. Trusting it is safe on a standalone
/// node, which never replays another node's log.
fn is_unrecorded_single(node_id: u64, membership: &StoredMembership) -> bool {
    let mut nodes = membership.membership().nodes();
    let alone = nodes.next().is_some_and(|(id, member)| *id == node_id && member.boot.is_none());
    alone && nodes.next().is_none()
}

/// Whether this node's log lists it as the only voter, although a peer of the same lineage has a newer vote for
/// another candidate.
fn is_outvoted<'a>(
    node_id: u64,
    own_vote: Vote,
    lineage_id: Option<LineageId>,
    membership: &StoredMembership,
    heartbeats: impl IntoIterator<Item = &'a HeartbeatResponse>,
) -> bool {
    let for_another = |heartbeat: &HeartbeatResponse| {
        let voted = heartbeat.vote.leader_id;
        heartbeat.lineage_id == lineage_id && voted.node_id != node_id && voted > own_vote.leader_id
    };
    membership.membership().voter_ids().eq([node_id]) && heartbeats.into_iter().any(for_another)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::fixture::{CLUSTER, OTHER_CLUSTER, boot, heartbeat, member, members, stored};

    #[test]
    fn requires_recorded_disk() {
        let membership = members(&[1], &[]);
        assert!(is_recorded(1, &boot(1, 1), &membership));
        assert!(is_recorded(1, &boot(1, 7), &membership), "restarted");
        assert!(!is_recorded(1, &boot(2, 1), &membership), "the membership records the lost disk");
        assert!(!is_recorded(2, &boot(2, 1), &membership), "not a member");
        assert!(!is_recorded(1, &boot(1, 1), &StoredMembership::default()), "not part of a cluster");
    }

    #[test]
    fn detects_stale_single_node_membership() {
        let outvoted = |voters: &[u64], peer: HeartbeatResponse| {
            let own_vote = Vote::new_committed(3, 1);
            is_outvoted(1, own_vote, Some(CLUSTER), &members(voters, &[]), [&peer])
        };
        let voted = |vote| HeartbeatResponse { vote, ..heartbeat(2) };
        assert!(outvoted(&[1], voted(Vote::new_committed(4, 2))), "node 2 leads a later term");
        assert!(outvoted(&[1], voted(Vote::new(3, 2))), "the higher ID wins within a term");
        assert!(!outvoted(&[1], voted(Vote::new_committed(9, 1))), "its own learner");
        assert!(!outvoted(&[1], voted(Vote::new(2, 2))), "removed member");
        let foreign = HeartbeatResponse { lineage_id: Some(OTHER_CLUSTER), ..voted(Vote::new(9, 2)) };
        assert!(!outvoted(&[1], foreign));
        assert!(!outvoted(&[1, 2, 3], voted(Vote::new(9, 2))), "the others' votes decide");
    }

    #[test]
    fn recognizes_legacy_single_node_cluster() {
        let unrecorded = stored(&[&[1]], [(1, member("", None))].into());
        assert!(is_unrecorded_single(1, &unrecorded));
        assert!(!is_unrecorded_single(2, &unrecorded));
        assert!(!is_unrecorded_single(1, &members(&[1], &[])));
        let grown = stored(&[&[1]], [(1, member("", None)), (2, member("b:1", None))].into());
        assert!(!is_unrecorded_single(1, &grown));
    }
}
