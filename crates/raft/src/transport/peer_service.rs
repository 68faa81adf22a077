//! The interface between the listener and the node.

use std::pin::Pin;

use async_trait::async_trait;
use futures::Stream;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};

use crate::message::{
    AppRequest, AppResponse, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange,
    MemberChangeResponse, Rejection,
};
use crate::snapshot::IncomingSnapshot;
use crate::types::{TypeConfig, Vote};

/// An ordered stream of append requests.
pub(crate) type AppendStream = Pin<Box<dyn Stream<Item = AppendEntriesRequest<TypeConfig>> + Send>>;
/// Append results in request order. Ends after the first failure.
pub(crate) type AppendResultStream =
    Pin<Box<dyn Stream<Item = Result<AppendResult<TypeConfig>, Rejection>> + Send>>;

/// Handles peer requests. The listener checks the certificate, the target ID and the message size; the implementation
/// checks everything else.
#[async_trait]
pub(crate) trait PeerService: Send + Sync + 'static {
    async fn heartbeat(&self, caller: Caller) -> Result<HeartbeatResponse, Rejection>;

    async fn vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Rejection>;

    async fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Rejection>;

    async fn append(&self, caller: Caller, appends: AppendStream) -> Result<AppendResultStream, Rejection>;

    /// Admits a snapshot transfer and returns the file to receive it into.
    async fn begin_snapshot(&self, caller: &Caller) -> Result<IncomingSnapshot, Rejection>;

    /// Verifies and installs a fully received snapshot.
    async fn install_snapshot(
        &self,
        caller: Caller,
        vote: Vote,
        received: IncomingSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, Rejection>;

    async fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rejection>;

    /// Commits a forwarded command and returns its log index.
    async fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
    ) -> Result<LeaderResponse<u64>, Rejection>;

    /// Returns an index that covers every change acknowledged before the call.
    async fn read_index(&self, caller: Caller) -> Result<LeaderResponse<u64>, Rejection>;

    async fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> Result<MemberChangeResponse, Rejection>;

    /// Handles an application request.
    async fn app_request(&self, caller: Caller, request: AppRequest) -> Result<AppResponse, Rejection>;
}
