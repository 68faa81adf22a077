//! Decides whether a follower's request for a read index confirms the leader (ADR 0081).
//!
//! If both nodes still had the leader's vote after the follower's reads began, and the two are a quorum, then no
//! successor can have been elected before those reads.

use std::collections::BTreeSet;

use crate::encoding::Stored;
use crate::identity::Boot;
use crate::message::Caller;
use crate::quorum::has_quorum;
use crate::types::{CommittedLeaderId, Membership, Vote};

/// `verified_boot` is the follower's boot that may count towards a quorum. Another one may have forgotten a later vote.
pub(super) fn confirms_leader(
    follower: &Caller,
    verified_boot: Option<Boot>,
    leader: CommittedLeaderId,
    membership: &Membership,
) -> bool {
    let vote = follower.vote.and_then(|record| Vote::from_record(record).ok());
    vote.is_some_and(|vote| vote.leader_id == leader)
        && verified_boot == Some(follower.boot)
        && has_quorum(membership, &BTreeSet::from([leader.node_id, follower.from]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::fixture::{boot, caller, members, node_boot, stored};
    use crate::types::StoredMembership;

    const LEADER: CommittedLeaderId = CommittedLeaderId { term: 3, node_id: 1 };

    fn follower(vote: Vote) -> Caller {
        Caller { vote: Some(vote.to_record()), ..caller(2, 1) }
    }

    fn confirms(follower: &Caller, membership: &StoredMembership) -> bool {
        confirms_leader(follower, Some(node_boot(2)), LEADER, membership.membership())
    }

    #[test]
    fn needs_the_vote_of_the_current_leader() {
        let three = members(&[1, 2, 3], &[]);
        assert!(confirms(&follower(Vote::new_committed(3, 1)), &three));
        for other in [Vote::new(4, 3), Vote::new(3, 3), Vote::new_committed(4, 1), Vote::new_committed(2, 1)]
        {
            assert!(!confirms(&follower(other), &three), "{other}");
        }
        assert!(!confirms(&caller(2, 1), &three), "an earlier release sends no vote");
    }

    #[test]
    fn needs_the_verified_boot() {
        let three = members(&[1, 2, 3], &[]);
        let follower = follower(Vote::new_committed(3, 1));
        assert!(!confirms_leader(&follower, None, LEADER, three.membership()));
        assert!(!confirms(&Caller { boot: boot(9, 1), ..follower }, &three));
    }

    #[test]
    fn needs_a_quorum_of_every_set_of_voters() {
        let follower = follower(Vote::new_committed(3, 1));
        let four = members(&[1, 2, 3, 4], &[]);
        let nodes = four.membership().nodes().map(|(id, node)| (*id, node.clone())).collect();
        assert!(confirms(&follower, &members(&[1, 2, 3], &[4, 5])));
        assert!(!confirms(&follower, &four));
        assert!(!confirms(&follower, &members(&[1, 3, 4], &[2])), "a learner");
        assert!(!confirms(&follower, &stored(&[&[1, 2, 3], &[1, 3, 4]], nodes)), "a joint membership");
    }
}
