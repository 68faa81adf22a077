//! Evidence that this node keeps applying the leader's commits.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// A node is not ready after this long without progress. With the probe interval, that stays below 5 s.
const STALL_MAX: Duration = Duration::from_secs(3);

/// Updated by the probe and by the leader's appends.
#[derive(Default)]
pub(crate) struct Progress {
    times: Mutex<Times>,
    highest_read_index: AtomicU64,
    is_removed: AtomicBool,
    /// Whether repeated probes obtained no read index.
    pub(crate) is_cut_off: watch::Sender<bool>,
}

#[derive(Default)]
struct Times {
    current_at: Option<Instant>,
    replicated_at: Option<Instant>,
    commits_blocked_since: Option<Instant>,
}

impl Progress {
    pub(crate) fn note_read_index(&self, index: u64) {
        self.highest_read_index.fetch_max(index, Ordering::Relaxed);
        self.is_removed.store(false, Ordering::Relaxed);
    }

    /// The leader refused this node as a stranger. A removed node may never receive the entry that removes it.
    pub(crate) fn note_removed(&self) {
        self.is_removed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    pub(crate) fn highest_read_index(&self) -> u64 {
        self.highest_read_index.load(Ordering::Relaxed)
    }

    /// Every change that was acknowledged before `at` is applied here.
    pub(crate) fn note_current(&self, at: Instant) {
        let mut times = self.times.lock();
        times.current_at = times.current_at.max(Some(at));
    }

    /// This node accepted an append from the leader, or is the confirmed leader.
    pub(crate) fn note_replicated(&self) {
        self.times.lock().replicated_at = Some(Instant::now());
    }

    /// `are_blocked`: whether this node leads, and has refused writes or left them uncommitted since the previous call.
    pub(crate) fn note_commits(&self, are_blocked: bool) {
        let mut times = self.times.lock();
        times.commits_blocked_since =
            are_blocked.then(|| times.commits_blocked_since.unwrap_or_else(Instant::now));
    }

    pub(crate) fn has_stalled_commits(&self) -> bool {
        self.times.lock().commits_blocked_since.is_some_and(|since| since.elapsed() > STALL_MAX)
    }

    /// An upper bound on the age of the oldest change that this node has not applied.
    pub(crate) fn staleness(&self) -> Duration {
        self.times.lock().current_at.map_or(Duration::MAX, |at| at.elapsed())
    }

    pub(crate) fn check_replication(&self) -> Result<(), &'static str> {
        if self.times.lock().replicated_at.is_none_or(|at| at.elapsed() > STALL_MAX) {
            return Err("no replication from a leader: check this node's membership, Raft port and disk");
        }
        if self.staleness() > STALL_MAX {
            return Err("this node is not applying the leader's commits");
        }
        Ok(())
    }
}
