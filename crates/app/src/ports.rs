//! What the use cases need of the world, whatever does it. How the cluster stands is told in the words of
//! `hyperion-vault-raft`.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
pub use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_core::state::{Command, Outcome, Rows};
pub use hyperion_vault_raft::{
    ClusterStatus, MemberChange, MemberStatus, MembershipError, ProposeError, Role,
};

/// One consistent view of the replicated state. Holding it keeps the view, not the state, from changing.
pub type View = Arc<dyn Rows + Send + Sync>;

/// The replicated state of the cluster, as this node has it.
#[async_trait]
pub trait Consensus: Send + Sync + 'static {
    /// The state as of the latest applied command. Costs no disk access and opens no transaction.
    fn view(&self) -> View;

    /// The same, and the index of the last entry that it shows.
    fn view_at(&self) -> (View, u64);

    /// Proposes a command and waits until a quorum has it and this node has applied it; bounded in time.
    ///
    /// # Errors
    /// [`ProposeError`]; after [`ProposeError::NoQuorum`] and [`ProposeError::Halted`] the command may still
    /// be applied later.
    async fn propose(&self, command: Command) -> Result<Outcome, ProposeError>;

    /// Like [`Consensus::propose`], waiting at most `limit`.
    ///
    /// # Errors
    /// [`ProposeError`].
    async fn propose_within(&self, command: Command, limit: Duration) -> Result<Outcome, ProposeError> {
        tokio::time::timeout(limit, self.propose(command)).await.unwrap_or(Err(ProposeError::NoQuorum))
    }

    /// Returns an index that covers every acknowledged change, or `None` if no leader provides one within `limit`.
    async fn try_read_index(&self, limit: Duration) -> Option<u64> {
        tokio::time::timeout(limit, self.barrier()).await.ok()?.ok().map(|()| self.applied_index())
    }

    /// Whether a leader has reported changes that this node has not applied. Losing the leader does not reset this.
    fn is_known_behind(&self) -> bool {
        false
    }

    /// Whether this node is the only member, so that its state is always current.
    fn is_alone(&self) -> bool {
        false
    }

    /// Time since this node last confirmed that it had applied every acknowledged change.
    fn staleness(&self) -> Duration {
        Duration::MAX
    }

    /// Waits until the view of this node shows everything that was acknowledged anywhere before the call; bounded
    /// in time.
    ///
    /// # Errors
    /// [`ProposeError`].
    async fn barrier(&self) -> Result<(), ProposeError>;

    /// Waits until this node has applied the entry at `index`; says whether it did so within `limit`.
    async fn wait_applied(&self, index: u64, limit: Duration) -> bool;

    /// The last entry that the view of this node shows; 0 before any.
    fn applied_index(&self) -> u64;

    /// Whether this node leads, and so runs the workers.
    fn is_leader(&self) -> bool;

    /// Whether this node has a state to answer from. Reads of it need no more.
    ///
    /// # Errors
    /// The reason why not, for people.
    fn check_caught_up(&self) -> Result<(), String>;

    /// Whether this node can answer for the cluster's state, and have it changed.
    ///
    /// # Errors
    /// The reason why not, for people.
    fn check_ready(&self) -> Result<(), String>;

    /// Whether clients are as well off here as at another node, as far as the disks go.
    ///
    /// # Errors
    /// The reason why not, for people.
    fn check_disk_room(&self) -> Result<(), String> {
        Ok(())
    }
}

/// The other nodes, as far as the vault itself asks them something.
#[async_trait]
pub trait Peers: Send + Sync + 'static {
    /// The other members.
    fn others(&self) -> Vec<u64>;

    /// Asks one of them; bounded in time.
    ///
    /// # Errors
    /// Why there is no answer, for people.
    async fn ask(&self, node: u64, question: Vec<u8>, limit: Duration) -> Result<Vec<u8>, String>;
}

/// The members of the cluster, and how they are changed.
#[async_trait]
pub trait Membership: Send + Sync + 'static {
    /// The members as this node sees them.
    fn status(&self) -> ClusterStatus;

    /// Has the leader make the change, and waits for it; bounded in time.
    ///
    /// # Errors
    /// [`MembershipError`].
    async fn change(&self, change: MemberChange) -> Result<(), MembershipError>;
}
