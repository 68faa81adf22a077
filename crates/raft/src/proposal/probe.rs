//! Measures this node's progress with a periodic read barrier.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::ReadIndex;
use crate::consensus::Consensus;
use crate::limits::LEADER_LEASE;
use crate::quorum::has_quorum;

const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// One failure may be an election or a pause of this process.
const CUT_OFF_AFTER_FAILURES: u32 = 2;
/// Read indexes that are remembered until they are applied.
const UNAPPLIED_PROBES_MAX: usize = 128;

pub(super) async fn watch_commits(consensus: Consensus, read_index: ReadIndex) {
    let progress = &consensus.progress;
    let mut unapplied = VecDeque::new();
    let mut failures = 0_u32;
    loop {
        let started = Instant::now();
        if let Ok(Ok(index)) = timeout(PROBE_TIMEOUT, read_index.get()).await {
            failures = 0;
            unapplied.truncate(UNAPPLIED_PROBES_MAX - 1);
            unapplied.push_back((started, index));
            if consensus.is_leader() {
                progress.note_replicated();
            }
        } else {
            failures = failures.saturating_add(1);
        }
        progress.is_cut_off.send_replace(failures >= CUT_OFF_AFTER_FAILURES);
        while let Some(&(requested_at, index)) = unapplied.front() {
            let wait = consensus.raft.wait(Some(PROBE_INTERVAL));
            if wait.applied_index_at_least(Some(index), "progress probe").await.is_err() {
                break;
            }
            progress.note_current(requested_at);
            unapplied.pop_front();
            if started.elapsed() > PROBE_TIMEOUT {
                break;
            }
        }
        sleep_until(started + PROBE_INTERVAL).await;
    }
}

/// Detects a leader that refuses writes or fails to commit them. Barriers don't show this, because followers answer
/// heartbeats even if entries don't reach their disks.
pub(super) async fn watch_own_commits(consensus: Consensus) {
    let metrics = consensus.raft.data_metrics();
    let alone = BTreeSet::from([consensus.node_id()]);
    let mut previous = None;
    loop {
        let (appended, applied, acknowledged_at) = {
            let metrics = metrics.borrow_watched();
            (metrics.last_log, metrics.last_applied, metrics.last_quorum_acked)
        };
        let accepts_writes = acknowledged_at.is_some_and(|at| at.elapsed() < LEADER_LEASE)
            || has_quorum(consensus.membership().membership(), &alone);
        let is_healthy = applied != previous || (accepts_writes && applied >= appended);
        consensus.progress.note_commits(consensus.is_leader() && !is_healthy);
        previous = applied;
        sleep(PROBE_INTERVAL).await;
    }
}
