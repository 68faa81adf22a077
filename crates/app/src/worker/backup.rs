//! Takes scheduled backups on the leader, for each configured store.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_audit::{Action, AuditContext, AuditLog, Completion, Outcome};
use hyperion_vault_telemetry::metrics::Metrics;
use hyperion_vault_telemetry::request_id::RequestIds;

use super::periodic::PeriodicTimer;
use super::supervisor::{Job, RunsOn};
use crate::backup::{BackupName, BackupStore, Backups, Schedule, StoreError};
use crate::error::AppError;

/// Maximum retry delay after a failed backup.
const FAILURE_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// Retry delay while this node is not ready to take a backup.
const NOT_READY_DELAY: Duration = Duration::from_secs(1);

/// Scheduled backups into one store.
pub struct ScheduledBackup {
    pub backups: Arc<Backups>,
    pub store: Arc<dyn BackupStore>,
    pub schedule: Schedule,
    pub audit_log: Arc<AuditLog>,
    pub request_ids: RequestIds,
    pub metrics: Arc<Metrics>,
    /// Prevents listing the store each time a state change wakes the worker.
    pub next: BackupTimer,
}

/// Schedules the next check of a backup store.
pub struct BackupTimer(PeriodicTimer);

impl BackupTimer {
    #[must_use]
    pub fn new(schedule: &Schedule) -> BackupTimer {
        BackupTimer(PeriodicTimer::new(Duration::from_secs(schedule.interval.get()), FAILURE_PAUSE_MAX))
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
        let timer = &self.next.0;
        if !timer.is_due() {
            return timer.due_in();
        }
        match self.take_when_due().await {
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
        let now = self.backups.next_name()?;
        let names = self.store.names().await.map_err(AppError::internal)?;
        let in_ms = self.schedule.due_in_ms(&names, &now);
        if in_ms > 0 {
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
        self.metrics.record_backup(true);
        tracing::info!(place = self.store.location(), %name, "scheduled backup completed");
        if let Err(error) = self.remove_surplus(&name).await {
            tracing::warn!(place = self.store.location(), "failed to remove old backups: {error}");
        }
        Ok(Duration::from_secs(self.schedule.interval.get()))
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
