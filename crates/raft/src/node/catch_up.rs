//! Tracks the initial catch-up after startup.
//!
//! A restarted node may have an older state than it served before, and a new node has none. It must catch up with a
//! leader once before serving requests.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use crate::consensus::Consensus;
use crate::executor::spawn;
use crate::peers::PeerTable;
use crate::state::StateHandle;

/// How often a node that is behind checks whether it has caught up.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// A node's progress in catching up after startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatchUpStatus {
    /// The node has no cluster or no leader. Contains the reason for waiting.
    Waiting(String),
    /// The node is behind the leader. Contains a progress message.
    CatchingUp(String),
    /// The node has caught up at least once since startup.
    Ready,
}

pub(super) struct CatchUp {
    pub(super) consensus: Consensus,
    pub(super) state: StateHandle,
    pub(super) peers: Arc<PeerTable>,
    /// The status message to report while no leader is known.
    pub(super) wait_reason: watch::Receiver<String>,
}

impl CatchUp {
    /// Updates `status` until the node is ready. It then keeps the channel open, because a closed one signals a
    /// halted node.
    pub(super) async fn follow(self, status: watch::Sender<CatchUpStatus>) {
        let raft = self.consensus.raft.clone();
        let recovery = spawn(async move { raft.wait_for_recovery(None).await.is_ok() });
        let mut goal = None;
        loop {
            let now = self.check(recovery.is_finished(), &mut goal);
            let ready = now == CatchUpStatus::Ready;
            status.send_if_modified(|known| {
                let changed = *known != now;
                *known = now;
                changed
            });
            if ready {
                return status.closed().await;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// `goal` is the first applied index that a leader reported to this node.
    fn check(&self, recovered: bool, goal: &mut Option<u64>) -> CatchUpStatus {
        let leadership = self.consensus.known_leadership();
        let Some(leader) = leadership.leader else {
            return CatchUpStatus::Waiting(self.wait_reason.borrow().clone());
        };
        if leadership.is_local() {
            return if recovered { CatchUpStatus::Ready } else { behind("replaying the log") };
        }
        *goal = goal.or_else(|| self.peers.applied_index(leader));
        let applied = self.state.view().applied_index();
        match *goal {
            Some(goal) if recovered && applied >= Some(goal) => CatchUpStatus::Ready,
            Some(goal) => behind(&format!("applied {} of {goal} entries", applied.unwrap_or(0))),
            None => behind("waiting for the leader's applied index"),
        }
    }
}

fn behind(how: &str) -> CatchUpStatus {
    CatchUpStatus::CatchingUp(format!("catching up with the cluster: {how}"))
}
