//! Pipelines appends to one follower over a streaming call.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use openraft::errors::{RPCError, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::connection::CallError;
use super::limits::APPENDS_IN_FLIGHT_MAX;
use super::network::Exchange;
use crate::message::frame;
use crate::network::Frames;
use crate::types::TypeConfig;

type Append = AppendEntriesRequest<TypeConfig>;
type Response = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// An open append stream.
pub(super) struct Replication {
    exchange: Exchange,
    /// Feeds the request body. `None` once the input has ended.
    to_send: Option<mpsc::Sender<Bytes>>,
    responses: Frames,
    /// The number of unacknowledged appends.
    in_flight: usize,
    /// Deadline for the next response. Applies only while appends are in flight.
    deadline: Instant,
    stall_max: Duration,
}

impl Replication {
    /// Opens the stream and sends the first append.
    pub(super) async fn begin(
        exchange: Exchange,
        first: Append,
        stall_max: Duration,
    ) -> Result<Replication, RPCError<TypeConfig>> {
        // The channel holds the header and a full window of appends, so it never fills up.
        let (to_send, sent) = mpsc::channel(APPENDS_IN_FLIGHT_MAX.saturating_add(1));
        for frame in [frame::call(exchange.caller(), ()), frame::message(first)] {
            let _has_room = to_send.try_send(frame.map_err(|error| Unreachable::new(&error))?);
        }
        let called = timeout(stall_max, exchange.connection().append(receiver_stream(sent)));
        let responses = called.await.unwrap_or(Err(CallError::TimedOut));
        let responses =
            responses.map_err(|error| exchange.failed(error, RPCTypes::AppendEntries, stall_max))?;
        let deadline = Instant::now() + stall_max;
        Ok(Replication { exchange, to_send: Some(to_send), responses, in_flight: 1, deadline, stall_max })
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
            let may_send = self.to_send.is_some() && self.in_flight < APPENDS_IN_FLIGHT_MAX;
            tokio::select! {
                biased;
                response = self.responses.next() => return self.receive(response),
                append = appends.next(), if may_send => {
                    if let Err(error) = self.send(append) {
                        return Some(Err(Unreachable::new(&error).into()));
                    }
                }
                () = sleep_until(self.deadline), if self.in_flight > 0 => {
                    return Some(Err(self.exchange.timed_out(RPCTypes::AppendEntries, self.stall_max)));
                }
            }
        }
    }

    fn send(&mut self, append: Option<Append>) -> Result<(), frame::FrameError> {
        let (Some(append), Some(to_send)) = (append, &self.to_send) else {
            self.to_send = None;
            return Ok(());
        };
        let is_last = omits_committed_entries(&append);
        // Sending fails only if the call has ended, which the response stream reports.
        let _ended = to_send.try_send(frame::message(append)?);
        if is_last {
            self.to_send = None;
        }
        if self.in_flight == 0 {
            self.deadline = Instant::now() + self.stall_max;
        }
        self.in_flight = self.in_flight.saturating_add(1);
        Ok(())
    }

    fn receive(&mut self, response: Option<io::Result<Bytes>>) -> Option<Response> {
        let result: Result<AppendResult<TypeConfig>, CallError> = match response {
            None if self.in_flight == 0 && self.to_send.is_none() => return None,
            None => return Some(Err(Unreachable::from_string("the peer ended the stream").into())),
            Some(Err(error)) => Err(error.into()),
            Some(Ok(frame)) => frame::read_response(&frame).map_err(CallError::from),
        };
        self.in_flight = self.in_flight.saturating_sub(1);
        self.deadline = Instant::now() + self.stall_max;
        if let Ok(Ok(matching)) = &result {
            self.exchange.record_ack(*matching);
        }
        Some(result.map_err(|error| self.exchange.failed(error, RPCTypes::AppendEntries, self.stall_max)))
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
