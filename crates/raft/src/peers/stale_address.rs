//! Tells when the other members look for this node where it isn't: its own address was changed, and what the
//! cluster knows of it was not.

use super::local_node::LocalNode;
use crate::types::StoredMembership;

/// Warns when a change of the membership, or the first one that is known, shows another address of this node than its
/// own. The same address isn't told again.
pub(super) fn warn_of_stale_address(local: &LocalNode, before: &StoredMembership, now: &StoredMembership) {
    let (node_id, address) = (local.node_id, local.address.as_str());
    let Some(known) = stale_address(node_id, address, now) else { return };
    if stale_address(node_id, address, before) == Some(known) {
        return;
    }
    let own = if address.is_empty() { "no address" } else { address };
    tracing::warn!(
        "the cluster knows this node at {known}, and it listens at {own}: if the others don't reach it at \
         {known}, start it with that address in its VAULT_PEERS again, or remove it from the cluster and add it \
         at its new address"
    );
}

/// Where the other members look for this node, if that isn't `address`, its own. A node that is the only voter
/// leads, and corrects its record by itself.
fn stale_address<'a>(node_id: u64, address: &str, membership: &'a StoredMembership) -> Option<&'a str> {
    let members = membership.membership();
    let known = members.get_node(&node_id)?.address.as_str();
    let needs_others = members.voter_ids().any(|id| id != node_id);
    (needs_others && !known.is_empty() && known != address).then_some(known)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::fixture::{address_of, members};

    #[test]
    fn a_member_that_was_moved_is_looked_for_at_its_old_address() {
        let three = members(&[1, 2, 3], &[]);
        let old = address_of(3);
        assert_eq!(stale_address(3, "elsewhere:7000", &three), Some(old.as_str()));
        assert_eq!(stale_address(3, "", &three), Some(old.as_str()), "it listens nowhere");
        assert_eq!(stale_address(3, &old, &three), None, "it is where it was");
        assert_eq!(stale_address(4, "elsewhere:7000", &three), None, "no member");
        assert_eq!(stale_address(3, "elsewhere:7000", &members(&[3], &[1])), None, "it leads");
        assert_eq!(stale_address(3, "elsewhere:7000", &members(&[1], &[3])), Some(old.as_str()), "a learner");
    }
}
