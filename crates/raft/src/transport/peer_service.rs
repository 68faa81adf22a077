//! The interface between the listener and the node.

use std::pin::Pin;

use futures::Stream;
use futures::future::BoxFuture;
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
pub(crate) trait PeerService: Send + Sync + 'static {
    fn heartbeat(&self, caller: Caller) -> BoxFuture<'_, Result<HeartbeatResponse, Rejection>>;

    fn vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, Rejection>>;

    fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, Rejection>>;

    fn append(
        &self,
        caller: Caller,
        appends: AppendStream,
    ) -> BoxFuture<'_, Result<AppendResultStream, Rejection>>;

    /// Admits a snapshot transfer and returns the file to receive it into.
    fn begin_snapshot<'a>(&'a self, caller: &'a Caller)
    -> BoxFuture<'a, Result<IncomingSnapshot, Rejection>>;

    /// Verifies and installs a fully received snapshot.
    fn install_snapshot(
        &self,
        caller: Caller,
        vote: Vote,
        received: IncomingSnapshot,
    ) -> BoxFuture<'_, Result<SnapshotResponse<TypeConfig>, Rejection>>;

    fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<TransferLeaderResponse<TypeConfig>, Rejection>>;

    /// Commits a forwarded command and returns its log index.
    fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
    ) -> BoxFuture<'_, Result<LeaderResponse<u64>, Rejection>>;

    /// Returns an index that covers every change acknowledged before the call.
    fn read_index(&self, caller: Caller) -> BoxFuture<'_, Result<LeaderResponse<u64>, Rejection>>;

    fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> BoxFuture<'_, Result<MemberChangeResponse, Rejection>>;

    /// Handles an application request.
    fn app_request(
        &self,
        caller: Caller,
        request: AppRequest,
    ) -> BoxFuture<'_, Result<AppResponse, Rejection>>;
}
