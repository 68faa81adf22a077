//! Takes scheduled backups on the leader, for each configured store.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_audit::{Action, AuditContext, AuditLog, Completion, Outcome};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_telemetry::metrics::Metrics;
use hyperion_vault_telemetry::request_id::RequestIds;

use super::periodic::PeriodicTimer;
use super::supervisor::{Job, RunsOn};
use crate::backup::{BackupName, BackupStore, Backups, Schedule, StoreError};
use crate::error::AppError;
use crate::recovery_key::RecoveryKeys;

/// Maximum retry delay after a failed backup.
const FAILURE_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// Retry delay while this node is not ready to take a backup.
const NOT_READY_DELAY: Duration = Duration::from_secs(1);
/// Interval at which an incomplete recovery backfill is checked.
const BACKFILL_POLL: Duration = Duration::from_secs(10);

/// Scheduled backups into one store.
pub struct ScheduledBackup {
    pub backups: Arc<Backups>,
    pub store: Arc<dyn BackupStore>,
    pub schedule: Schedule,
    /// `None` without recovery recipients.
    pub recovery: Option<Arc<RecoveryKeys>>,
    pub audit_log: Arc<AuditLog>,
    pub request_ids: RequestIds,
    pub metrics: Arc<Metrics>,
    /// Prevents listing the store each time a state change wakes the worker.
    pub next: BackupTimer,
}

/// Schedules the next check of a backup store.
pub struct BackupTimer {
    timer: PeriodicTimer,
    /// Whether a backfill was seen running, so that the latest backup lacks recovery copies.
    awaits_backfill: AtomicBool,
}

impl BackupTimer {
    #[must_use]
    pub fn new(schedule: &Schedule) -> BackupTimer {
        let timer = PeriodicTimer::new(Duration::from_secs(schedule.interval.get()), FAILURE_PAUSE_MAX);
        BackupTimer { timer, awaits_backfill: AtomicBool::new(false) }
    }
}

#[async_trait]
impl Job for ScheduledBackup {
    fn name(&self) -> &'static str {
        "backup"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    async fn round(&self) -> Duration {
        let timer = &self.next.timer;
        if !timer.is_due() {
            return timer.due_in();
        }
        match self.take_when_due().await {
            Ok(next) if self.next.awaits_backfill.load(Ordering::Relaxed) => {
                timer.due_after(next.min(BACKFILL_POLL))
            }
            Ok(next) => timer.due_after(next),
            Err(error) if error.is_unavailability() => timer.due_after(NOT_READY_DELAY),
            Err(error) => {
                self.metrics.record_backup(false);
                timer.failed();
                tracing::error!(
                    detail = error.detail(),
                    place = self.store.location(),
                    "scheduled backup failed: {error}"
                );
            }
        }
        timer.due_in()
    }
}

impl ScheduledBackup {
    async fn take_when_due(&self) -> Result<Duration, AppError> {
        // A store that can't be listed must not look up to date.
        self.report_newest(Timestamp::EPOCH);
        let now = self.backups.next_name()?;
        let names = self.store.names().await.map_err(AppError::internal)?;
        self.report_newest(now.newest_among(&names).unwrap_or(Timestamp::EPOCH));
        let in_ms = self.schedule.due_in_ms(&names, &now);
        let is_recoverable =
            self.recovery.as_deref().map_or(Ok(true), |keys| self.backups.is_recoverable(keys))?;
        let was_waiting = self.next.awaits_backfill.fetch_or(!is_recoverable, Ordering::Relaxed);
        // An extra backup follows a backfill, because the recovery key cannot open the earlier ones.
        if in_ms > 0 && !(was_waiting && is_recoverable) {
            return Ok(Duration::from_millis(in_ms));
        }
        let audit_log = Arc::clone(&self.audit_log);
        let mut audit =
            AuditContext::for_worker(audit_log, self.request_ids.next(), "backup", Action::BackupTake);
        audit.record_before_change().await?;
        let taken = self.take().await;
        let outcome = if taken.is_ok() { Outcome::Ok } else { Outcome::Error };
        audit.finish(Completion { status: None, outcome }).await?;
        let name = taken?;
        self.next.awaits_backfill.store(!is_recoverable, Ordering::Relaxed);
        if !is_recoverable {
            tracing::warn!(%name, "the backup lacks recovery copies; another follows when the backfill is complete");
        }
        self.metrics.record_backup(true);
        self.report_newest(name.at());
        tracing::info!(place = self.store.location(), %name, "scheduled backup completed");
        if let Err(error) = self.remove_surplus(&name).await {
            tracing::warn!(place = self.store.location(), "failed to remove old backups: {error}");
        }
        Ok(Duration::from_secs(self.schedule.interval.get()))
    }

    fn report_newest(&self, at: Timestamp) {
        self.metrics.backup_age.observe(
            self.store.location(),
            at.as_unix_ms() / 1_000,
            self.schedule.interval.get(),
        );
    }

    async fn take(&self) -> Result<BackupName, AppError> {
        let (name, file) = self.backups.spool().await?;
        self.store.put(&name.to_string(), file).await.map_err(AppError::internal)?;
        Ok(name)
    }

    /// Deletes backups beyond the retention limit, continuing past individual failures.
    async fn remove_surplus(&self, taken: &BackupName) -> Result<(), StoreError> {
        let surplus = self.schedule.surplus(&self.store.names().await?, taken);
        let mut removed = Ok(());
        for name in surplus {
            removed = removed.and(self.store.remove(&name).await);
        }
        removed
    }
}
