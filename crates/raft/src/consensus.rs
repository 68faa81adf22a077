//! The openraft handle and leadership tracking.

mod progress;

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use tokio::sync::watch;

use self::progress::Progress;
use crate::executor::TaskSet;
use crate::fault::{Fault, FaultLatch};
use crate::message::{Role, role_of};
use crate::state::StateMachine;
use crate::types::{StoredMembership, TypeConfig};

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// This node's view of the current leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The local node's ID.
    pub node_id: u64,
    /// The latest term it has seen.
    pub term: u64,
    /// The leader of that term, once it is known.
    pub leader: Option<u64>,
}

impl Leadership {
    /// Whether this node is the leader.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.leader == Some(self.node_id)
    }

    fn from_metrics(metrics: &RaftServerMetrics<TypeConfig>) -> Leadership {
        Leadership { node_id: metrics.id, term: metrics.vote.leader_id.term, leader: metrics.current_leader }
    }
}

/// Handle to the local Raft instance, which may have stopped.
#[derive(Clone)]
pub(crate) struct Consensus {
    pub(crate) raft: Raft,
    pub(crate) progress: Arc<Progress>,
    /// Closed when consensus ends.
    leadership: watch::Receiver<Leadership>,
    /// See [`Consensus::set_reported_leadership`].
    reported: watch::Sender<Option<Leadership>>,
    latch: Arc<FaultLatch>,
}

impl Consensus {
    /// Spawns a task in `tasks` that tracks leadership changes.
    pub(crate) fn new(raft: Raft, latch: Arc<FaultLatch>, tasks: &mut TaskSet) -> Consensus {
        let mut metrics = raft.server_metrics();
        let (sender, leadership) = watch::channel(Leadership::from_metrics(&metrics.borrow_watched()));
        let (reported, mut reports) = watch::channel(None::<Leadership>);
        tasks.spawn(async move {
            loop {
                let is_open = tokio::select! {
                    biased;
                    changed = metrics.changed() => changed.is_ok(),
                    changed = reports.changed() => changed.is_ok(),
                };
                if !is_open {
                    return;
                }
                let own = Leadership::from_metrics(&metrics.borrow_and_update());
                let current =
                    reports.borrow_and_update().filter(|later| later.term > own.term).unwrap_or(own);
                sender.send_if_modified(|known| std::mem::replace(known, current) != current);
            }
        });
        Consensus { raft, progress: Arc::default(), leadership, reported, latch }
    }

    /// Sets the leader that peers report, which counts while its term is later than Raft's own. Raft stores a vote
    /// before it acts on it, so a former leader with a hung disk would otherwise go on believing that it leads.
    pub(crate) fn set_reported_leadership(&self, leadership: Option<Leadership>) {
        self.reported.send_if_modified(|known| std::mem::replace(known, leadership) != leadership);
    }

    /// Returns this node's role and its leader.
    pub(crate) fn position(&self, metrics: &RaftMetrics<TypeConfig>) -> (Role, Option<u64>) {
        let later = self.reported.borrow().filter(|later| later.term > metrics.current_term);
        match (role_of(metrics.state), later) {
            (Role::Leader, Some(later)) => (Role::Follower, later.leader),
            (role, later) => (role, later.map_or(metrics.current_leader, |later| later.leader)),
        }
    }

    pub(crate) fn node_id(&self) -> u64 {
        *self.raft.node_id()
    }

    /// Subscribes to leadership changes.
    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Returns the last known leadership, even after Raft has stopped.
    pub(crate) fn known_leadership(&self) -> Leadership {
        *self.leadership.borrow()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.latch.first().is_none() && self.leadership.has_changed().is_ok()
    }

    /// Whether this node believes that it is the leader. Does not contact a quorum.
    pub(crate) fn is_leader(&self) -> bool {
        self.is_running() && self.known_leadership().is_local()
    }

    /// Returns the fault that halted this node, if any.
    pub(crate) fn fault(&self) -> Option<&Fault> {
        self.latch.first()
    }

    /// The latest membership in the log, committed or not.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        let metrics = self.raft.server_metrics();
        Arc::clone(&metrics.borrow_watched().membership_config)
    }
}

/// Waits until Raft stops, and returns the reason.
pub(crate) async fn wait_for_stop(raft: &Raft) -> String {
    let mut metrics = raft.metrics();
    loop {
        if let Err(fatal) = &metrics.borrow_and_update().running_state {
            return fatal.to_string();
        }
        // It ended without reporting a reason.
        if metrics.changed().await.is_err() {
            return "panicked".to_owned();
        }
    }
}
