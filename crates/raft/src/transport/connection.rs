//! Calling a peer.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use http::header::{CONTENT_TYPE, HeaderValue, TE};
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{EncodeBody, Streaming};

use super::codec::FrameCodec;
use super::dial::{self, Dialler};
use super::limits::frame_bytes_max;
use crate::message::frame::{self, AnswerError, WireMessage};
use crate::message::{
    Call, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange, MemberChangeResponse,
    Question, Rejection, Reply,
};
use crate::tls::{TransportSecurity, node_name};
use crate::types::TypeConfig;

/// Answers to one call, as they arrive.
pub(super) type Answers = Streaming<Bytes>;

/// A call has no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    /// The peer can't be reached, or the connection broke; whether it did what was asked is not known.
    #[error("{0}")]
    Unreachable(String),
    /// The peer doesn't take the call, and did nothing.
    #[error("{0}")]
    Rejected(#[from] Rejection),
    /// No answer in time; whether the peer did or will do what was asked is not known.
    #[error("no answer in time")]
    TimedOut,
}

impl From<Status> for CallError {
    fn from(status: Status) -> CallError {
        CallError::Unreachable(status.message().to_owned())
    }
}

impl From<AnswerError> for CallError {
    fn from(error: AnswerError) -> CallError {
        match error {
            AnswerError::Rejected(rejection) => CallError::Rejected(rejection),
            AnswerError::Unreadable(error) => {
                CallError::Unreachable(format!("the answer can't be read: {error}"))
            }
        }
    }
}

/// A peer at an address. Connects when it is first called, and anew whenever the connection broke.
pub(crate) struct Connection(Dialler);

impl Connection {
    /// `address` is `host:port`. Nothing is sent yet.
    pub(crate) fn to(peer: u64, address: String, security: TransportSecurity) -> Connection {
        Connection(Dialler::new(peer, address, security))
    }

    pub(crate) async fn heartbeat(
        &self,
        caller: Caller,
        limit: Duration,
    ) -> Result<HeartbeatResponse, CallError> {
        self.ask(Call::Heartbeat, caller, (), limit).await
    }

    pub(crate) async fn vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        self.ask(Call::Vote, caller, request, limit).await
    }

    pub(crate) async fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        self.ask(Call::PreVote, caller, request, limit).await
    }

    pub(crate) async fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<TransferLeaderResponse<TypeConfig>, CallError> {
        self.ask(Call::TransferLeader, caller, request, limit).await
    }

    pub(crate) async fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
        limit: Duration,
    ) -> Result<LeaderResponse<u64>, CallError> {
        self.ask(Call::Propose, caller, forwarded, limit).await
    }

    pub(crate) async fn read_index(
        &self,
        caller: Caller,
        limit: Duration,
    ) -> Result<LeaderResponse<u64>, CallError> {
        self.ask(Call::ReadIndex, caller, (), limit).await
    }

    pub(crate) async fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
        limit: Duration,
    ) -> Result<MemberChangeResponse, CallError> {
        self.ask(Call::ChangeMembers, caller, change, limit).await
    }

    pub(crate) async fn ask_vault(
        &self,
        caller: Caller,
        question: Question,
        limit: Duration,
    ) -> Result<Reply, CallError> {
        self.ask(Call::Ask, caller, question, limit).await
    }

    /// Sends `appends`, whose first frame is the caller. The answers come in the same order; a rejection stands in
    /// place of the first.
    pub(super) async fn append(
        &self,
        appends: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<Answers, CallError> {
        self.open(Call::Append, appends).await
    }

    /// Sends a snapshot: its header, then the pieces of its file. The caller watches over the time.
    pub(super) async fn snapshot(
        &self,
        pieces: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<SnapshotResponse<TypeConfig>, CallError> {
        only_answer(self.open(Call::Snapshot, pieces).await?).await
    }

    /// A call with one answer.
    async fn ask<Q: WireMessage, A: WireMessage>(
        &self,
        call: Call,
        caller: Caller,
        question: Q,
        limit: Duration,
    ) -> Result<A, CallError> {
        let frame = frame::call(caller, question).map_err(|error| Rejection::Malformed(error.0))?;
        let asked = async { only_answer(self.open(call, stream::iter([frame])).await?).await };
        timeout(limit, asked).await.unwrap_or(Err(CallError::TimedOut))
    }

    async fn open(
        &self,
        call: Call,
        frames: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<Answers, CallError> {
        let unreachable = |error: &dyn fmt::Display| CallError::Unreachable(error.to_string());
        let link = self.0.link().await.map_err(|error| unreachable(&error))?;
        let body = Body::new(EncodeBody::new_client(FrameCodec, frames.map(Ok), None, None));
        let request = http::Request::post(format!("http://{}{}", node_name(self.0.peer()), call.path()))
            .version(http::Version::HTTP_2)
            .header(TE, HeaderValue::from_static("trailers"))
            .header(CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
            .body(body)
            .map_err(|error| unreachable(&error))?;
        let response = dial::send(link, request).await.map_err(|error| unreachable(&error))?;
        if let Some(status) = Status::from_header_map(response.headers()) {
            return Err(status.into());
        }
        let (head, body) = response.into_parts();
        Ok(Streaming::new_response(FrameCodec, body, head.status, None, Some(frame_bytes_max(call))))
    }
}

async fn only_answer<A: WireMessage>(mut answers: Answers) -> Result<A, CallError> {
    match answers.message().await? {
        Some(frame) => Ok(frame::read_answer::<A>(&frame)?),
        None => Err(CallError::Unreachable("no answer".to_owned())),
    }
}
