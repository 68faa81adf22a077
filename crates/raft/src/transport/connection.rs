//! Calling a peer.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http::header::{CONTENT_TYPE, HeaderValue, TE};
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{EncodeBody, Streaming};

use super::codec::{FrameCodec, into_frames};
use super::dial::{self, Dialler};
use super::limits::frame_bytes_max;
use crate::config::NodeConfig;
use crate::message::frame::{self, AnswerError, WireMessage};
use crate::message::{
    Call, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange, MemberChangeResponse,
    Question, Rejection, Reply,
};
use crate::network::{CallNetwork, Frames};
use crate::tls::{TransportSecurity, node_name};
use crate::types::TypeConfig;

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

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> CallError {
        CallError::Unreachable(error.to_string())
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

/// Creates connections to peers.
pub(crate) enum Connector {
    Grpc(TransportSecurity),
    Port(Arc<dyn CallNetwork>),
}

impl Connector {
    pub(crate) fn new(config: &NodeConfig) -> Connector {
        config.network.clone().map_or_else(|| Connector::Grpc(config.security.clone()), Connector::Port)
    }

    /// `address` is `host:port`. Sends nothing yet.
    pub(crate) fn connection(&self, peer: u64, address: String) -> Connection {
        Connection(match self {
            Connector::Grpc(security) => Carrier::Grpc(Dialler::new(peer, address, security.clone())),
            Connector::Port(network) => Carrier::Port { network: Arc::clone(network), address },
        })
    }
}

enum Carrier {
    Grpc(Dialler),
    Port { network: Arc<dyn CallNetwork>, address: String },
}

/// A peer at an address. Connects when it is first called, and anew whenever the connection broke.
pub(crate) struct Connection(Carrier);

impl Connection {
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
    ) -> Result<Frames, CallError> {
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
    ) -> Result<Frames, CallError> {
        match &self.0 {
            Carrier::Grpc(dialler) => open_grpc(dialler, call, frames).await,
            Carrier::Port { network, address } => {
                Ok(network.call(address, call.path(), frames.map(Ok).boxed()))
            }
        }
    }
}

async fn open_grpc(
    dialler: &Dialler,
    call: Call,
    frames: impl Stream<Item = Bytes> + Send + 'static,
) -> Result<Frames, CallError> {
    let unreachable = |error: &dyn fmt::Display| CallError::Unreachable(error.to_string());
    let link = dialler.link().await.map_err(|error| unreachable(&error))?;
    let body = Body::new(EncodeBody::new_client(FrameCodec, frames.map(Ok), None, None));
    let request = http::Request::post(format!("http://{}{}", node_name(dialler.peer()), call.path()))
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
    Ok(into_frames(Streaming::new_response(FrameCodec, body, head.status, None, Some(frame_bytes_max(call)))))
}

async fn only_answer<A: WireMessage>(mut answers: Frames) -> Result<A, CallError> {
    match answers.try_next().await? {
        Some(frame) => Ok(frame::read_answer::<A>(&frame)?),
        None => Err(CallError::Unreachable("no answer".to_owned())),
    }
}
