//! Handles requests from peers.

use std::sync::{Arc, OnceLock};

use futures::StreamExt;
use futures::future::BoxFuture;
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
    AppRequest, AppResponse, Call, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange,
    MemberChangeResponse, Rejection,
};
use crate::peers::{ClusterClock, PeerTable};
use crate::proposal::{ProposeError, Proposer, ReadIndex, WriteResult};
use crate::snapshot::{IncomingSnapshot, SnapshotDir, SnapshotFile};
use crate::state::StateHandle;
use crate::storage::FreeSpace;
use crate::transport::peer_service::{AppendResultStream, AppendStream, PeerService};
use crate::types::{LogId, TypeConfig, Vote, is_within};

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
    pub(super) app_handler: OnceLock<Arc<dyn PeerRequestHandler>>,
}

/// Handles application requests from other nodes.
pub trait PeerRequestHandler: Send + Sync + 'static {
    /// Returns `None` if the request is unsupported or can't be served now.
    fn handle(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>>;
}

impl LocalPeerService {
    pub(super) fn local_heartbeat(&self) -> HeartbeatResponse {
        let fitness = Some(self.proposer.fitness.report());
        let metrics = self.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let log = self.consensus.raft.data_metrics();
        let last_log_id = log.borrow_watched().last_log;
        let (role, leader) = self.consensus.position(&metrics);
        let local = &self.peers.local;
        HeartbeatResponse {
            node_id: local.node_id,
            boot: local.boot,
            lineage_id: self.lineage.current(),
            clock: self.clock.local_time(),
            role,
            leader,
            vote: metrics.vote,
            last_log_id,
            applied_index: self.state.view().applied_index(),
            feature_level: local.feature_level,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            is_full: self.free_space.is_full(),
            free_bytes: Some(self.free_space.free_bytes()),
            kms: self.peers.kms.report(),
            fitness,
            has_stalled_commits: self.consensus.progress.has_stalled_commits(),
            has_leader_exited: metrics.vote.committed
                && self.peers.has_exited(metrics.vote.leader_id.node_id),
        }
    }

    /// Checks that the caller may make this call. A node without a cluster joins the caller's on an append or a
    /// snapshot, but not on a vote request.
    async fn admit(&self, caller: &Caller, call: Call) -> Result<(), Rejection> {
        let joined = self.peers.admit(caller, call)?;
        let carries_entries = matches!(call, Call::Append | Call::Snapshot);
        if let Some(lineage_id) = joined.filter(|_| carries_entries) {
            let own = self.lineage.adopt(lineage_id).await.map_err(|_| Rejection::Halted)?;
            if own != lineage_id {
                return Err(Rejection::OtherLineage);
            }
            tracing::info!(%lineage_id, leader = caller.from, "joined the cluster");
        }
        Ok(())
    }

    /// Rejects a snapshot that contradicts the sender's vote or the committed log, because openraft would panic on
    /// it.
    fn validate_snapshot(&self, vote: &Vote, last: Option<LogId>) -> Result<(), Rejection> {
        let metrics = self.consensus.raft.data_metrics();
        let committed = metrics.borrow_watched().local_committed;
        let beyond_vote = last.is_some_and(|last| !is_within(&last, vote));
        let conflicts_with_committed =
            last > committed && last.map(|id| id.index) <= committed.map(|id| id.index);
        if beyond_vote || conflicts_with_committed {
            return Err(Rejection::Malformed("the snapshot conflicts with the vote or the committed log"));
        }
        Ok(())
    }

    fn not_leader(&self) -> LeaderResponse<u64> {
        LeaderResponse::NotLeader { leader: self.consensus.known_leadership().leader }
    }
}

impl PeerService for LocalPeerService {
    fn heartbeat(&self, caller: Caller) -> BoxFuture<'_, Result<HeartbeatResponse, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::Heartbeat).await?;
            self.peers.note_heartbeat_request(caller.from);
            Ok(self.local_heartbeat())
        })
    }

    fn vote(
        &self,
        caller: Caller,
        mut request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::Vote).await?;
            // A transfer overrides the lease of whichever leader this node follows. No safety property relies on
            // the lease.
            if let Some(leader) = &mut request.leadership_transfer_from {
                let own = self.consensus.raft.with_raft_state(|core| *core.vote_ref()).await;
                *leader = own.map_err(|_| Rejection::Halted)?;
            }
            self.consensus.raft.vote(request).await.map_err(|_| Rejection::Halted)
        })
    }

    fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::PreVote).await?;
            self.consensus.raft.pre_vote(request).await.map_err(|_| Rejection::Halted)
        })
    }

    fn append(
        &self,
        caller: Caller,
        appends: AppendStream,
    ) -> BoxFuture<'_, Result<AppendResultStream, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::Append).await?;
            let peers = Arc::clone(&self.peers);
            let progress = Arc::clone(&self.consensus.progress);
            let appends = appends.inspect(move |_| peers.note_append(&caller));
            let appended = self.consensus.raft.stream_append(appends).inspect(move |appended| {
                if matches!(appended, Ok(Ok(_))) {
                    progress.note_replicated();
                }
            });
            let results = appended.map(|appended| appended.map_err(|_| Rejection::Halted));
            Ok(Box::pin(results) as AppendResultStream)
        })
    }

    fn begin_snapshot<'a>(
        &'a self,
        caller: &'a Caller,
    ) -> BoxFuture<'a, Result<IncomingSnapshot, Rejection>> {
        Box::pin(async move {
            self.admit(caller, Call::Snapshot).await?;
            // Each of the leader's attempts would leave another thread blocked.
            if self.proposer.fitness.is_disk_hung() {
                return Err(Rejection::DiskFull);
            }
            let snapshots = Arc::clone(&self.snapshots);
            blocking(move || snapshots.incoming()).await.flatten().map_err(|error| {
                tracing::error!(own_files = true, %error, "failed to create a file for an incoming snapshot");
                Rejection::Halted
            })
        })
    }

    fn install_snapshot(
        &self,
        caller: Caller,
        vote: Vote,
        received: IncomingSnapshot,
    ) -> BoxFuture<'_, Result<SnapshotResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::Snapshot).await?;
            let snapshot = open_received(received).await?;
            self.validate_snapshot(&vote, snapshot.meta.last_log_id)?;
            self.consensus.raft.install_full_snapshot(vote, snapshot).await.map_err(|_| Rejection::Halted)
        })
    }

    fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<TransferLeaderResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::TransferLeader).await?;
            self.consensus.raft.handle_transfer_leader(request).await.map_err(|_| Rejection::Halted)
        })
    }

    fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
    ) -> BoxFuture<'_, Result<LeaderResponse<u64>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::Propose).await?;
            if forwarded.origin.node_id != caller.from {
                return Err(Rejection::Malformed("the proposal's origin does not match the caller"));
            }
            if !self.consensus.is_leader() {
                return Ok(self.not_leader());
            }
            Ok(match self.proposer.write_forwarded(forwarded).await? {
                WriteResult::Committed(index) => LeaderResponse::Done(index),
                WriteResult::NotLeader => self.not_leader(),
                WriteResult::Failed(error @ ProposeError::DiskFull) => {
                    LeaderResponse::Refused(error.to_string())
                }
                WriteResult::Unknown => LeaderResponse::Unavailable("not acknowledged in time".to_owned()),
                WriteResult::Failed(error) => LeaderResponse::Unavailable(error.to_string()),
            })
        })
    }

    fn read_index(&self, caller: Caller) -> BoxFuture<'_, Result<LeaderResponse<u64>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::ReadIndex).await?;
            if !self.consensus.is_leader() {
                return Ok(self.not_leader());
            }
            Ok(match self.read_index.get_for(&caller).await {
                Ok(index) => LeaderResponse::Done(index),
                Err(error) => LeaderResponse::Unavailable(error.to_string()),
            })
        })
    }

    fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> BoxFuture<'_, Result<MemberChangeResponse, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::ChangeMembers).await?;
            Ok(self.changer.change_as_leader(change).await)
        })
    }

    fn app_request(
        &self,
        caller: Caller,
        request: AppRequest,
    ) -> BoxFuture<'_, Result<AppResponse, Rejection>> {
        Box::pin(async move {
            self.admit(&caller, Call::App).await?;
            let bytes = match self.app_handler.get() {
                Some(app_handler) => app_handler.handle(request.bytes).await,
                None => None,
            };
            Ok(AppResponse { bytes })
        })
    }
}

/// Verifies the whole file. Corruption found here fails the request; during installation it would halt the node.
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
            tracing::warn!(%fault, "rejected an incoming snapshot");
            Err(Rejection::Malformed("the snapshot is damaged"))
        }
        Err(_) => Err(Rejection::Halted),
    }
}
