//! Whether this node has a state to answer from.
//!
//! A node that has just started may know less than it has shown before, and one that is new knows nothing: until
//! it has caught up with a leader, once, it must not answer. From then on it answers, whichever node leads.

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

/// Whether a node has a state to answer from, and why not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatchUpStatus {
    /// It belongs to no cluster, or knows no leader; says what it waits for.
    Waiting(String),
    /// It follows a leader and isn't there yet; says how far it is.
    CatchingUp(String),
    /// It has caught up since it was started.
    Ready,
}

/// What tells how far this node has caught up.
pub(super) struct CatchUp {
    pub(super) consensus: Consensus,
    pub(super) state: StateHandle,
    pub(super) peers: Arc<PeerTable>,
    /// What this node waits for while it knows no leader.
    pub(super) waits_for: watch::Receiver<String>,
}

impl CatchUp {
    /// Keeps `status` in step until the node is ready, and then keeps the watch open as long as consensus runs: a
    /// closed one would read as a node that has halted.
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

    /// `goal`: what a leader had applied when this node first heard of it.
    fn check(&self, recovered: bool, goal: &mut Option<u64>) -> CatchUpStatus {
        let leadership = self.consensus.known_leadership();
        let Some(leader) = leadership.leader else {
            return CatchUpStatus::Waiting(self.waits_for.borrow().clone());
        };
        if leadership.is_here() {
            return if recovered { CatchUpStatus::Ready } else { behind("replaying the log") };
        }
        *goal = goal.or_else(|| self.peers.applied_index(leader));
        let applied = self.state.view().applied_index();
        match *goal {
            Some(goal) if recovered && applied >= Some(goal) => CatchUpStatus::Ready,
            Some(goal) => behind(&format!("applied {} of {goal} entries", applied.unwrap_or(0))),
            None => behind("nothing heard from the leader yet"),
        }
    }
}

fn behind(how: &str) -> CatchUpStatus {
    CatchUpStatus::CatchingUp(format!("catching up with the cluster: {how}"))
}
