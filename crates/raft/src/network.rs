//! The port that replaces gRPC, TLS and TCP between nodes. A call is one stream of encoded frames in each direction.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;

/// The frames of a request or a response, in order. An error means that the call broke.
pub type Frames = BoxStream<'static, io::Result<Bytes>>;

/// Takes the method and the request of an incoming call, and returns the response.
pub type CallHandler = Arc<dyn Fn(&str, Frames) -> Frames + Send + Sync>;

/// Which of the two connections to a peer carries a call. A connection delivers its bytes in order, so on a slow link
/// a heartbeat would otherwise wait for seconds behind entries or a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrafficClass {
    /// Heartbeats, votes and other small calls.
    Control,
    /// Log entries, snapshots and other large calls.
    Bulk,
}

/// One node's access to its peers. Callers are not authenticated.
pub trait CallNetwork: Debug + Send + Sync {
    /// Calls the node at `address`. Dropping the response cancels the call. If nothing listens there, the response is an
    /// error of the kind [`io::ErrorKind::ConnectionRefused`].
    fn call(&self, address: &str, method: &'static str, class: TrafficClass, request: Frames) -> Frames;

    /// Passes incoming calls to `handler` until the returned future is dropped.
    fn serve(&self, handler: CallHandler) -> BoxFuture<'static, ()>;
}
