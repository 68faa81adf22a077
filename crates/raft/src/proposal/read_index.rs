//! Linearizable reads with Raft's ReadIndex protocol. A node obtains an index from a leader that a quorum has just
//! confirmed, and applies the log up to it. Reads that arrive during a round are batched into the next one.
//! Rounds overlap on a slow link, so that a read does not wait for the round trips of earlier ones.

use std::sync::Arc;
use std::time::Duration;

use openraft::LinearizerOption;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{LEADER_CALL_TIMEOUT, ProposeError, RETRY_PAUSE, probe};
use crate::consensus::Consensus;
use crate::executor::TaskSet;
use crate::limits::PROPOSE_TIMEOUT;
use crate::message::{LeaderResponse, Rejection};
use crate::peers::PeerTable;
use crate::transport::connection::CallError;

/// Capacity of the request queue. Callers wait when it is full.
const WAITING_READS_MAX: usize = 4_096;
/// How long the leader waits for quorum confirmation. Spans several heartbeats.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// The next round starts when the previous one ends, or after this time.
const ROUND_SPACING: Duration = Duration::from_millis(25);
/// Maximum concurrent rounds.
const ROUNDS_MAX: usize = 32;

type IndexResult = Result<u64, ProposeError>;

/// A handle for requesting read indexes.
#[derive(Clone)]
pub(crate) struct ReadIndex {
    requests: mpsc::Sender<oneshot::Sender<IndexResult>>,
}

impl ReadIndex {
    /// Spawns the task that serves read indexes, and the progress probes.
    pub(crate) fn start(consensus: Consensus, peers: Arc<PeerTable>, tasks: &mut TaskSet) -> ReadIndex {
        let (requests, waiting) = mpsc::channel(WAITING_READS_MAX);
        tasks.spawn(serve(consensus.clone(), peers, waiting));
        let read_index = ReadIndex { requests };
        tasks.spawn(probe::watch_own_commits(consensus.clone()));
        tasks.spawn(probe::watch_commits(consensus, read_index.clone()));
        read_index
    }

    /// An index that covers everything acknowledged before this was called.
    pub(crate) async fn get(&self) -> IndexResult {
        let (sender, waiting) = oneshot::channel();
        self.requests.send(sender).await.map_err(|_| ProposeError::Halted)?;
        waiting.await.map_err(|_| ProposeError::Halted)?
    }
}

/// Serves batches of requests until all senders are dropped.
async fn serve(
    consensus: Consensus,
    peers: Arc<PeerTable>,
    mut waiting: mpsc::Receiver<oneshot::Sender<IndexResult>>,
) {
    let mut rounds = TaskSet::default();
    let slots = Arc::new(Semaphore::new(ROUNDS_MAX));
    while let Some(first) = waiting.recv().await {
        let Ok(slot) = Arc::clone(&slots).acquire_owned().await else { return };
        // Let other runnable readers join this batch.
        tokio::task::yield_now().await;
        let mut reads = vec![first];
        while let Ok(read) = waiting.try_recv() {
            reads.push(read);
        }
        let consensus = consensus.clone();
        let peers = Arc::clone(&peers);
        let (running, ended) = oneshot::channel::<()>();
        rounds.spawn(async move {
            let index = next_index(&consensus, &peers).await;
            for read in reads {
                // The read may have been cancelled.
                let _ = read.send(index.clone());
            }
            drop((slot, running));
        });
        let _ = timeout(ROUND_SPACING, ended).await;
        rounds.remove_finished();
    }
}

async fn next_index(consensus: &Consensus, peers: &PeerTable) -> IndexResult {
    let deadline = Instant::now() + PROPOSE_TIMEOUT;
    let mut leadership = consensus.leadership();
    loop {
        let known = leadership.wait_for(|now| now.leader.is_some());
        let now = match timeout_at(deadline, known).await {
            Ok(Ok(now)) => *now,
            Ok(Err(_)) => return Err(ProposeError::Halted),
            Err(_) => return Err(ProposeError::NoLeader),
        };
        let index = tokio::select! {
            biased;
            index = request_index(consensus, peers, now.leader) => index,
            _ = leadership.wait_for(|later| *later != now) => None,
        };
        match index {
            Some(index) => {
                consensus.progress.note_read_index(index);
                return Ok(index);
            }
            None if Instant::now() >= deadline => return Err(ProposeError::NoQuorum),
            None => sleep(RETRY_PAUSE).await,
        }
    }
}

async fn request_index(consensus: &Consensus, peers: &PeerTable, leader: Option<u64>) -> Option<u64> {
    let leader = leader?;
    if leader == consensus.node_id() {
        return confirm_leadership(consensus).await;
    }
    let route = peers.route(leader).ok()?;
    match route.connection.read_index(route.caller, LEADER_CALL_TIMEOUT).await {
        Ok(LeaderResponse::Done(index)) => Some(index),
        Err(CallError::Rejected(Rejection::NotAMember(_))) => {
            consensus.progress.note_removed();
            None
        }
        _ => None,
    }
}

/// Confirms leadership with a quorum and returns the read index. A lease would not be enough, because transfers and
/// failovers elect a successor before it expires.
async fn confirm_leadership(consensus: &Consensus) -> Option<u64> {
    let fresh = LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(CONFIRM_TIMEOUT);
    let linearizer = consensus.raft.get_read_linearizer(fresh).await.ok()?;
    Some(linearizer.read_log_id().index())
}
