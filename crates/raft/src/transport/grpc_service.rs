//! From an HTTP/2 request to the node behind the listener, and back.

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
use super::limits::{CALL_TIME_MAX, FIRST_FRAME_TIME_MAX, SNAPSHOT_STALL_MAX, frame_bytes_max};
use super::peer_service::{Appends, PeerService};
use super::refusal_log::RefusalLog;
use crate::message::frame::{self, WireMessage};
use crate::message::{Call, Caller, Rejection, SnapshotHeader};
use crate::network::{CallHandler, Frames};
use crate::types::TypeConfig;

type ResponseFrames = BoxStream<'static, Result<Bytes, frame::FrameError>>;

/// How the other end of a connection has proved which node it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerAuthentication {
    /// By a certificate that names this node.
    Certificate { node_id: u64 },
    /// Not at all: each call is taken for that of the node that it names.
    None,
}

/// The other end of a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct RemotePeer {
    pub(super) address: SocketAddr,
    pub(super) authentication: PeerAuthentication,
}

/// The calls of one connection.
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
    begun: AtomicU64,
    /// Held by each call until its answer is written.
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

    /// Whether there was any call yet.
    pub(super) fn was_called(&self) -> bool {
        self.activity.begun.load(Ordering::Relaxed) > 0
    }

    /// Waits until there was no call for `span` and none is still being answered.
    pub(super) async fn idle(&self, span: Duration) {
        let mut seen = self.activity.begun.load(Ordering::Relaxed);
        loop {
            sleep(span).await;
            let begun = self.activity.begun.load(Ordering::Relaxed);
            if begun == seen && Arc::strong_count(&self.activity.open) == 1 {
                return;
            }
            seen = begun;
        }
    }

    pub(super) async fn answer(self, request: Request<Incoming>) -> Response<Body> {
        self.activity.begun.fetch_add(1, Ordering::Relaxed);
        let open = Arc::clone(&self.activity.open);
        let Some(call) = Call::of_path(request.uri().path()) else {
            return Status::unimplemented("unknown call").into_http();
        };
        let frames =
            Streaming::new_request(FrameCodec, request.into_body(), None, Some(frame_bytes_max(call)));
        match self.dispatch(call, into_frames(frames)).await {
            Some(response) => respond(response, open),
            None => Status::deadline_exceeded("no answer in time").into_http(),
        }
    }

    /// Returns `None` if the call timed out.
    async fn dispatch(&self, call: Call, frames: Frames) -> Option<ResponseFrames> {
        let response = match call {
            Call::Append => return Some(self.append(frames).await),
            Call::Snapshot => frame::answer(self.snapshot(frames).await),
            call => timeout(CALL_TIME_MAX, self.one_answer(call, frames)).await.ok()?,
        };
        Some(stream::iter([response]).boxed())
    }

    async fn one_answer(&self, call: Call, frames: Frames) -> Result<Bytes, frame::FrameError> {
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
            Call::Ask => self.handle(frames, |caller, question| node.ask(caller, question)).await,
            Call::Append | Call::Snapshot => {
                frame::answer::<()>(Err(Rejection::Malformed("a call of many messages")))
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
        frame::answer(match self.first::<Q>(&mut frames).await {
            Ok((caller, question)) => handle(caller, question).await,
            Err(rejection) => Err(rejection),
        })
    }

    /// The first frame, if it names its caller and the connection is that node's.
    async fn first<T: WireMessage>(&self, frames: &mut Frames) -> Result<(Caller, T), Rejection> {
        let first = timeout(FIRST_FRAME_TIME_MAX, frames.try_next()).await;
        let first = first.map_err(|_| Rejection::Malformed("its first message took too long"))?;
        let first = first.map_err(|_| Rejection::Malformed("unreadable message"))?;
        let first = first.ok_or(Rejection::Malformed("no message"))?;
        let (caller, body) = frame::read_call::<T>(&first).map_err(|error| Rejection::Malformed(error.0))?;
        if let PeerAuthentication::Certificate { node_id } = self.peer.authentication
            && node_id != caller.from
        {
            let reason = format_args!("node {node_id} calls in the name of node {}", caller.from);
            self.refusals.add(self.peer.address, &reason);
            return Err(Rejection::Certificate { claimed: caller.from });
        }
        if caller.to != self.node_id {
            return Err(Rejection::OtherNode { here: self.node_id, meant: caller.to });
        }
        Ok((caller, body))
    }

    async fn append(&self, mut frames: Frames) -> ResponseFrames {
        let unreadable = Arc::new(OnceLock::new());
        let begun = match self.first::<()>(&mut frames).await {
            Ok((caller, ())) => self.node.append(caller, appends(frames, Arc::clone(&unreadable))).await,
            Err(rejection) => Err(rejection),
        };
        match begun {
            Err(rejection) => stream::iter([frame::answer::<()>(Err(rejection))]).boxed(),
            Ok(appended) => {
                let at_the_end = stream::once(async move { unreadable.get().copied() });
                let malformed = at_the_end
                    .filter_map(future::ready)
                    .map(|what| frame::answer::<()>(Err(Rejection::Malformed(what))));
                appended.map(frame::answer).chain(malformed).boxed()
            }
        }
    }

    async fn snapshot(&self, mut frames: Frames) -> Result<SnapshotResponse<TypeConfig>, Rejection> {
        let (caller, header) = self.first::<SnapshotHeader>(&mut frames).await?;
        let mut incoming = self.node.begin_snapshot(&caller).await?;
        let disk_full = |error: io::Error| {
            tracing::error!(%error, from = caller.from, "a snapshot that is being sent can't be written");
            Rejection::DiskFull
        };
        incoming.check_space(header.bytes).map_err(disk_full)?;
        let mut missing = header.bytes;
        while missing > 0 {
            let piece = timeout(SNAPSHOT_STALL_MAX, frames.try_next()).await;
            let piece = piece.map_err(|_| Rejection::Malformed("a snapshot that doesn't come"))?;
            let piece = piece.ok().flatten().filter(|piece| !piece.is_empty());
            let piece = piece.ok_or(Rejection::Malformed("a snapshot that was cut short"))?;
            missing = missing
                .checked_sub(piece.len() as u64)
                .ok_or(Rejection::Malformed("a snapshot longer than announced"))?;
            incoming.write(piece).await.map_err(disk_full)?;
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
        let (service, call) = (service.clone(), Call::of_path(method));
        let response = async move {
            let response = service.dispatch(call.ok_or(io::ErrorKind::Unsupported)?, request).await;
            io::Result::Ok(response.ok_or(io::ErrorKind::TimedOut)?.map_err(io::Error::other))
        };
        stream::once(response).try_flatten().boxed()
    })
}

/// Ends at the first that can't be read, whose reason goes to `unreadable`.
fn appends(frames: Frames, unreadable: Arc<OnceLock<&'static str>>) -> Appends {
    let read = |frame: io::Result<Bytes>| {
        let frame = frame.map_err(|_| "unreadable message")?;
        let append = frame::read_message::<AppendEntriesRequest<TypeConfig>>(&frame);
        append.map_err(|error| error.0)
    };
    Box::pin(frames.map(read).scan(unreadable, |unreadable, append| {
        future::ready(append.map_err(|what| unreadable.set(what)).ok())
    }))
}

/// The answer of a call; `open` is held until it is written or given up.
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
