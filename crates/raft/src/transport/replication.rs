//! Pipelines appends to one follower over a streaming call.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use openraft::LogIdOptionExt;
use openraft::errors::{RPCError, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::append_window::AppendWindow;
use super::backlog::Backlog;
use super::connection::CallError;
use super::limits::APPENDS_IN_FLIGHT_MAX;
use super::network::Exchange;
use crate::message::frame;
use crate::network::{Frames, TrafficClass};
use crate::types::TypeConfig;

type Append = AppendEntriesRequest<TypeConfig>;
type Response = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// An open append stream.
pub(super) struct Replication {
    exchange: Exchange,
    /// Feeds the request body. `None` once the input has ended.
    to_send: Option<mpsc::Sender<Bytes>>,
    responses: Frames,
    window: AppendWindow,
    backlog: Backlog,
}

impl Replication {
    /// Opens the stream and sends the first append.
    pub(super) async fn begin(
        exchange: Exchange,
        class: TrafficClass,
        first: Append,
        base_timeout: Duration,
    ) -> Result<Replication, RPCError<TypeConfig>> {
        // The channel holds the header and a full window of appends, so it never fills up.
        let (to_send, sent) = mpsc::channel(APPENDS_IN_FLIGHT_MAX.saturating_add(1));
        let header = frame::call(exchange.caller(), ()).map_err(|error| Unreachable::new(&error))?;
        let first = frame::message(first).map_err(|error| Unreachable::new(&error))?;
        let mut window = AppendWindow::new(base_timeout);
        window.note_sent(first.len());
        for frame in [header, first] {
            let _has_room = to_send.try_send(frame);
        }
        let called =
            timeout_at(window.deadline(), exchange.connection().append(class, receiver_stream(sent)));
        let responses = called.await.unwrap_or(Err(CallError::TimedOut));
        let responses =
            responses.map_err(|error| exchange.failed(error, RPCTypes::AppendEntries, window.timeout()))?;
        Ok(Replication { exchange, to_send: Some(to_send), responses, window, backlog: Backlog::default() })
    }

    /// Sends appends and yields their results, stopping after the first failure. Dropping the stream must drop
    /// `appends` immediately, because it holds an openraft lock.
    pub(super) fn replicate<S>(self, appends: S) -> impl Stream<Item = Response> + Send
    where
        S: Stream<Item = Append> + Send + Unpin + 'static,
    {
        stream::unfold(Some((self, appends.fuse())), |state| async move {
            let (mut replication, mut appends) = state?;
            let appended = replication.next(&mut appends).await?;
            let should_continue = matches!(appended, Ok(Ok(_)));
            Some((appended, should_continue.then_some((replication, appends))))
        })
    }

    async fn next<S>(&mut self, appends: &mut S) -> Option<Response>
    where
        S: Stream<Item = Append> + Unpin,
    {
        loop {
            let may_send = self.to_send.is_some() && !self.window.is_full();
            let paced_until = self.window.paced_until();
            let next_append = async {
                if let Some(at) = paced_until {
                    sleep_until(at).await;
                }
                appends.next().await
            };
            tokio::select! {
                biased;
                response = self.responses.next() => return self.receive(response),
                append = next_append, if may_send => {
                    if let Err(error) = self.send(append) {
                        return Some(Err(error));
                    }
                }
                () = sleep_until(self.window.deadline()), if !self.window.is_empty() => {
                    return Some(Err(self.exchange.timed_out(RPCTypes::AppendEntries, self.window.timeout())));
                }
            }
        }
    }

    fn send(&mut self, append: Option<Append>) -> Result<(), RPCError<TypeConfig>> {
        let (Some(append), Some(to_send)) = (append, &self.to_send) else {
            self.to_send = None;
            return Ok(());
        };
        let unsent = append.leader_commit.next_index().saturating_sub(append.last_log_id().next_index());
        if self.backlog.has_grown(unsent, Instant::now()) {
            return Err(
                Unreachable::from_string("the peer keeps falling behind; check its link and disk").into()
            );
        }
        let is_last = omits_committed_entries(&append);
        let frame = frame::message(append).map_err(|error| Unreachable::new(&error))?;
        self.window.note_sent(frame.len());
        // Sending fails only if the call has ended, which the response stream reports.
        let _ended = to_send.try_send(frame);
        if is_last {
            self.to_send = None;
        }
        Ok(())
    }

    fn receive(&mut self, response: Option<io::Result<Bytes>>) -> Option<Response> {
        let result: Result<AppendResult<TypeConfig>, CallError> = match response {
            None if self.window.is_empty() && self.to_send.is_none() => return None,
            None => return Some(Err(Unreachable::from_string("the peer ended the stream").into())),
            Some(Err(error)) => Err(error.into()),
            Some(Ok(frame)) => frame::read_response(&frame).map_err(CallError::from),
        };
        self.window.note_response();
        if let Ok(Ok(matching)) = &result {
            self.exchange.record_ack(*matching);
        }
        Some(
            result
                .map_err(|error| self.exchange.failed(error, RPCTypes::AppendEntries, self.window.timeout())),
        )
    }
}

/// Whether the append is empty although later entries are committed, as happens once they are purged.
///
/// openraft would repeat such an append forever. It moves on to the position after the follower's snapshot only when
/// the stream ends.
fn omits_committed_entries(append: &Append) -> bool {
    append.entries.is_empty() && append.leader_commit > append.prev_log_id
}

pub(super) fn receiver_stream<T: Send + 'static>(
    receiver: mpsc::Receiver<T>,
) -> impl Stream<Item = T> + Send {
    stream::unfold(receiver, |mut receiver| async move { Some((receiver.recv().await?, receiver)) })
}
