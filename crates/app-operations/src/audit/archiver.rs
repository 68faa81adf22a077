//! Copies this node's closed audit segments to a backup destination, and deletes them there after the retention time.
//!
//! The destination's listing says what has been archived, so a segment that disappears there is sent again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::jobs::{Job, PeriodicTimer, RunsOn, mark_recorded, report, report_readiness};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::{ArchiveName, ArchiveState, AuditLog};
use hyperion_vault_core::state::table::{audit_heads, meta};
use hyperion_vault_core::time::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::audit::archive::{AuditArchive, closed_segments};
use crate::backup::{BackupName, StoreError};

/// How often the job looks, in memory, for a newly closed segment.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the destination is listed if no segment closes.
const LISTING_INTERVAL: Duration = Duration::from_secs(3_600);
const FAILURE_PAUSE_MAX: Duration = Duration::from_secs(30);
const FAILED: &str = "failed to archive the audit log";
const DAY_MS: u64 = 86_400_000;

pub struct AuditArchiver {
    replica: Arc<Replica>,
    audit_log: Arc<AuditLog>,
    archive: AuditArchive,
    node_id: u64,
    stop: CancellationToken,
    timer: PeriodicTimer,
    /// Where the active file began at the last attempt.
    attempted_before: AtomicU64,
}

/// The log that this node writes now.
struct OwnLog {
    cluster: String,
    trail: u64,
    /// Older records need not be kept.
    keep_from: Timestamp,
}

impl AuditArchiver {
    /// From now on, the log keeps the segments that `archive` lacks.
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        audit_log: Arc<AuditLog>,
        archive: AuditArchive,
        node_id: u64,
        stop: CancellationToken,
    ) -> AuditArchiver {
        audit_log.update_archive(&archive.store.location(), |_| {});
        let timer = PeriodicTimer::new(LISTING_INTERVAL, FAILURE_PAUSE_MAX);
        AuditArchiver {
            replica,
            audit_log,
            archive,
            node_id,
            stop,
            timer,
            attempted_before: AtomicU64::new(0),
        }
    }

    fn own_log(&self) -> Result<OwnLog, AppError> {
        // Only the first anchor after a start shows whether the files continue the last trail.
        let is_anchored = self.audit_log.has_been_anchored();
        let view = self.replica.view();
        let head = audit_heads::newest(&*view, self.node_id)?.filter(|_| is_anchored);
        let (Some(cluster), Some(head)) = (meta::cluster(&*view)?, head) else {
            return Err(AppError::unavailable(
                "the audit log is not anchored yet",
                "anchoring needs a leader",
            ));
        };
        let days = self.audit_log.config().retention_days.unwrap_or(u64::MAX);
        Ok(OwnLog {
            cluster: BackupName::new(&cluster.id, Timestamp::EPOCH, 0).cluster().to_owned(),
            trail: head.trail,
            keep_from: self.replica.settled_time()?.minus_ms(days.saturating_mul(DAY_MS)),
        })
    }

    async fn catch_up(&self, own: &OwnLog) -> Result<(), StoreError> {
        let mut stored = self.archive.list().await?;
        stored.retain(|name| name.cluster == own.cluster);
        let (mut current, earlier): (Vec<_>, Vec<_>) =
            stored.into_iter().partition(|name| name.trail == own.trail);
        self.publish(&current);
        let segments = closed_segments(self.audit_log.path().to_owned()).await?;
        let on_disk_from = segments.first().map_or(u64::MAX, |oldest| oldest.first_seq);
        // Deleting comes first, because it may make room, but its failure must not hold up new segments.
        let pruned = self.prune(&mut current, &earlier, own.keep_from, on_disk_from).await;
        for segment in segments {
            let Err(position) = current.binary_search_by_key(&segment.first_seq, |name| name.first_seq)
            else {
                continue;
            };
            if let Some(name) = self.archive.add(segment, own.cluster.clone(), own.trail).await? {
                current.insert(position, name);
                self.publish(&current);
            }
        }
        pruned
    }

    async fn prune(
        &self,
        current: &mut Vec<ArchiveName>,
        earlier: &[ArchiveName],
        keep_from: Timestamp,
        on_disk_from: u64,
    ) -> Result<(), StoreError> {
        while let [oldest, next, ..] = current.as_slice()
            && is_expired(oldest, next, keep_from, on_disk_from)
        {
            self.archive.remove(oldest).await?;
            current.remove(0);
            self.publish(current);
        }
        for name in earlier {
            if name.since.max(name.until) >= keep_from {
                break;
            }
            self.archive.remove(name).await?;
        }
        Ok(())
    }

    fn publish(&self, stored: &[ArchiveName]) {
        let mut stretches = stored.chunk_by(|one, next| one.last_seq.saturating_add(1) == next.first_seq);
        let ends = stretches.next_back().and_then(|newest| newest.first().zip(newest.last()));
        self.update(|state| {
            state.is_listed = true;
            state.records = ends.map(|(first, last)| (first.first_seq, last.last_seq));
            state.since = ends.map(|(first, _)| first.since);
            state.until = ends.map(|(_, last)| last.until);
            state.has_gap = stretches.next().is_some();
        });
    }

    fn update(&self, change: impl FnOnce(&mut ArchiveState)) {
        self.audit_log.update_archive(&self.archive.store.location(), change);
    }
}

/// A segment goes once the next one reaches back far enough. One that the node still has would only be sent again.
fn is_expired(oldest: &ArchiveName, next: &ArchiveName, keep_from: Timestamp, on_disk_from: u64) -> bool {
    let is_followed_by_gap = oldest.last_seq.saturating_add(1) < next.first_seq;
    oldest.since.max(oldest.until) < keep_from
        && (next.since < keep_from || is_followed_by_gap)
        && oldest.first_seq < on_disk_from
}

#[async_trait]
impl Job for AuditArchiver {
    fn name(&self) -> &'static str {
        "audit archive"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    async fn round(&self) -> Duration {
        let active_from = self.audit_log.active_from();
        let is_unchanged =
            !self.timer.is_due() && active_from == self.attempted_before.load(Ordering::Relaxed);
        // A log without a closed segment may not have its first anchor for a whole interval.
        if is_unchanged || (active_from <= 1 && !self.audit_log.has_been_anchored()) {
            return POLL_INTERVAL;
        }
        let Some(own) = report_readiness("audit segments cannot be archived yet", self.own_log()) else {
            return POLL_INTERVAL;
        };
        self.attempted_before.store(active_from, Ordering::Relaxed);
        let Some(done) = self.stop.run_until_cancelled(self.catch_up(&own)).await else {
            return POLL_INTERVAL;
        };
        self.update(|state| state.error = done.as_ref().err().map(ToString::to_string));
        let done = done.map_err(|error| AppError::unavailable(self.archive.store.location(), error));
        match report(FAILED, done) {
            Some(()) => self.timer.succeeded(),
            None => self.timer.failed(),
        }
        // The archive's state has the failure, and gives it a problem of its own.
        mark_recorded(FAILED);
        POLL_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_expires_only_when_the_rest_covers_the_retention_time() {
        let at = Timestamp::from_unix_ms;
        let oldest = ArchiveName {
            cluster: String::new(),
            trail: 1,
            first_seq: 1,
            last_seq: 9,
            since: at(10),
            until: at(20),
        };
        let next =
            ArchiveName { first_seq: 10, last_seq: 19, since: at(30), until: at(40), ..oldest.clone() };
        let expired = [0, 15, 25, 31].map(|keep_from| is_expired(&oldest, &next, at(keep_from), 10));
        assert_eq!(expired, [false, false, false, true]);
        assert!(!is_expired(&oldest, &next, at(31), 1), "the node still has it");
    }
}
