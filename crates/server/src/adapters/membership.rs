//! Implements the membership port with the local Raft node.

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_app::ports::{ClusterStatus, MemberChange, Membership, MembershipError};
use hyperion_vault_raft::Node;

pub struct RaftMembership(pub Arc<Node>);

impl Membership for RaftMembership {
    fn status(&self) -> ClusterStatus {
        self.0.cluster()
    }

    fn change(&self, change: MemberChange) -> BoxFuture<'_, Result<(), MembershipError>> {
        self.0.change_members(change)
    }
}
