//! Whether this node may stand for election.
//!
//! A node that lost its disk replays the log from its beginning, and with it memberships of the past. One of them
//! may name it as the only voter: electing itself under that, it would be a second leader. The past names it on
//! the disk that it lost, though, so that a node stands only under a membership that knows its own.
//!
//! An older copy of the right disk is known by it. Such a node needs the votes of others, who know better; unless
//! the copy is of a time when it was alone. Then the others' votes show that the cluster went on.

use openraft::async_runtime::watch::WatchReceiver;

use crate::consensus::Consensus;
use crate::identity::{Boot, LineageId};
use crate::message::HeartbeatResponse;
use crate::peers::PeerTable;
use crate::types::{StoredMembership, Vote};

/// Lets this node stand for election, or not, by what it knows now; answers which.
pub(crate) fn update_eligibility(consensus: &Consensus, peers: &PeerTable) -> bool {
    let own_vote = consensus.raft.server_metrics().borrow_watched().vote;
    let eligible = is_eligible(peers, own_vote);
    consensus.raft.runtime_config().elect(eligible);
    eligible
}

fn is_eligible(peers: &PeerTable, own_vote: Vote) -> bool {
    let (local, membership) = (&peers.local, peers.membership());
    let unrecorded = !local.has_peers() && is_unrecorded_single(local.node_id, &membership);
    if !unrecorded && !is_recorded(local.node_id, &local.boot, &membership) {
        return false;
    }
    let observed = peers.reachable();
    let heartbeats = observed.values().map(|peer| &peer.heartbeat);
    !is_outvoted(local.node_id, own_vote, peers.lineage_id(), &membership, heartbeats)
}

/// Whether `membership` names node `node_id` on the disk of this start.
fn is_recorded(node_id: u64, boot: &Boot, membership: &StoredMembership) -> bool {
    let member = membership.membership().get_node(&node_id);
    member.and_then(|member| member.boot).is_some_and(|known| known.continues_as(boot))
}

/// Whether `membership` is that of a cluster of one from before starts were recorded. A node without peers that
/// lost its disk forms a new cluster, so that it never meets one by replaying another's log.
fn is_unrecorded_single(node_id: u64, membership: &StoredMembership) -> bool {
    let mut nodes = membership.membership().nodes();
    let alone = nodes.next().is_some_and(|(id, member)| *id == node_id && member.boot.is_none());
    alone && nodes.next().is_none()
}

/// Whether node `node_id`, by whose log it is the only voter, was alone in the past only: another node of its
/// line of history has voted, later than this one, for another candidate.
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
    fn only_the_disk_that_the_membership_names_stands() {
        let membership = members(&[1], &[]);
        assert!(is_recorded(1, &boot(1, 1), &membership));
        assert!(is_recorded(1, &boot(1, 7), &membership), "started again");
        assert!(!is_recorded(1, &boot(2, 1), &membership), "the membership is of the disk that was lost");
        assert!(!is_recorded(2, &boot(2, 1), &membership), "not a member");
        assert!(!is_recorded(1, &boot(1, 1), &StoredMembership::default()), "not part of a cluster");
    }

    #[test]
    fn a_copy_of_when_it_was_alone_is_told_from_a_cluster_of_one() {
        let outvoted = |voters: &[u64], peer: HeartbeatResponse| {
            let own_vote = Vote::new_committed(3, 1);
            is_outvoted(1, own_vote, Some(CLUSTER), &members(voters, &[]), [&peer])
        };
        let voted = |vote| HeartbeatResponse { vote, ..heartbeat(2) };
        assert!(outvoted(&[1], voted(Vote::new_committed(4, 2))), "node 2 leads a later term");
        assert!(outvoted(&[1], voted(Vote::new(3, 2))), "of one term, the higher id is the later");
        assert!(!outvoted(&[1], voted(Vote::new_committed(9, 1))), "its own learner");
        assert!(!outvoted(&[1], voted(Vote::new(2, 2))), "a member of before that was removed");
        let foreign = HeartbeatResponse { lineage_id: Some(OTHER_CLUSTER), ..voted(Vote::new(9, 2)) };
        assert!(!outvoted(&[1], foreign));
        assert!(!outvoted(&[1, 2, 3], voted(Vote::new(9, 2))), "the others' votes decide");
    }

    #[test]
    fn a_cluster_of_one_from_before_starts_were_recorded_is_known() {
        let unrecorded = stored(&[&[1]], [(1, member("", None))].into());
        assert!(is_unrecorded_single(1, &unrecorded));
        assert!(!is_unrecorded_single(2, &unrecorded));
        assert!(!is_unrecorded_single(1, &members(&[1], &[])));
        let grown = stored(&[&[1]], [(1, member("", None)), (2, member("b:1", None))].into());
        assert!(!is_unrecorded_single(1, &grown));
    }
}
