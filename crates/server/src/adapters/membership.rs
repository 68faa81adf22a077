//! Implements the membership port with the local Raft node.

use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_app::ports::{ClusterStatus, MemberChange, Membership, MembershipError};
use hyperion_vault_raft::Node;

pub struct RaftMembership(pub Arc<Node>);

#[async_trait]
impl Membership for RaftMembership {
    fn status(&self) -> ClusterStatus {
        self.0.cluster()
    }

    async fn change(&self, change: MemberChange) -> Result<(), MembershipError> {
        self.0.change_members(change).await
    }
}
