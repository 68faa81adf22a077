//! Tests for halting and restarting a node, and for its handling of peer requests.

use futures::{StreamExt, stream};
use hyperion_vault_fixtures::clock::MockClock;
use openraft::raft::AppendEntriesRequest;
use tempfile::TempDir;
use tokio::sync::mpsc;

use super::*;
use crate::consensus::wait_for_stop;
use crate::disk::{DataDir, os_file_system};
use crate::message::Caller;
use crate::message::fixture::{caller, log_id};
use crate::transport::peer_service::PeerService;
use crate::types::{CommittedLeaderId, Entry, EntryPayload, LogId, SnapshotMeta, StoredMembership, Vote};

/// Returns a ready node and a receiver for its faults.
async fn start(directory: &TempDir) -> (Node, mpsc::UnboundedReceiver<String>) {
    let disk = Arc::new(DataDir::open(directory.path()).unwrap());
    let (report, faults) = mpsc::unbounded_channel();
    let on_fault: OnFault = Arc::new(move |fault| report.send(fault.to_string()).unwrap());
    let config = NodeConfig::new(1, [7; 40]);
    let node = Node::start(config, disk, MockClock::at(1), on_fault).await.unwrap();
    node.wait_ready(Duration::from_secs(5)).await.unwrap();
    (node, faults)
}

/// Returns node 2 of a cluster that has not formed, and the identity with which node 1 calls it.
async fn start_follower(directory: &TempDir, draw: u8) -> (Node, Caller) {
    let mut config = NodeConfig::new(2, [draw; 40]);
    config.peers = [1, 2, 3].map(|id| (id, format!("127.0.0.1:{}", 40_000 + id))).into();
    let disk = Arc::new(DataDir::open(directory.path()).unwrap());
    let node = Node::start(config, disk, MockClock::at(1), Arc::new(|_| {})).await.unwrap();
    let caller = Caller { to_boot: Some(node.peer_service.peers.local.boot), ..caller(1, 2) };
    (node, caller)
}

/// Sends `node` a snapshot without rows that ends at `last`.
async fn send_snapshot(node: &Node, caller: Caller, vote: Vote, last: LogId) {
    let directory = tempfile::tempdir().unwrap();
    let meta = SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::default() };
    let snapshots = SnapshotDir::open(os_file_system(), directory.path()).unwrap();
    let file = snapshots.write(&meta, |_| Ok(())).unwrap();
    let mut incoming = node.peer_service.begin_snapshot(&caller).await.unwrap();
    incoming.write(file.read_at(0, 4_096).unwrap()).await.unwrap();
    node.peer_service.install_snapshot(caller, vote, incoming).await.unwrap();
}

async fn assert_halted(node: &Node, faults: &mut mpsc::UnboundedReceiver<String>) {
    let fault =
        timeout(Duration::from_secs(5), faults.recv()).await.expect("the fault should be reported").unwrap();
    assert!(fault.starts_with("consensus: "), "{fault}");
    assert!(!node.is_ready() && !node.is_leader());
    assert!(node.wait_ready(Duration::from_millis(10)).await.is_err());
    assert!(node.status().fault.is_some());
    assert!(matches!(node.shutdown().await, Err(Fault::Consensus(_))));
    assert!(faults.try_recv().is_err(), "reported twice");
}

#[tokio::test]
async fn raft_panic_halts_node() {
    let directory = tempfile::tempdir().unwrap();
    let (node, mut faults) = start(&directory).await;
    node.consensus.raft.external_request(|_| panic!("a bug")).await.unwrap();
    assert_halted(&node, &mut faults).await;
}

#[tokio::test]
async fn unexpected_raft_stop_halts_node() {
    let directory = tempfile::tempdir().unwrap();
    let (node, mut faults) = start(&directory).await;
    node.consensus.raft.shutdown().await.unwrap();
    assert_halted(&node, &mut faults).await;
}

#[tokio::test]
async fn clean_shutdown_reports_no_fault() {
    let directory = tempfile::tempdir().unwrap();
    let (node, mut faults) = start(&directory).await;
    node.shutdown().await.unwrap();
    assert!(!node.is_ready() && !node.is_leader());
    assert!(faults.try_recv().is_err());
}

/// openraft logs an error for any call that arrives after it has stopped.
#[tokio::test]
async fn background_tasks_stop_before_raft() {
    let directory = tempfile::tempdir().unwrap();
    let (node, _faults) = start(&directory).await;
    let (raft, (sender, mut observed_stop)) = (node.consensus.raft.clone(), mpsc::unbounded_channel());
    node.running.lock().as_mut().unwrap().tasks.spawn(async move {
        sender.send(wait_for_stop(&raft).await).unwrap();
    });
    node.shutdown().await.unwrap();
    assert_eq!(observed_stop.recv().await, None);
}

/// Regression: the node mistook its stored vote for legacy data and created its own lineage.
#[tokio::test]
async fn vote_alone_creates_no_lineage_on_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (node, caller) = start_follower(&directory, 7).await;
    let first = LogId { leader_id: CommittedLeaderId { term: 0, node_id: 0 }, index: 0 };
    let request = openraft::raft::VoteRequest::new(Vote::new(1, 1), Some(first));
    let response = PeerService::vote(&*node.peer_service, caller, request).await.unwrap();
    assert!(response.vote_granted);
    node.shutdown().await.unwrap();
    drop(node);
    let (node, _) = start_follower(&directory, 8).await;
    assert_eq!(node.peer_service.lineage.current(), None);
    node.shutdown().await.unwrap();
}

/// Regression: the follower did not apply the entries after the snapshot until another entry arrived.
#[tokio::test]
async fn applies_entries_after_snapshot_that_ends_inside_log() {
    let directory = tempfile::tempdir().unwrap();
    let (node, caller) = start_follower(&directory, 7).await;
    let vote = Vote::new_committed(1, 1);
    let append = async |prev_log_id, entries, leader_commit| {
        let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
        let responses = node.peer_service.append(caller.clone(), stream::iter([request]).boxed()).await;
        responses.unwrap().next().await.unwrap().unwrap().unwrap();
    };
    let entries = (0..=3).map(|index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank });
    append(None, entries.collect(), None).await;
    send_snapshot(&node, caller.clone(), vote, log_id(1, 2)).await;
    node.wait_applied(2, Duration::from_secs(5)).await.unwrap();
    assert_eq!(node.applied_index(), 2, "entry 3 is not committed yet");

    append(Some(log_id(1, 3)), Vec::new(), Some(log_id(1, 3))).await;
    node.wait_applied(3, Duration::from_secs(5)).await.expect("entry 3 should be applied");
    node.shutdown().await.unwrap();
}
