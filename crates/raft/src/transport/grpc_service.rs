//! Dispatches gRPC requests to the local node.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future, stream};
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Request, Response};
use hyper::body::Incoming;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{EncodeBody, Streaming};

use super::codec::{FrameCodec, into_frames};
use super::limits::{FIRST_FRAME_TIMEOUT, SNAPSHOT_STALL_MAX, UNARY_TIMEOUT, frame_bytes_max};
use super::peer_service::{AppendStream, PeerService};
use super::refusal_log::RefusalLog;
use crate::message::frame::{self, WireMessage};
use crate::message::{Call, Caller, Rejection, SnapshotHeader};
use crate::network::{CallHandler, Frames};
use crate::types::TypeConfig;

type ResponseFrames = BoxStream<'static, Result<Bytes, frame::FrameError>>;

/// How the remote peer was authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerAuthentication {
    /// A client certificate identifies the node.
    Certificate { node_id: u64 },
    /// No authentication. The claimed node ID is trusted.
    None,
}

/// The other end of a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct RemotePeer {
    pub(super) address: SocketAddr,
    pub(super) authentication: PeerAuthentication,
}

/// Serves the calls of one connection.
#[derive(Clone)]
pub(super) struct GrpcService {
    node: Arc<dyn PeerService>,
    node_id: u64,
    peer: RemotePeer,
    refusals: Arc<RefusalLog>,
    activity: Arc<Activity>,
}

#[derive(Default)]
struct Activity {
    started: AtomicU64,
    /// Each call holds a reference until its response is written.
    open: Arc<()>,
}

impl GrpcService {
    pub(super) fn new(
        node: Arc<dyn PeerService>,
        node_id: u64,
        peer: RemotePeer,
        refusals: Arc<RefusalLog>,
    ) -> GrpcService {
        GrpcService { node, node_id, peer, refusals, activity: Arc::default() }
    }

    /// Whether this connection has received a call.
    pub(super) fn was_called(&self) -> bool {
        self.activity.started.load(Ordering::Relaxed) > 0
    }

    /// Waits until no call has started for `span` and none is in progress.
    pub(super) async fn idle(&self, span: Duration) {
        let mut seen = self.activity.started.load(Ordering::Relaxed);
        loop {
            sleep(span).await;
            let started = self.activity.started.load(Ordering::Relaxed);
            if started == seen && Arc::strong_count(&self.activity.open) == 1 {
                return;
            }
            seen = started;
        }
    }

    pub(super) async fn handle_request(self, request: Request<Incoming>) -> Response<Body> {
        self.activity.started.fetch_add(1, Ordering::Relaxed);
        let open = Arc::clone(&self.activity.open);
        let Some(call) = Call::from_path(request.uri().path()) else {
            return Status::unimplemented("unknown call").into_http();
        };
        let frames =
            Streaming::new_request(FrameCodec, request.into_body(), None, Some(frame_bytes_max(call)));
        match self.dispatch(call, into_frames(frames)).await {
            Some(response) => respond(response, open),
            None => Status::deadline_exceeded("the request timed out").into_http(),
        }
    }

    /// Returns `None` if the call timed out.
    async fn dispatch(&self, call: Call, frames: Frames) -> Option<ResponseFrames> {
        let response = match call {
            Call::Append => return Some(self.append(frames).await),
            Call::Snapshot => frame::response(self.snapshot(frames).await),
            call => timeout(UNARY_TIMEOUT, self.dispatch_unary(call, frames)).await.ok()?,
        };
        Some(stream::iter([response]).boxed())
    }

    async fn dispatch_unary(&self, call: Call, frames: Frames) -> Result<Bytes, frame::FrameError> {
        let node = &self.node;
        match call {
            Call::Heartbeat => self.handle(frames, |caller, ()| node.heartbeat(caller)).await,
            Call::Vote => self.handle(frames, |caller, request| node.vote(caller, request)).await,
            Call::PreVote => self.handle(frames, |caller, request| node.pre_vote(caller, request)).await,
            Call::TransferLeader => {
                self.handle(frames, |caller, request| node.transfer_leader(caller, request)).await
            }
            Call::Propose => self.handle(frames, |caller, forwarded| node.propose(caller, forwarded)).await,
            Call::ReadIndex => self.handle(frames, |caller, ()| node.read_index(caller)).await,
            Call::ChangeMembers => {
                self.handle(frames, |caller, change| node.change_members(caller, change)).await
            }
            Call::App => self.handle(frames, |caller, request| node.app_request(caller, request)).await,
            Call::Append | Call::Snapshot => {
                frame::response::<()>(Err(Rejection::Malformed("expected a unary call")))
            }
        }
    }

    async fn handle<Q, A, F>(
        &self,
        mut frames: Frames,
        handle: impl FnOnce(Caller, Q) -> F,
    ) -> Result<Bytes, frame::FrameError>
    where
        Q: WireMessage,
        A: WireMessage,
        F: Future<Output = Result<A, Rejection>>,
    {
        frame::response(match self.first::<Q>(&mut frames).await {
            Ok((caller, request)) => handle(caller, request).await,
            Err(rejection) => Err(rejection),
        })
    }

    /// Reads the first frame and checks its sender and target IDs.
    async fn first<T: WireMessage>(&self, frames: &mut Frames) -> Result<(Caller, T), Rejection> {
        let first = timeout(FIRST_FRAME_TIMEOUT, frames.try_next()).await;
        let first = first.map_err(|_| Rejection::Malformed("timed out waiting for the first message"))?;
        let first = first.map_err(|_| Rejection::Malformed("unreadable message"))?;
        let first = first.ok_or(Rejection::Malformed("no message"))?;
        let (caller, body) = frame::read_call::<T>(&first).map_err(|error| Rejection::Malformed(error.0))?;
        if let PeerAuthentication::Certificate { node_id } = self.peer.authentication
            && node_id != caller.from
        {
            let reason = format_args!("node {node_id} claims to be node {}", caller.from);
            self.refusals.add(self.peer.address, &reason);
            return Err(Rejection::Certificate { claimed: caller.from });
        }
        if caller.to != self.node_id {
            return Err(Rejection::OtherNode { actual: self.node_id, target: caller.to });
        }
        Ok((caller, body))
    }

    async fn append(&self, mut frames: Frames) -> ResponseFrames {
        let unreadable = Arc::new(OnceLock::new());
        let started = match self.first::<()>(&mut frames).await {
            Ok((caller, ())) => self.node.append(caller, appends(frames, Arc::clone(&unreadable))).await,
            Err(rejection) => Err(rejection),
        };
        match started {
            Err(rejection) => stream::iter([frame::response::<()>(Err(rejection))]).boxed(),
            Ok(appended) => {
                let final_error = stream::once(async move { unreadable.get().copied() });
                let malformed = final_error
                    .filter_map(future::ready)
                    .map(|reason| frame::response::<()>(Err(Rejection::Malformed(reason))));
                appended.map(frame::response).chain(malformed).boxed()
            }
        }
    }

    async fn snapshot(&self, mut frames: Frames) -> Result<SnapshotResponse<TypeConfig>, Rejection> {
        let (caller, header) = self.first::<SnapshotHeader>(&mut frames).await?;
        let mut incoming = self.node.begin_snapshot(&caller).await?;
        let disk_full = |error: io::Error| {
            tracing::error!(own_files = true, %error, from = caller.from, "failed to store an incoming snapshot");
            Rejection::DiskFull
        };
        incoming.check_space(header.bytes).map_err(disk_full)?;
        let mut missing = header.bytes;
        while missing > 0 {
            let chunk = timeout(SNAPSHOT_STALL_MAX, frames.try_next()).await;
            let chunk = chunk.map_err(|_| Rejection::Malformed("timed out waiting for a snapshot chunk"))?;
            let chunk = chunk.ok().flatten().filter(|chunk| !chunk.is_empty());
            let chunk = chunk.ok_or(Rejection::Malformed("the snapshot is truncated"))?;
            missing = missing
                .checked_sub(chunk.len() as u64)
                .ok_or(Rejection::Malformed("the snapshot exceeds its declared length"))?;
            incoming.write(chunk).await.map_err(disk_full)?;
        }
        self.node.install_snapshot(caller, header.vote, incoming).await
    }
}

/// Serves the calls that arrive through a [`CallNetwork`](crate::CallNetwork).
pub(crate) fn call_handler(node: Arc<dyn PeerService>, node_id: u64) -> CallHandler {
    let peer =
        RemotePeer { address: SocketAddr::from(([0; 4], 0)), authentication: PeerAuthentication::None };
    let service = GrpcService::new(node, node_id, peer, Arc::default());
    Arc::new(move |method, request| {
        let service = service.clone();
        let call = Call::from_path(method);
        let response = async move {
            let response = service.dispatch(call.ok_or(io::ErrorKind::Unsupported)?, request).await;
            io::Result::Ok(response.ok_or(io::ErrorKind::TimedOut)?.map_err(io::Error::other))
        };
        stream::once(response).try_flatten().boxed()
    })
}

/// Decodes appends until the first error, which is stored in `unreadable`.
fn appends(frames: Frames, unreadable: Arc<OnceLock<&'static str>>) -> AppendStream {
    let read = |frame: io::Result<Bytes>| {
        let frame = frame.map_err(|_| "unreadable message")?;
        let append = frame::read_message::<AppendEntriesRequest<TypeConfig>>(&frame);
        append.map_err(|error| error.0)
    };
    Box::pin(frames.map(read).scan(unreadable, |unreadable, append| {
        future::ready(append.map_err(|reason| unreadable.set(reason)).ok())
    }))
}

/// Builds the response, which holds `open` until it is written or dropped.
fn respond(frames: ResponseFrames, open: Arc<()>) -> Response<Body> {
    let frames = frames.map(move |frame| {
        let _held = &open;
        frame.map_err(|error| Status::internal(error.0))
    });
    let mut response =
        Response::new(Body::new(EncodeBody::new_server(FrameCodec, frames, None, Default::default(), None)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}
