//! Lets a handler respond before it has finished.
//!
//! The request then continues like one whose client has disconnected: it keeps its place in every limit, and a shutdown
//! waits for it.

use axum::body::Body;
use http::{Request, Response};
use tokio::sync::mpsc;

use super::tasks::{RequestTask, ResponseFuture};

/// Request extension, present if [`Handler::may_respond_early`](crate::serve::Handler::may_respond_early).
#[derive(Debug, Clone)]
pub struct EarlyResponder(mpsc::Sender<Response<Body>>);

impl EarlyResponder {
    /// Sends this response in place of the one that the handler will return.
    pub fn respond(self, response: Response<Body>) {
        let _client_is_gone = self.0.try_send(response);
    }
}

/// Starts the request, and returns the first of its responses.
pub(super) fn first_response(
    mut request: Request<Body>,
    begin: impl FnOnce(Request<Body>) -> RequestTask,
) -> ResponseFuture {
    let (sender, mut early) = mpsc::channel(1);
    request.extensions_mut().insert(EarlyResponder(sender));
    let task = begin(request);
    Box::pin(async move {
        tokio::select! {
            biased;
            Some(response) = early.recv() => response,
            response = task => early.try_recv().unwrap_or(response),
        }
    })
}
