//! Tracks local proposals that are waiting for their outcome.
//!
//! A forwarded proposal may enter the log more than once. The caller receives the outcome of the first entry when
//! this node applies it, which guarantees read-your-writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hyperion_vault_core::state::{Origin, Outcome};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// A command that was committed by a quorum and applied on this node.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The index of the command's log entry.
    pub log_index: u64,
    /// The state machine's result.
    pub outcome: Outcome,
}

/// Waiters by proposal sequence number.
type Waiters = BTreeMap<u64, oneshot::Sender<Applied>>;

/// The pending proposals of the current boot.
pub(crate) struct PendingProposals {
    node_id: u64,
    /// Identifies the boot. Sequence numbers restart in each session.
    session: u64,
    last_sequence: AtomicU64,
    waiting: Mutex<Waiters>,
}

/// A pending proposal, which is unregistered on drop.
pub(crate) struct PendingProposal {
    all: Arc<PendingProposals>,
    pub(crate) origin: Origin,
    outcome: oneshot::Receiver<Applied>,
}

impl PendingProposals {
    pub(crate) fn new(node_id: u64, session: u64) -> Arc<PendingProposals> {
        let last_sequence = AtomicU64::new(0);
        let waiting = Mutex::default();
        Arc::new(PendingProposals { node_id, session, last_sequence, waiting })
    }

    /// Registers a proposal and assigns its origin.
    pub(crate) fn add(self: &Arc<PendingProposals>) -> PendingProposal {
        let sequence = self.last_sequence.fetch_add(1, Ordering::Relaxed).saturating_add(1);
        let (applied, outcome) = oneshot::channel();
        self.waiting().insert(sequence, applied);
        let origin = Origin { node_id: self.node_id, session: self.session, sequence };
        PendingProposal { all: Arc::clone(self), origin, outcome }
    }

    /// Delivers the outcome if the proposal came from this node and boot. Must be called in log order.
    pub(super) fn complete(&self, origin: Origin, applied: Applied) {
        if origin.node_id == self.node_id
            && origin.session == self.session
            && let Some(waiting) = self.waiting().remove(&origin.sequence)
        {
            // The caller may have been cancelled.
            let _ = waiting.send(applied);
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiters> {
        self.waiting.lock()
    }
}

impl PendingProposal {
    /// Waits for this node to apply the proposal. Has no timeout.
    pub(crate) async fn applied(&mut self) -> Applied {
        match (&mut self.outcome).await {
            Ok(applied) => applied,
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for PendingProposal {
    fn drop(&mut self) {
        self.all.waiting().remove(&self.origin.sequence);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use hyperion_vault_core::state::Effect;

    use super::*;

    fn applied(log_index: u64) -> Applied {
        Applied { log_index, outcome: Outcome::Applied(Effect::Done) }
    }

    #[test]
    fn delivers_only_first_outcome() {
        let pending = PendingProposals::new(1, 7);
        let (mut first, mut second) = (pending.add(), pending.add());
        pending.complete(second.origin, applied(10));
        pending.complete(second.origin, applied(11));
        assert_eq!(second.applied().now_or_never().map(|applied| applied.log_index), Some(10));
        assert!(first.applied().now_or_never().is_none());
    }

    #[test]
    fn ignores_other_nodes_and_sessions() {
        let pending = PendingProposals::new(1, 7);
        let mut proposal = pending.add();
        pending.complete(Origin { node_id: 2, ..proposal.origin }, applied(1));
        pending.complete(Origin { session: 8, ..proposal.origin }, applied(1));
        assert!(proposal.applied().now_or_never().is_none());
    }

    #[test]
    fn drop_unregisters_proposal() {
        let pending = PendingProposals::new(1, 7);
        drop(pending.add());
        assert!(pending.waiting().is_empty());
    }
}
