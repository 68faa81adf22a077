//! This node as its peers call it.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use futures::StreamExt;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;

use crate::consensus::Consensus;
use crate::executor::blocking;
use crate::fault::Fault;
use crate::log_store::LineageStore;
use crate::membership::MembershipChanger;
use crate::message::{
    Call, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange, MemberChangeResponse,
    Question, Rejection, Reply,
};
use crate::peers::{ClusterClock, PeerTable};
use crate::proposal::{ProposeError, Proposer, ReadIndex, WriteResult};
use crate::snapshot::{IncomingSnapshot, SnapshotDir, SnapshotFile};
use crate::state::StateHandle;
use crate::storage::FreeSpace;
use crate::transport::peer_service::{Appended, Appends, PeerService};
use crate::types::{LogId, TypeConfig, Vote, is_within};

/// What a call of a peer may need.
pub(super) struct LocalPeerService {
    pub(super) consensus: Consensus,
    pub(super) state: StateHandle,
    pub(super) snapshots: Arc<SnapshotDir>,
    pub(super) lineage: LineageStore,
    pub(super) peers: Arc<PeerTable>,
    pub(super) clock: Arc<ClusterClock>,
    pub(super) free_space: Arc<FreeSpace>,
    pub(super) proposer: Arc<Proposer>,
    pub(super) read_index: ReadIndex,
    pub(super) changer: Arc<MembershipChanger>,
    pub(super) answerer: OnceLock<Arc<dyn AnswerPeers>>,
}

/// Answers what the vault on another node asks.
#[async_trait]
pub trait AnswerPeers: Send + Sync + 'static {
    /// `None` where the question isn't known, or can't be answered now.
    async fn answer(&self, question: Vec<u8>) -> Option<Vec<u8>>;
}

impl LocalPeerService {
    /// What this node says of itself.
    pub(super) fn own_heartbeat(&self) -> HeartbeatResponse {
        let metrics = self.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let log = self.consensus.raft.data_metrics();
        let last_log_id = log.borrow_watched().last_log;
        let local = &self.peers.local;
        HeartbeatResponse {
            node_id: local.node_id,
            boot: local.boot,
            lineage_id: self.lineage.current(),
            clock: self.clock.own(),
            role: metrics.state.into(),
            leader: metrics.current_leader,
            vote: metrics.vote,
            last_log_id,
            applied_index: self.state.view().applied_index(),
            feature_level: local.feature_level,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            is_full: self.free_space.is_full(),
        }
    }

    /// Admits a call, or not. A node that belongs to no cluster joins the caller's where it is sent a part of its
    /// history; to grant a vote it needn't.
    async fn admit(&self, caller: &Caller, call: Call) -> Result<(), Rejection> {
        let joined = self.peers.admit(caller, call)?;
        let brings_history = matches!(call, Call::Append | Call::Snapshot);
        if let Some(lineage_id) = joined.filter(|_| brings_history) {
            let own = self.lineage.adopt(lineage_id).await.map_err(|_| Rejection::Halted)?;
            if own != lineage_id {
                return Err(Rejection::OtherLineage);
            }
            tracing::info!(%lineage_id, leader = caller.from, "joined the cluster");
        }
        Ok(())
    }

    /// Whether a snapshot can be of the history that a leader with this vote continues. Consensus panics at one that
    /// isn't.
    fn check_follows(&self, vote: &Vote, last: Option<LogId>) -> Result<(), Rejection> {
        let metrics = self.consensus.raft.data_metrics();
        let committed = metrics.borrow_watched().local_committed;
        let beyond_vote = last.is_some_and(|last| !is_within(&last, vote));
        let beside_committed = last > committed && last.map(|id| id.index) <= committed.map(|id| id.index);
        if beyond_vote || beside_committed {
            return Err(Rejection::Malformed("the snapshot is of another history"));
        }
        Ok(())
    }

    fn not_leader(&self) -> LeaderResponse<u64> {
        LeaderResponse::NotLeader { leader: self.consensus.known_leadership().leader }
    }
}

#[async_trait]
impl PeerService for LocalPeerService {
    async fn heartbeat(&self, caller: Caller) -> Result<HeartbeatResponse, Rejection> {
        self.admit(&caller, Call::Heartbeat).await?;
        self.peers.note_heartbeat_request(caller.from);
        Ok(self.own_heartbeat())
    }

    async fn vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Rejection> {
        self.admit(&caller, Call::Vote).await?;
        self.consensus.raft.vote(request).await.map_err(|_| Rejection::Halted)
    }

    async fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Rejection> {
        self.admit(&caller, Call::PreVote).await?;
        self.consensus.raft.pre_vote(request).await.map_err(|_| Rejection::Halted)
    }

    async fn append(&self, caller: Caller, appends: Appends) -> Result<Appended, Rejection> {
        self.admit(&caller, Call::Append).await?;
        let progress = Arc::clone(&self.consensus.progress);
        let appended = self.consensus.raft.stream_append(appends).inspect(move |appended| {
            if matches!(appended, Ok(Ok(_))) {
                progress.note_replicated();
            }
        });
        Ok(Box::pin(appended.map(|appended| appended.map_err(|_| Rejection::Halted))))
    }

    async fn begin_snapshot(&self, caller: &Caller) -> Result<IncomingSnapshot, Rejection> {
        self.admit(caller, Call::Snapshot).await?;
        self.snapshots.incoming().map_err(|error| {
            tracing::error!(%error, "no file for a snapshot that is being sent");
            Rejection::Halted
        })
    }

    async fn install_snapshot(
        &self,
        caller: Caller,
        vote: Vote,
        received: IncomingSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, Rejection> {
        self.admit(&caller, Call::Snapshot).await?;
        let snapshot = open_received(received).await?;
        self.check_follows(&vote, snapshot.meta.last_log_id)?;
        self.consensus.raft.install_full_snapshot(vote, snapshot).await.map_err(|_| Rejection::Halted)
    }

    async fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rejection> {
        self.admit(&caller, Call::TransferLeader).await?;
        self.consensus.raft.handle_transfer_leader(request).await.map_err(|_| Rejection::Halted)
    }

    async fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
    ) -> Result<LeaderResponse<u64>, Rejection> {
        self.admit(&caller, Call::Propose).await?;
        if forwarded.origin.node_id != caller.from {
            return Err(Rejection::Malformed("the proposal is another node's"));
        }
        if !self.consensus.is_leader() {
            return Ok(self.not_leader());
        }
        Ok(match self.proposer.write_forwarded(forwarded).await? {
            WriteResult::Committed(index) => LeaderResponse::Done(index),
            WriteResult::NotLeader => self.not_leader(),
            WriteResult::Failed(error @ ProposeError::DiskFull) => LeaderResponse::Refused(error.to_string()),
            WriteResult::Unknown => LeaderResponse::Unavailable("not acknowledged in time".to_owned()),
            WriteResult::Failed(error) => LeaderResponse::Unavailable(error.to_string()),
        })
    }

    async fn read_index(&self, caller: Caller) -> Result<LeaderResponse<u64>, Rejection> {
        self.admit(&caller, Call::ReadIndex).await?;
        if !self.consensus.is_leader() {
            return Ok(self.not_leader());
        }
        // Shared with this node's own reads. Should it lose its leadership meanwhile, the round asks the next
        // leader, whose index is as good.
        Ok(match self.read_index.get().await {
            Ok(index) => LeaderResponse::Done(index),
            Err(error) => LeaderResponse::Unavailable(error.to_string()),
        })
    }

    async fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> Result<MemberChangeResponse, Rejection> {
        self.admit(&caller, Call::ChangeMembers).await?;
        Ok(self.changer.change_as_leader(change).await)
    }

    async fn ask(&self, caller: Caller, question: Question) -> Result<Reply, Rejection> {
        self.admit(&caller, Call::Ask).await?;
        let bytes = match self.answerer.get() {
            Some(answerer) => answerer.answer(question.bytes).await,
            None => None,
        };
        Ok(Reply { bytes })
    }
}

/// Reads the file whole: one that is damaged is refused here, where it ends a call. Met when it is installed, it
/// would end the node.
async fn open_received(
    received: IncomingSnapshot,
) -> Result<SnapshotOf<TypeConfig, SnapshotFile>, Rejection> {
    let opened = blocking(move || {
        let snapshot = received.finish()?;
        let verified = snapshot.verify()?;
        Ok::<_, Fault>(SnapshotOf::<TypeConfig, SnapshotFile> {
            meta: verified.meta().clone(),
            snapshot: verified.into_file(),
        })
    });
    match opened.await {
        Ok(Ok(snapshot)) => Ok(snapshot),
        Ok(Err(fault)) => {
            tracing::warn!(%fault, "a snapshot that was received is not used");
            Err(Rejection::Malformed("the snapshot is damaged"))
        }
        Err(_) => Err(Rejection::Halted),
    }
}
