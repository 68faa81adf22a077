//! Manually requested rewrap passes and progress reporting.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::Outcome;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{AdoptRotation, BeginRewrap};
use hyperion_vault_core::time::Timestamp;
use tokio::time::Instant;

use crate::fixtures::rewrap::{Cluster, Node, disabled, enabled, unavailable};

const ROTATED_MS: u64 = 1_700_000_000_000;

fn rotated() -> Option<Timestamp> {
    Some(Timestamp::from_unix_ms(ROTATED_MS))
}

/// Runs the node's worker in a background loop.
fn supervise(node: &Node) {
    let worker = Arc::clone(&node.worker);
    let stop = node.stop.clone();
    tokio::spawn(async move {
        while !stop.is_cancelled() {
            hyperion_vault_app::jobs::Job::round(&*worker).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
}

/// Creates five versions and then rotates the master key, with polling disabled.
fn cluster() -> (Arc<Cluster>, Node, Node) {
    let cluster = Cluster::new();
    cluster.seal("app/", 5);
    cluster.kms.rotate_at(ROTATED_MS);
    let (leader, follower) = (Node::of(&cluster, 1, disabled()), Node::of(&cluster, 2, disabled()));
    (cluster, leader, follower)
}

#[tokio::test]
async fn leader_runs_pass_requested_on_follower() {
    let (cluster, leader, follower) = cluster();
    supervise(&leader);
    let summary = follower.force().await.unwrap();
    assert_eq!((summary.pass.scanned, summary.pass.rewrapped, summary.pass.failed), (5, 5, 0));
    assert_eq!(summary.target, cluster.current());
    assert!(cluster.pending().is_empty());
    assert_eq!([follower.actions(), leader.actions()], [["kms.rewrap"], ["kms.rewrap_end"]]);
    let record = follower.records().remove(0);
    assert_eq!((record.pass.unwrap().number, record.outcome), (1, Outcome::Ok));
    leader.stop.cancel();
}

#[tokio::test]
async fn second_pass_has_no_work() {
    let (_cluster, leader, follower) = cluster();
    supervise(&leader);
    follower.force().await.unwrap();
    let again = follower.force().await.unwrap();
    assert_eq!((again.pass.number, again.pass.scanned, again.complete), (2, 0, true));
    leader.stop.cancel();
}

#[tokio::test]
async fn rejects_concurrent_pass_without_kms_call() {
    let (cluster, _, follower) = cluster();
    let target = cluster.current();
    cluster.apply(Command::BeginRewrap(BeginRewrap { target }));
    assert!(matches!(follower.force().await, Err(AppError::Conflict(_))));
    assert_eq!(cluster.kms.polls(), 0);
    assert!(follower.records().is_empty());
}

#[tokio::test]
async fn does_not_start_during_kms_outage() {
    let (cluster, leader, _) = cluster();
    cluster.kms.set_script(|_, _| Some(unavailable()));
    assert!(matches!(leader.force().await, Err(AppError::Unavailable { .. })));
    assert_eq!(cluster.rewrap_state(), None);
}

#[tokio::test]
async fn rejects_stale_rotation() {
    let (cluster, leader, follower) = cluster();
    supervise(&leader);
    follower.force().await.unwrap();
    cluster.kms.rotate_at(ROTATED_MS - 1);
    assert!(matches!(follower.force().await, Err(AppError::Unavailable { .. })));
    assert_eq!(cluster.rewrap_state().unwrap().target.rotation_at, rotated());
    leader.stop.cancel();
}

#[tokio::test]
async fn shutdown_reports_that_pass_continues() {
    let (cluster, _, follower) = cluster();
    let stop = follower.stop.clone();
    let (result, ()) = tokio::join!(follower.force(), async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        stop.cancel();
    });
    let failure = result.unwrap_err();
    assert!(failure.to_string().contains("pass is still running"), "{failure}");
    assert!(cluster.rewrap_state().unwrap().pass.is_some());
}

#[tokio::test(start_paused = true)]
async fn times_out_after_ten_minutes() {
    let (_cluster, _, follower) = cluster();
    let start = Instant::now();
    assert!(matches!(follower.force().await, Err(AppError::Unavailable { .. })));
    assert_eq!(start.elapsed().as_secs(), 600);
}

#[tokio::test]
async fn reports_progress_at_each_stage() {
    let (cluster, leader, follower) = cluster();
    let before = follower.overview().await;
    assert_eq!((before.enabled, before.rewrap_state.clone()), (false, None));
    assert_eq!((before.pending.total_versions, before.pending.versions), (5, 5), "the key was rotated");
    assert_eq!(before.latest_rotation_at, rotated());

    let target = cluster.current();
    cluster.apply(Command::BeginRewrap(BeginRewrap { target }));
    let busy = follower.overview().await;
    assert!(busy.rewrap_state.as_ref().unwrap().pass.is_some());
    assert_eq!((busy.pending.total_versions, busy.pending.versions), (5, 5));

    leader.work().await;
    let after = follower.overview().await;
    let rewrap_state = after.rewrap_state.unwrap();
    assert_eq!((rewrap_state.pass, rewrap_state.completed_rotation_at), (None, rotated()));
    assert_eq!((after.pending.total_versions, after.pending.versions), (5, 0));
    assert!(Node::of(&cluster, 2, enabled()).overview().await.enabled);
}

/// Regression: nothing was pending before the first pass, so operators could retire a key that was still needed.
#[tokio::test]
async fn counts_versions_under_other_key_as_pending() {
    let cluster = Cluster::new();
    let node = Node::of(&cluster, 1, disabled());
    let pending = async || node.overview().await.pending.count();
    assert_eq!(pending().await, 0);
    cluster.kms.use_key("key-2");
    assert_eq!(pending().await, 1, "only the integrity key should be pending");
    cluster.kms.use_key("key-1");
    cluster.seal("app/", 5);
    assert_eq!(pending().await, 0);
    cluster.kms.use_key("key-2");
    assert_eq!(pending().await, 5);
    cluster.apply(Command::AdoptRotation(AdoptRotation { target: cluster.current() }));
    assert_eq!(pending().await, 5);
    supervise(&node);
    node.force().await.unwrap();
    assert_eq!(pending().await, 0);
    node.stop.cancel();
}

#[tokio::test(start_paused = true)]
async fn status_waits_at_most_two_seconds_for_kms() {
    let (cluster, leader, follower) = cluster();
    supervise(&leader);
    follower.force().await.unwrap();
    leader.stop.cancel();
    cluster.kms.hang();
    let start = Instant::now();
    let overview = follower.overview().await;
    assert_eq!((overview.latest_rotation_at, start.elapsed().as_secs()), (rotated(), 2));
    assert_eq!(overview.pending.versions, 5, "all versions are pending if the current key is unknown");
}
