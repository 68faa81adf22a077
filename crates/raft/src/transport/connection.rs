//! The RPC client for one peer.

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
use super::dial::{self, DialError, Dialler};
use super::limits::{CONTROL_BYTES_MAX, frame_bytes_max};
use crate::config::NodeConfig;
use crate::message::frame::{self, ResponseError, WireMessage};
use crate::message::{
    AppRequest, AppResponse, Call, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange,
    MemberChangeResponse, Rejection,
};
use crate::network::{CallNetwork, Frames, TrafficClass};
use crate::tls::{TransportSecurity, node_name};
use crate::types::TypeConfig;

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    /// The peer is unreachable or the connection failed. The outcome is unknown.
    #[error("{0}")]
    Unreachable(String),
    /// No connection was open, and a new one was refused.
    #[error("connection refused")]
    Refused,
    /// The peer rejected the request without processing it.
    #[error("{0}")]
    Rejected(#[from] Rejection),
    /// The request timed out. The outcome is unknown.
    #[error("the request timed out")]
    TimedOut,
}

impl From<Status> for CallError {
    fn from(status: Status) -> CallError {
        CallError::Unreachable(status.message().to_owned())
    }
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> CallError {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => CallError::Refused,
            _ => CallError::Unreachable(error.to_string()),
        }
    }
}

impl From<DialError> for CallError {
    fn from(error: DialError) -> CallError {
        if error.is_refused { CallError::Refused } else { CallError::Unreachable(error.to_string()) }
    }
}

impl From<ResponseError> for CallError {
    fn from(error: ResponseError) -> CallError {
        match error {
            ResponseError::Rejected(rejection) => CallError::Rejected(rejection),
            ResponseError::Unreadable(error) => CallError::Unreachable(format!("invalid response: {error}")),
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

/// A peer client that connects lazily and reconnects after failures.
pub(crate) struct Connection(Carrier);

impl Connection {
    pub(crate) async fn heartbeat(
        &self,
        caller: Caller,
        limit: Duration,
    ) -> Result<HeartbeatResponse, CallError> {
        self.unary(Call::Heartbeat, caller, (), limit).await
    }

    pub(crate) async fn vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        self.unary(Call::Vote, caller, request, limit).await
    }

    pub(crate) async fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        self.unary(Call::PreVote, caller, request, limit).await
    }

    pub(crate) async fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<TransferLeaderResponse<TypeConfig>, CallError> {
        self.unary(Call::TransferLeader, caller, request, limit).await
    }

    pub(crate) async fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
        limit: Duration,
    ) -> Result<LeaderResponse<u64>, CallError> {
        self.unary(Call::Propose, caller, forwarded, limit).await
    }

    pub(crate) async fn read_index(
        &self,
        caller: Caller,
        limit: Duration,
    ) -> Result<LeaderResponse<u64>, CallError> {
        self.unary(Call::ReadIndex, caller, (), limit).await
    }

    pub(crate) async fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
        limit: Duration,
    ) -> Result<MemberChangeResponse, CallError> {
        self.unary(Call::ChangeMembers, caller, change, limit).await
    }

    pub(crate) async fn app_request(
        &self,
        caller: Caller,
        request: AppRequest,
        limit: Duration,
    ) -> Result<AppResponse, CallError> {
        self.unary(Call::App, caller, request, limit).await
    }

    /// Opens an append stream, whose first frame must be the caller header. Responses arrive in request order.
    pub(super) async fn append(
        &self,
        class: TrafficClass,
        appends: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<Frames, CallError> {
        self.open(Call::Append, class, appends).await
    }

    /// Sends a snapshot header followed by its chunks. The caller enforces the timeout.
    pub(super) async fn snapshot(
        &self,
        chunks: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<SnapshotResponse<TypeConfig>, CallError> {
        single_response(self.open(Call::Snapshot, TrafficClass::Bulk, chunks).await?).await
    }

    /// Makes a unary call.
    async fn unary<Q: WireMessage, A: WireMessage>(
        &self,
        call: Call,
        caller: Caller,
        request: Q,
        limit: Duration,
    ) -> Result<A, CallError> {
        let frame = frame::call(caller, request).map_err(|error| Rejection::Malformed(error.0))?;
        // The response to an application request can be large.
        let is_large = frame.len() > CONTROL_BYTES_MAX || call == Call::App;
        let class = if is_large { TrafficClass::Bulk } else { TrafficClass::Control };
        let response = async { single_response(self.open(call, class, stream::iter([frame])).await?).await };
        timeout(limit, response).await.unwrap_or(Err(CallError::TimedOut))
    }

    async fn open(
        &self,
        call: Call,
        class: TrafficClass,
        frames: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<Frames, CallError> {
        match &self.0 {
            Carrier::Grpc(dialler) => open_grpc(dialler, call, class, frames).await,
            Carrier::Port { network, address } => {
                Ok(network.call(address, call.path(), class, frames.map(Ok).boxed()))
            }
        }
    }
}

async fn open_grpc(
    dialler: &Dialler,
    call: Call,
    class: TrafficClass,
    frames: impl Stream<Item = Bytes> + Send + 'static,
) -> Result<Frames, CallError> {
    let unreachable = |error: &dyn fmt::Display| CallError::Unreachable(error.to_string());
    let link = dialler.link(class).await?;
    let body = Body::new(EncodeBody::new_client(FrameCodec, frames.map(Ok), None, None));
    let request = http::Request::post(format!("http://{}{}", node_name(dialler.peer()), call.path()))
        .version(http::Version::HTTP_2)
        .header(TE, HeaderValue::from_static("trailers"))
        .header(CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
        .body(body)
        .map_err(|error| unreachable(&error))?;
    let response =
        dial::send(link, request).await.map_err(|error| match std::error::Error::source(&error) {
            Some(cause) => unreachable(&format!("{error}: {cause}")),
            None => unreachable(&error),
        })?;
    if let Some(status) = Status::from_header_map(response.headers()) {
        return Err(status.into());
    }
    let (head, body) = response.into_parts();
    Ok(into_frames(Streaming::new_response(FrameCodec, body, head.status, None, Some(frame_bytes_max(call)))))
}

async fn single_response<A: WireMessage>(mut responses: Frames) -> Result<A, CallError> {
    match responses.try_next().await? {
        Some(frame) => Ok(frame::read_response::<A>(&frame)?),
        None => Err(CallError::Unreachable("the peer sent no response".to_owned())),
    }
}
