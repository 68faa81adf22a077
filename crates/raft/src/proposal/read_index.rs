//! Linearizable reads with Raft's ReadIndex protocol. A node obtains an index from a leader that a quorum has just
//! confirmed, and applies the log up to it. Reads that arrive during a round are batched into the next one.
//! Rounds overlap on a slow link, so that a read does not wait for the round trips of earlier ones.
//! Among three voters, a follower's request is itself the confirmation.

use std::sync::Arc;
use std::time::Duration;

use openraft::LinearizerOption;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::follower_vote::confirms_leader;
use super::{LEADER_CALL_TIMEOUT, ProposeError, RETRY_PAUSE, probe};
use crate::consensus::Consensus;
use crate::encoding::Stored;
use crate::executor::TaskSet;
use crate::limits::PROPOSE_TIMEOUT;
use crate::log_store::LogReader;
use crate::message::{Caller, LeaderResponse, Rejection};
use crate::peers::PeerTable;
use crate::transport::connection::CallError;
use crate::types::LogId;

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
    source: Arc<IndexSource>,
}

impl ReadIndex {
    /// Spawns the task that serves read indexes, and the progress probes.
    pub(crate) fn start(
        consensus: Consensus,
        peers: Arc<PeerTable>,
        log: LogReader,
        tasks: &mut TaskSet,
    ) -> ReadIndex {
        let (requests, waiting) = mpsc::channel(WAITING_READS_MAX);
        let source = Arc::new(IndexSource { consensus: consensus.clone(), peers, log });
        tasks.spawn(serve(Arc::clone(&source), waiting));
        let read_index = ReadIndex { requests, source };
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

    /// An index that covers everything acknowledged before a follower made its request.
    pub(crate) async fn get_for(&self, follower: &Caller) -> IndexResult {
        match self.source.confirm_with(follower).await {
            Some(index) => Ok(index),
            // If leadership changes meanwhile, the new leader's index is equally valid.
            None => self.get().await,
        }
    }
}

/// Serves batches of requests until all senders are dropped.
async fn serve(source: Arc<IndexSource>, mut waiting: mpsc::Receiver<oneshot::Sender<IndexResult>>) {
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
        let source = Arc::clone(&source);
        let (running, ended) = oneshot::channel::<()>();
        rounds.spawn(async move {
            let index = source.next_index().await;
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

struct IndexSource {
    consensus: Consensus,
    peers: Arc<PeerTable>,
    log: LogReader,
}

impl IndexSource {
    async fn next_index(&self) -> IndexResult {
        let deadline = Instant::now() + PROPOSE_TIMEOUT;
        let mut leadership = self.consensus.leadership();
        loop {
            let known = leadership.wait_for(|now| now.leader.is_some());
            let now = match timeout_at(deadline, known).await {
                Ok(Ok(now)) => *now,
                Ok(Err(_)) => return Err(ProposeError::Halted),
                Err(_) => return Err(ProposeError::NoLeader),
            };
            let index = tokio::select! {
                biased;
                index = self.request_index(now.leader) => index,
                _ = leadership.wait_for(|later| *later != now) => None,
            };
            match index {
                Some(index) => {
                    self.consensus.progress.note_read_index(index);
                    return Ok(index);
                }
                None if Instant::now() >= deadline => return Err(ProposeError::NoQuorum),
                None => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn request_index(&self, leader: Option<u64>) -> Option<u64> {
        let leader = leader?;
        if leader == self.consensus.node_id() {
            return self.confirm_with_heartbeats().await;
        }
        let route = self.peers.route(leader).ok()?;
        let caller = Caller { vote: self.log.vote().map(|vote| vote.to_record()), ..route.caller };
        match route.connection.read_index(caller, LEADER_CALL_TIMEOUT).await {
            Ok(LeaderResponse::Done(index)) => Some(index),
            Err(CallError::Rejected(Rejection::NotAMember(_))) => {
                self.consensus.progress.note_removed();
                None
            }
            _ => None,
        }
    }

    /// Confirms leadership with a quorum and returns the read index. A lease would not be enough, because transfers and
    /// failovers elect a successor before it expires.
    async fn confirm_with_heartbeats(&self) -> Option<u64> {
        let fresh = LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(CONFIRM_TIMEOUT);
        self.read_position(fresh).await.map(|position| position.index)
    }

    /// The lease is not needed for safety. It keeps a leader that can't replicate from appearing healthy.
    async fn confirm_with(&self, follower: &Caller) -> Option<u64> {
        let within_lease = LinearizerOption::new(None, false).with_wait_timeout(Duration::ZERO);
        let position = self.read_position(within_lease).await?;
        let verified_boot = self.peers.route(follower.from).ok()?.caller.to_boot;
        let membership = self.consensus.membership();
        confirms_leader(follower, verified_boot, position.leader_id, membership.membership())
            .then_some(position.index)
    }

    /// Returns the last entry that a read must see. It is always one that this node appended as the current leader.
    async fn read_position(&self, confirmation: LinearizerOption) -> Option<LogId> {
        let linearizer = self.consensus.raft.get_read_linearizer(confirmation).await.ok()?;
        Some(*linearizer.read_log_id().log_id())
    }
}
