//! Sending a snapshot: its header, then its file in pieces, read ahead by a task.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use openraft::errors::{RPCError, StreamingError};
use openraft::network::RPCTypes;
use openraft::raft::SnapshotResponse;
use openraft::{ErrorSubject, ErrorVerb, StorageError};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::connection::CallError;
use super::limits::{SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_AHEAD};
use super::network::Exchange;
use super::replication::stream_of;
use crate::executor::{blocking, spawn};
use crate::message::{Rejection, SnapshotHeader, frame};
use crate::snapshot::SnapshotFile;
use crate::types::{TypeConfig, Vote};

/// Sends `file` and waits until it is installed. Gives up when nothing was taken, or it wasn't installed, for
/// `stall_max`; however long all of it takes.
pub(super) async fn send(
    exchange: &Exchange,
    vote: Vote,
    file: SnapshotFile,
    stall_max: Duration,
) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
    let bytes = file.bytes().map_err(|error| unreadable(&error))?;
    let header = frame::call(exchange.caller(), SnapshotHeader { vote, bytes })
        .map_err(|error| openraft::errors::Unreachable::new(&error))?;
    let (pieces, reading) = read_ahead(file.clone());
    let progress = Arc::new(Notify::new());
    let body = with_progress(stream::iter([header]).chain(pieces), Arc::clone(&progress));
    let response = tokio::select! {
        biased;
        response = exchange.connection().snapshot(body) => response,
        () = stalled(&progress, stall_max) => {
            return Err(exchange.timed_out(RPCTypes::InstallSnapshot, stall_max).into());
        }
    };
    match response {
        Ok(response) => Ok(response),
        Err(error) => {
            let is_unreadable = reading.is_finished() && matches!(reading.await, Ok(Err(_)));
            if is_unreadable || matches!(error, CallError::Rejected(Rejection::Malformed(_))) {
                discard_if_damaged(file).await.map_err(|error| unreadable(&error))?;
            }
            Err(RPCError::into(exchange.failed(error, RPCTypes::InstallSnapshot, stall_max)))
        }
    }
}

/// Deletes the local file if it caused the failure. The next attempt then builds a new one.
async fn discard_if_damaged(file: SnapshotFile) -> io::Result<()> {
    let check = move || file.clone().verify().map(drop).or_else(|damage| file.discard(&damage));
    blocking(check).await?
}

/// The pieces of the file, a few of them read before they are asked for.
fn read_ahead(file: SnapshotFile) -> (impl Stream<Item = Bytes> + Send, JoinHandle<io::Result<()>>) {
    let (read, pieces) = mpsc::channel(SNAPSHOT_CHUNKS_AHEAD);
    let reading = spawn(async move {
        let mut position = 0;
        loop {
            let file = file.clone();
            let piece = blocking(move || file.read_at(position, SNAPSHOT_CHUNK_BYTES)).await??;
            position = position.saturating_add(piece.len() as u64);
            // It isn't wanted once the call has ended.
            if piece.is_empty() || read.send(piece).await.is_err() {
                return Ok(());
            }
        }
    });
    (stream_of(pieces), reading)
}

fn with_progress(
    pieces: impl Stream<Item = Bytes> + Send,
    progress: Arc<Notify>,
) -> impl Stream<Item = Bytes> + Send {
    pieces.inspect(move |_| progress.notify_one())
}

/// Ends when there was no progress for `stall_max`.
async fn stalled(progress: &Notify, stall_max: Duration) {
    while timeout(stall_max, progress.notified()).await.is_ok() {}
}

fn unreadable(error: &io::Error) -> StreamingError<TypeConfig> {
    let (subject, verb) = (ErrorSubject::Snapshot(None), ErrorVerb::Read);
    StorageError::from_io_error(subject, verb, io::Error::new(error.kind(), error.to_string())).into()
}
