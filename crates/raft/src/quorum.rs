//! Quorum calculations.

use std::collections::BTreeSet;

use crate::types::Membership;

pub(crate) fn majority(total: usize) -> usize {
    total / 2 + 1
}

/// Whether the member is a voter in either set of a possibly joint membership.
pub(crate) fn is_voter(membership: &Membership, id: u64) -> bool {
    membership.voter_ids().any(|voter| voter == id)
}

/// Whether `present` holds a majority of each set of voters. A membership without voters has no quorum.
pub(crate) fn has_quorum(membership: &Membership, present: &BTreeSet<u64>) -> bool {
    let sets = membership.get_joint_config();
    !sets.is_empty() && sets.iter().all(|voters| holds_majority(voters, present))
}

fn holds_majority(voters: &BTreeSet<u64>, present: &BTreeSet<u64>) -> bool {
    voters.intersection(present).count() >= majority(voters.len())
}

/// Checks that the reachable voters in `present` form a majority both before and after the removal.
///
/// # Errors
/// The remaining voters that are unreachable, which may be none.
pub(crate) fn check_removal(
    voters: &BTreeSet<u64>,
    removed: u64,
    present: &BTreeSet<u64>,
) -> Result<(), BTreeSet<u64>> {
    let remaining: BTreeSet<u64> = voters.iter().copied().filter(|id| *id != removed).collect();
    if !remaining.is_empty() && holds_majority(voters, present) && holds_majority(&remaining, present) {
        return Ok(());
    }
    Err(remaining.difference(present).copied().collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<u64> {
        ids.iter().copied().collect()
    }

    #[test]
    fn majority_is_more_than_half() {
        assert_eq!([1, 2, 3, 4, 5].map(majority), [1, 2, 2, 3, 3]);
    }

    #[test]
    fn removal_must_leave_a_quorum() {
        let three = ids(&[1, 2, 3]);
        assert_eq!(check_removal(&three, 3, &ids(&[1, 2, 3])), Ok(()));
        assert_eq!(check_removal(&three, 3, &ids(&[1, 2])), Ok(()), "removing the unreachable voter");
        assert_eq!(
            check_removal(&three, 2, &ids(&[1, 2])),
            Err(ids(&[3])),
            "node 1 is not a majority of nodes 1 and 3"
        );
        assert_eq!(check_removal(&three, 3, &ids(&[1])), Err(ids(&[2])));
        assert_eq!(check_removal(&ids(&[1]), 1, &ids(&[1])), Err(ids(&[])), "no voter would remain");
        assert_eq!(
            check_removal(&ids(&[1, 2]), 2, &ids(&[1])),
            Err(ids(&[])),
            "node 2 is needed to commit its removal"
        );
    }

    proptest! {
        #[test]
        fn allowed_removal_preserves_majority(
            voters in prop::collection::btree_set(1_u64..8, 1..7),
            present in prop::collection::btree_set(1_u64..8, 0..7),
            removed in 1_u64..8,
        ) {
            if check_removal(&voters, removed, &present).is_ok() {
                let remaining: BTreeSet<u64> = voters.iter().copied().filter(|id| *id != removed).collect();
                let reachable = remaining.intersection(&present).count();
                prop_assert!(reachable * 2 > remaining.len());
            }
        }
    }
}
