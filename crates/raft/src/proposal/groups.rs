//! Hands the leader's proposals to Raft in groups.
//!
//! A log sync or a message to a follower costs about the same CPU time for one entry as for thirty. So proposals wait
//! while the previous group is in progress, and then go together. One that finds no group in progress never waits.
//! Groups overlap on a slow link or disk. Each entry keeps its own origin, index and outcome.

use std::time::Duration;

use futures::StreamExt;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::{ProposeError, WriteResult};
use crate::consensus::Raft;
use crate::executor::TaskSet;
use crate::types::EncodedProposal;

/// A group of this size does not wait for the previous one.
const GROUP_ENTRIES_MAX: usize = 32;
/// Nor does a group wait longer than this after the previous one began.
const GROUP_SPACING: Duration = Duration::from_millis(2);
/// Capacity of the queue. Callers wait when it is full.
const WAITING_PROPOSALS_MAX: usize = 256;

struct Waiting {
    proposal: EncodedProposal,
    result: oneshot::Sender<WriteResult>,
}

/// A handle for appending proposals to the local log.
pub(crate) struct ProposalGroups(mpsc::Sender<Waiting>);

impl ProposalGroups {
    pub(crate) fn start(raft: Raft, tasks: &mut TaskSet) -> ProposalGroups {
        let (proposals, queue) = mpsc::channel(WAITING_PROPOSALS_MAX);
        tasks.spawn(serve(raft, queue));
        ProposalGroups(proposals)
    }

    /// Appends a proposal, and waits until this node has applied it.
    pub(super) async fn write(&self, proposal: EncodedProposal) -> WriteResult {
        let halted = WriteResult::Failed(ProposeError::Halted);
        let (result, written) = oneshot::channel();
        if self.0.send(Waiting { proposal, result }).await.is_err() {
            return halted;
        }
        written.await.unwrap_or(halted)
    }
}

/// Appends groups until Raft stops, or all senders are dropped.
async fn serve(raft: Raft, mut queue: mpsc::Receiver<Waiting>) {
    let mut running = TaskSet::default();
    let mut group = Vec::new();
    while !group.is_empty() || queue.recv_many(&mut group, GROUP_ENTRIES_MAX).await > 0 {
        let (proposals, callers): (Vec<_>, Vec<_>) =
            group.drain(..).map(|waiting| (waiting.proposal, waiting.result)).unzip();
        let Ok(mut results) = raft.client_write_many(proposals, WriteOption::default()).await else { return };
        let (in_progress, ended) = oneshot::channel::<()>();
        running.spawn(async move {
            for caller in callers {
                let Some(Ok(result)) = results.next().await else { break };
                // A caller on this node usually has its outcome by now, and has left.
                let _ = caller.send(match result {
                    Ok(written) => WriteResult::Committed(written.log_id.index),
                    // Rejected before the append, because this node is not the leader.
                    Err(ClientWriteError::ForwardToLeader(_)) => WriteResult::NotLeader,
                    Err(_) => WriteResult::Unknown,
                });
            }
            drop(in_progress);
        });
        let _ = timeout(GROUP_SPACING, fill(&mut group, &mut queue, ended)).await;
        running.remove_finished();
    }
}

/// Collects proposals until the group is full, or the previous one has ended.
async fn fill(
    group: &mut Vec<Waiting>,
    queue: &mut mpsc::Receiver<Waiting>,
    mut ended: oneshot::Receiver<()>,
) {
    loop {
        let room = GROUP_ENTRIES_MAX.saturating_sub(group.len());
        tokio::select! {
            biased;
            received = queue.recv_many(group, room) => if received == 0 { return },
            _ = &mut ended => return,
        }
    }
}
