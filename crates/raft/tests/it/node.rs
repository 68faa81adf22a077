//! Single-node tests for proposals, reads, status and faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_core::state::command::InitializeCluster;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{Command, Effect, FEATURE_LEVEL, Outcome, Refusal, Rows};
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::{DataDir, Node, NodeConfig, NodeStatus, ProposeError, Role};

use crate::fixture::*;
use crate::recording_disk::RecordingDisk;

#[tokio::test]
async fn empty_directory_forms_single_node_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    let status = node.status();
    assert_eq!((status.node_id, status.role, status.leader), (1, Role::Leader, Some(1)));
    let members = node.cluster().members;
    assert_eq!(members.len(), 1);
    assert!(members[0].voter && status.fault.is_none());
    assert!(node.is_leader() && node.is_ready());
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn acknowledged_proposal_is_visible() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    let applied = node.propose(create(1, 100)).await.unwrap();
    assert!(matches!(applied.outcome, Outcome::Applied(Effect::Secret(_))));
    assert_eq!(rows(&node.view()), apply_all(&[create(1, 100)]));
    assert_eq!(node.view().applied_index(), Some(applied.log_index));
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn returns_refusal_as_outcome() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    node.propose(create(1, 100)).await.unwrap();
    let refused = node.propose(create(1, 100)).await.unwrap();
    assert_eq!(refused.outcome, Outcome::Refused(Refusal::SecretExists));
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn reads_cause_no_writes() {
    let directory = tempfile::tempdir().unwrap();
    let config = NodeConfig { checkpoint_interval: Duration::from_millis(20), ..config() };
    let node = start(config, directory.path()).await;
    node.propose(create(1, 100)).await.unwrap();
    // A checkpoint in progress would change the counts.
    let is_durable = |status: NodeStatus| status.durable_index == status.last_log_index;
    until("a checkpoint", async || is_durable(node.status()).then_some(())).await;
    let counts = || {
        let stats = node.stats();
        [&stats.views_published, &stats.log_syncs, &stats.state_syncs, &stats.log_batches].map(|c| c.get())
    };
    let before = counts();
    for _ in 0..1_000 {
        assert!(!node.view().scan(&[], None, 10).unwrap().is_empty());
    }
    assert_eq!(counts(), before);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn rejects_oversized_command() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    node.propose(Command::InitializeCluster(InitializeCluster { cluster_id: [9; 16] })).await.unwrap();
    let has_level = || meta::feature_level(&*node.view()) == Ok(FEATURE_LEVEL);
    until("the level is raised", async || has_level().then_some(())).await;
    let before = node.status().last_log_index;
    let refusal = node.propose(create(1, 2 * 1024 * 1024)).await.unwrap_err();
    assert!(matches!(refusal, ProposeError::TooLarge { bytes } if bytes > 2 * 1024 * 1024), "{refusal}");
    assert_eq!(node.status().last_log_index, before);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_proposals_share_syncs() {
    let directory = tempfile::tempdir().unwrap();
    let node = Arc::new(start(config(), directory.path()).await);
    let before = node.stats().log_syncs.get();
    let proposers: Vec<_> = (0..32_u64)
        .map(|proposer| {
            let node = Arc::clone(&node);
            tokio::spawn(async move {
                for number in 0..20 {
                    node.propose(create(proposer * 100 + number, 100)).await.unwrap();
                }
            })
        })
        .collect();
    for proposer in proposers {
        proposer.await.unwrap();
    }
    let syncs = node.stats().log_syncs.get() - before;
    assert!(syncs * 2 < 640, "{syncs} syncs for 640 proposals of 32 proposers");
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn rejects_proposals_after_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    node.shutdown().await.unwrap();
    assert_eq!(node.propose(create(1, 100)).await.unwrap_err(), ProposeError::Halted);
    assert!(node.view().get(b"x").is_err());
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn failed_log_sync_halts_and_reports_once() {
    let disk = RecordingDisk::new();
    let faults = Arc::new(AtomicU64::new(0));
    let node = disk.start_counting(config(), Arc::clone(&faults)).await;
    node.propose(create(1, 100)).await.unwrap();

    disk.fail_syncs();
    let refusal = node.propose(create(2, 100)).await.unwrap_err();
    assert_eq!(refusal, ProposeError::Halted);
    assert_eq!(node.propose(create(3, 100)).await.unwrap_err(), ProposeError::Halted);
    assert_eq!(faults.load(Ordering::SeqCst), 1);
    assert!(node.status().fault.is_some() && !node.is_ready());
    assert!(node.wait_ready(Duration::from_millis(10)).await.is_err());
    assert!(node.shutdown().await.is_err());
}

#[tokio::test]
async fn full_disk_rejects_writes_until_space_is_freed() {
    let disk = RecordingDisk::new();
    let node = disk.start(config()).await;
    node.propose(create(1, 100)).await.unwrap();
    node.shutdown().await.unwrap();
    drop(node);

    disk.set_free_bytes(16 * 1024 * 1024);
    let faults = Arc::new(AtomicU64::new(0));
    let node = disk.start_counting(config(), Arc::clone(&faults)).await;
    let before = node.status().last_log_index;
    assert_eq!(node.propose(create(2, 100)).await.unwrap_err(), ProposeError::DiskFull);
    assert_eq!(node.status().last_log_index, before);
    assert_eq!(rows(&node.view()), apply_all(&[create(1, 100)]), "reads should still work");
    assert!(node.is_ready());

    disk.set_free_bytes(1024 * 1024 * 1024);
    let resumed = tokio::time::timeout(Duration::from_secs(5), async {
        while let Err(refusal) = node.propose(create(2, 100)).await {
            assert_eq!(refusal, ProposeError::DiskFull);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    resumed.await.expect("writes should resume once space is free");
    assert_eq!(faults.load(Ordering::SeqCst), 0);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn limits_write_burst_between_measurements() {
    let disk = RecordingDisk::new();
    // The reserve for a small state, plus 1 MiB.
    disk.set_free_bytes((32 + 4 + 1) * 1024 * 1024);
    let node = disk.start(config()).await;
    let accepted = async {
        for number in 0..64 {
            if node.propose(create(number, 100 * 1024)).await.is_err() {
                return number;
            }
        }
        64
    };
    assert!((1..16).contains(&accepted.await), "the disk was filled between two measurements");
    node.shutdown().await.unwrap();
}

/// Changes stay in memory for seconds, and a measurement used to offer their space to further writes.
#[tokio::test]
async fn unflushed_changes_count_as_used_space() {
    let disk = RecordingDisk::new();
    let node = disk.start(NodeConfig { checkpoint_interval: Duration::from_secs(3_600), ..config() }).await;
    for number in 0..6 {
        node.propose(create(number, 1_000_000)).await.unwrap();
    }
    // This is 8 MiB above the reserve, which would do for the next proposal alone.
    disk.set_free_bytes(44 << 20);
    let is_refused = async || matches!(node.propose(create(0, 32)).await, Err(ProposeError::DiskFull));
    until("the next measurement", async || is_refused().await.then_some(())).await;
}

#[tokio::test]
async fn leadership_can_be_watched() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(), directory.path()).await;
    let mut leadership = node.leadership();
    assert!(leadership.borrow_and_update().is_local());
    node.shutdown().await.unwrap();
    assert!(
        leadership.wait_for(|leadership| !leadership.is_local()).await.is_err(),
        "the watch outlives the node"
    );
}

/// Regression: one write with a fast clock silently suspended expiry for an hour.
#[tokio::test]
async fn reports_stalled_cluster_time() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Arc::new(DataDir::open(directory.path()).unwrap());
    let clock = MockClock::at(NOW.as_unix_ms() + 3_600_000);
    let node = Node::start(config(), disk, Arc::clone(&clock) as Arc<_>, Arc::new(|_| {})).await.unwrap();
    node.wait_ready(Duration::from_secs(5)).await.unwrap();
    node.propose(create(1, 100)).await.unwrap();
    assert_eq!(node.time_ahead(), Duration::ZERO);
    clock.set(NOW.as_unix_ms());
    assert!(node.time_ahead() > Duration::from_secs(3_590), "{:?}", node.time_ahead());
    node.shutdown().await.unwrap();
}
