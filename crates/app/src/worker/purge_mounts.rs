//! Permanently removes disabled mounts after their retention period, and the cubbyholes of tokens that have ended.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_audit::{Action, AuditContext, AuditLog, Outcome};
use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::state::command::PurgeMount;
use hyperion_vault_core::state::table::{kv_mounts, secrets};
use hyperion_vault_core::state::{Command, find_live_bearer};
use hyperion_vault_telemetry::request_id::RequestIds;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::supervisor::{Job, RunsOn};
use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::replica::Replica;

/// Every write wakes the job, but a scan that found nothing is not repeated sooner than this.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum cubbyholes checked in one round.
const ROUND_CUBBYHOLES_MAX: usize = 256;

pub struct MountPurge {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    audit_log: Arc<AuditLog>,
    request_ids: RequestIds,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    next_scan_at: Option<Instant>,
    /// The last cubbyhole that was checked.
    cubbyhole: Option<MountId>,
}

#[async_trait]
impl Job for MountPurge {
    fn name(&self) -> &'static str {
        "purge-mounts"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    async fn round(&self) -> Duration {
        let mut progress = self.progress.lock().await;
        if let Some(at) = progress.next_scan_at.filter(|at| *at > Instant::now()) {
            return at - Instant::now();
        }
        let due = self.due(&mut progress.cubbyhole).unwrap_or_else(|error| {
            tracing::error!(detail = error.detail(), "failed to find mounts to purge: {error}");
            Vec::new()
        });
        let mut pause = SCAN_INTERVAL;
        for id in due {
            match self.purge(id).await {
                Ok(()) => pause = Duration::ZERO,
                Err(error) => tracing::error!(detail = error.detail(), "failed to purge a mount: {error}"),
            }
        }
        progress.next_scan_at = Some(Instant::now() + pause);
        pause
    }
}

impl MountPurge {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        audit_log: Arc<AuditLog>,
        request_ids: RequestIds,
    ) -> MountPurge {
        MountPurge { replica, grants, audit_log, request_ids, progress: Mutex::default() }
    }

    fn due(&self, cubbyhole: &mut Option<MountId>) -> Result<Vec<MountId>, AppError> {
        let view = self.replica.view();
        let (now, mut due) = (self.replica.now(&view)?, Vec::new());
        for row in kv_mounts::all(&*view)? {
            let Some(id) = row.kv_mount().filter(|mount| mount.is_expired(now)).map(|mount| mount.id) else {
                continue;
            };
            // An altered record must not cause a purge.
            due.extend(self.grants.authentic(row)?.map(|_| MountId::Kv(id)));
        }
        for _ in 0..ROUND_CUBBYHOLES_MAX {
            *cubbyhole = secrets::next_cubbyhole(&*view, *cubbyhole)?;
            let Some(id @ MountId::Cubbyhole(owner)) = *cubbyhole else { break };
            if find_live_bearer(&*view, &owner, now)?.is_none() {
                due.push(id);
            }
        }
        Ok(due)
    }

    /// Removes one batch of the mount's secrets.
    async fn purge(&self, id: MountId) -> Result<(), AppError> {
        if !self.replica.is_leader() {
            return Ok(());
        }
        let (log, request_id) = (Arc::clone(&self.audit_log), self.request_ids.next());
        let mut audit = AuditContext::for_worker(log, request_id, "purge", Action::MountPurge);
        audit.set_name(&kv_mounts::label(&*self.replica.view(), id)?);
        let purged = self.replica.change(Command::PurgeMount(PurgeMount { id }), &mut audit).await;
        if purged.is_err() {
            audit.retract(Outcome::Unavailable).await?;
        }
        Ok(purged.map(drop)?)
    }
}
