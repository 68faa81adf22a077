//! Tests for append streams.

use std::sync::atomic::{AtomicUsize, Ordering};

use futures::stream;
use openraft::errors::RPCError;
use openraft::network::RaftNetworkV2;
use openraft::raft::AppendResult;
use tokio::time::{Instant, timeout};

use super::super::limits::{APPEND_BYTES_MAX, APPENDS_IN_FLIGHT_MAX};
use super::*;

type Response = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

async fn replicate(
    sender: &mut Sender,
    appends: impl futures::Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
) -> Result<Vec<Response>, RPCError<TypeConfig>> {
    let responses = sender.network.stream_append(appends, rpc_option(CALL_TIMEOUT)).await?;
    Ok(responses.collect().await)
}

#[tokio::test]
async fn preserves_append_order() {
    const COUNT: u64 = 500;
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let appends = stream::iter(0..COUNT).map(|index| append(index, 10_000));
    let responses = replicate(&mut sender, appends).await.unwrap();
    let expected: Vec<Response> = (0..COUNT).map(|index| Ok(Ok(Some(log_id(index))))).collect();
    assert_eq!(responses, expected);
    let sent: Vec<Entry> = (0..COUNT).map(|index| entry(index, 10_000)).collect();
    assert_eq!(*callee.node.appended.lock(), sent);
    assert_eq!(*sender.routes.acknowledged.lock(), Some(log_id(COUNT - 1)));
}

/// An append without entries after `prev`.
fn empty_append(prev: u64, commit: u64) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: leader(),
        prev_log_id: Some(log_id(prev)),
        entries: Vec::new(),
        leader_commit: Some(log_id(commit)),
    }
}

/// Regression test: the stream never ended, so the follower received nothing after its snapshot.
#[tokio::test]
async fn ends_stream_overtaken_by_purge() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let appends = stream::iter([append(7, 10)]).chain(stream::repeat(empty_append(7, 20)));
    let responses = timeout(CALL_TIMEOUT, replicate(&mut sender, appends)).await;
    let expected = [Ok(Ok(Some(log_id(7)))), Ok(Ok(Some(log_id(7))))];
    assert_eq!(responses.expect("the stream should end").unwrap(), expected);
}

#[tokio::test]
async fn continues_after_commit_notification() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let catching_up = AppendEntriesRequest { leader_commit: Some(log_id(20)), ..append(8, 10) };
    let appends = stream::iter([append(7, 10), empty_append(7, 7), catching_up, append(9, 10)]);
    let responses = replicate(&mut sender, appends).await.unwrap();
    assert_eq!(responses, [7, 7, 8, 9].map(|index| Ok(Ok(Some(log_id(index))))));
}

#[tokio::test]
async fn accepts_largest_append() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    // Older releases send up to 2 MiB at once. The largest entry is slightly over 1 MiB.
    let mut longest = append(0, 1024 * 1024);
    longest.entries.push(entry(1, 1024 * 1024));
    let encoded = crate::message::frame::message(longest.clone()).unwrap().len();
    assert!(encoded < APPEND_BYTES_MAX, "{encoded}");
    let responses = replicate(&mut sender, stream::iter([longest])).await.unwrap();
    assert_eq!(responses, [Ok(Ok(Some(log_id(1))))]);
}

#[tokio::test]
async fn pipelines_appends_up_to_limit() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let sent = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&sent);
    let appends = stream::iter(0..100).map(move |index| {
        counted.fetch_add(1, Ordering::SeqCst);
        append(index, 10)
    });
    // Stop responding once the stream is open.
    let mut responses = sender.network.stream_append(appends, rpc_option(CALL_TIMEOUT)).await.unwrap();
    callee.node.paused.send_replace(true);
    let in_flight = || sent.load(Ordering::SeqCst) - callee.node.appended.lock().len();
    let all_sent = async {
        while in_flight() < APPENDS_IN_FLIGHT_MAX {
            let _ = timeout(Duration::from_millis(5), responses.next()).await;
        }
    };
    timeout(CALL_TIMEOUT, all_sent).await.expect("the pipeline should fill");
    let _ = timeout(Duration::from_millis(200), responses.next()).await;
    assert_eq!(in_flight(), APPENDS_IN_FLIGHT_MAX);
}

#[tokio::test]
async fn times_out_opening_stream() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    callee.node.paused.send_replace(true);
    let option = rpc_option(Duration::from_millis(100));
    let failed = timeout(CALL_TIMEOUT, sender.network.stream_append(stream::iter([append(0, 10)]), option));
    let failed = failed.await.expect("the stream should time out").map(drop);
    assert!(matches!(failed, Err(RPCError::Timeout(_))), "{failed:?}");
}

#[tokio::test]
async fn times_out_mid_stream() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let (next, appends) = tokio::sync::mpsc::unbounded_channel();
    let appends = Box::pin(stream::unfold(
        appends,
        |mut appends: tokio::sync::mpsc::UnboundedReceiver<_>| async move {
            Some((appends.recv().await?, appends))
        },
    ));
    next.send(append(0, 10)).unwrap();
    let option = rpc_option(Duration::from_millis(100));
    let mut responses = sender.network.stream_append(appends, option).await.unwrap();
    assert_eq!(responses.next().await, Some(Ok(Ok(Some(log_id(0))))));
    // An idle stream must not time out.
    assert!(timeout(Duration::from_millis(1_500), responses.next()).await.is_err());
    callee.node.paused.send_replace(true);
    next.send(append(1, 10)).unwrap();
    let failed = timeout(CALL_TIMEOUT, responses.next()).await.expect("the stream should time out");
    assert!(matches!(failed, Some(Err(RPCError::Timeout(_)))), "{failed:?}");
    assert!(responses.next().await.is_none());
}

#[tokio::test]
async fn stream_fails_when_peer_stops() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let appends = Box::pin(stream::iter([append(0, 10)]).chain(stream::pending()));
    let mut responses = sender.network.stream_append(appends, rpc_option(CALL_TIMEOUT)).await.unwrap();
    assert_eq!(responses.next().await, Some(Ok(Ok(Some(log_id(0))))));
    callee.stop().await;
    let failed = timeout(CALL_TIMEOUT, responses.next()).await.expect("the stream should fail promptly");
    assert!(matches!(failed, Some(Err(RPCError::Unreachable(_)))), "{failed:?}");
}

/// The input stream holds an openraft lock until it is dropped.
#[tokio::test]
async fn dropping_responses_drops_input() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let held = Arc::new(());
    let holder = Arc::clone(&held);
    let appends = Box::pin(stream::iter([append(0, 10)]).chain(stream::pending()).inspect(move |_| {
        let _held = &holder;
    }));
    let mut responses = sender.network.stream_append(appends, rpc_option(CALL_TIMEOUT)).await.unwrap();
    assert_eq!(responses.next().await, Some(Ok(Ok(Some(log_id(0))))));
    assert_eq!(Arc::strong_count(&held), 2);
    drop(responses);
    assert_eq!(Arc::strong_count(&held), 1);
}

#[tokio::test]
async fn waits_for_first_append_before_connecting() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    callee.stop().await;
    let later = stream::once(async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        append(0, 10)
    });
    let started = Instant::now();
    let error = replicate(&mut sender, Box::pin(later)).await.unwrap_err();
    assert!(matches!(error, RPCError::Unreachable(_)), "{error}");
    assert!(started.elapsed() >= Duration::from_millis(100));
}

#[tokio::test]
async fn boot_mismatch_invalidates_route() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    callee.node.reject(Rejection::OtherBoot);
    let responses = replicate(&mut sender, stream::iter([append(0, 10)])).await.unwrap();
    assert!(matches!(&responses[..], [Err(RPCError::Unreachable(_))]), "{responses:?}");
    assert!(*sender.routes.invalidated.lock());
    assert_eq!(*sender.routes.acknowledged.lock(), None);
}

#[tokio::test]
async fn stream_ends_at_first_rejection() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    *callee.node.reject_after.lock() = Some((2, Rejection::Halted));
    let appends = Box::pin(stream::iter(0..10).map(|index| append(index, 10)));
    let responses = replicate(&mut sender, appends).await.unwrap();
    assert_eq!(responses[..2], [Ok(Ok(Some(log_id(0)))), Ok(Ok(Some(log_id(1))))]);
    assert!(matches!(&responses[2..], [Err(RPCError::Unreachable(_))]), "{responses:?}");
    assert!(!*sender.routes.invalidated.lock());
}

#[tokio::test]
async fn records_vote_but_not_pre_vote() {
    let callee = Callee::start(TransportSecurity::Plain).await;
    let mut sender = Sender::to(&callee).await;
    let request = VoteRequest::new(Vote::new(4, CALLER_ID), None);
    sender.network.pre_vote(request.clone(), rpc_option(CALL_TIMEOUT)).await.unwrap();
    assert_eq!(*sender.routes.voted.lock(), None);
    sender.network.vote(request.clone(), rpc_option(CALL_TIMEOUT)).await.unwrap();
    assert_eq!(*sender.routes.voted.lock(), Some(request.vote));
}
