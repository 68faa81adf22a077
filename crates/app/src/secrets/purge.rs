//! Permanently removes soft-deleted secrets and unfinished copies after their retention period.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_audit::{Action, AuditContext, AuditError, AuditLog, Completion, Outcome};
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::command::PurgeSecrets;
use hyperion_vault_core::state::table::purge_due::{self, PurgeDue};
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_core::state::{Command, Effect, Outcome as Applied, ReserveUse, StateFault, preview};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_telemetry::request_id::RequestIds;

use crate::error::AppError;
use crate::jobs::{Agenda, Deadlines, Job, RunsOn, report, skip_damaged};
use crate::mounts::audit_secret;
use crate::ports::View;
use crate::state::replica::Replica;

/// Scans more than one command can remove, so that corrupt secrets do not block those after them.
const ROUND_SECRETS_MAX: usize = 4 * COMMAND_ITEMS_MAX;
/// Delay when nothing is due. The supervisor caps it.
const IDLE_DELAY: Duration = Duration::from_secs(3_600);
const FAILURE_DELAY: Duration = Duration::from_secs(15);
const DAMAGED: &str = "cannot purge a deleted secret";

pub struct Purge {
    pub replica: Arc<Replica>,
    pub audit_log: Arc<AuditLog>,
    pub request_ids: RequestIds,
}

impl Job for Purge {
    fn name(&self) -> &'static str {
        "purge"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            report("failed to purge deleted secrets", self.purge().await).unwrap_or(FAILURE_DELAY)
        })
    }

    fn agenda(&self, view: &View) -> Result<Agenda, AppError> {
        Ok(deadlines(view, self.replica.settled_time()?)?.agenda())
    }
}

impl Purge {
    async fn purge(&self) -> Result<Duration, AppError> {
        let view = self.replica.view();
        let now = self.replica.settled_time()?;
        let Deadlines { due, next, .. } = deadlines(&view, now)?;
        let purgeable = purgeable(&view, &due, now);
        let deleted = deleted(&view, &purgeable)?;
        drop(view);
        // Recheck leadership so that two nodes do not audit the same removal.
        if !purgeable.is_empty() && self.replica.is_leader() {
            let purged = self.remove(purgeable, deleted).await?;
            return Ok(if purged > 0 { Duration::ZERO } else { IDLE_DELAY });
        }
        Ok(next.map_or(IDLE_DELAY, |at| Duration::from_millis(at.ms_since(now))))
    }

    /// Purges the entries and returns how many were removed. Audits each deleted secret up front, then records any
    /// failures. Unfinished copies are not audited.
    async fn remove(&self, due: Vec<PurgeDue>, deleted: Vec<SecretName>) -> Result<usize, AppError> {
        let mut audits = futures::future::try_join_all(deleted.iter().map(|name| self.record(name))).await?;
        let proposed = self.replica.propose_recorded(InternalCall, command(due)).await;
        let purged = match &proposed {
            Ok(Applied::Applied(Effect::Purged(purged))) => purged.as_slice(),
            _ => &[],
        };
        for (name, audit) in deleted.iter().zip(&mut audits) {
            if !purged.contains(name) {
                audit.finish(Completion { status: None, outcome: Outcome::Unavailable }).await?;
            }
        }
        let purged = purged.len();
        proposed.map(|_| purged)
    }

    async fn record(&self, name: &SecretName) -> Result<AuditContext, AuditError> {
        let id = self.request_ids.next();
        let mut audit =
            AuditContext::for_worker(Arc::clone(&self.audit_log), id, "purge", Action::SecretPurge);
        audit_secret(&self.replica, name, &mut audit);
        audit.set_reserve_use(ReserveUse::Removal);
        audit.record_before_change().await?;
        Ok(audit)
    }
}

fn deadlines(view: &View, now: Timestamp) -> Result<Deadlines<PurgeDue>, StateFault> {
    Deadlines::read(|limit| purge_due::first(&**view, limit), |entry| entry.at, now, ROUND_SECRETS_MAX)
}

fn command(due: Vec<PurgeDue>) -> Command {
    Command::PurgeSecrets(PurgeSecrets { due })
}

/// Selects the entries for one command. Skips corrupt ones, which would halt the node applying it.
fn purgeable(view: &View, due: &[PurgeDue], now: Timestamp) -> Vec<PurgeDue> {
    let first = due.chunks(COMMAND_ITEMS_MAX).next().unwrap_or_default();
    if let Ok(names) = preview_purge(view, first, now)
        && (!names.is_empty() || first.len() == due.len())
    {
        report(DAMAGED, Ok::<_, AppError>(()));
        return first.iter().filter(|entry| names.contains(&entry.name)).cloned().collect();
    }
    let mut removable = skip_damaged(DAMAGED, due.to_vec(), |entry| {
        let names = preview_purge(view, slice::from_ref(entry), now);
        names
            .map(|names| !names.is_empty())
            .map_err(|fault| AppError::internal(format!("{}: {fault}", entry.name)))
    });
    removable.truncate(COMMAND_ITEMS_MAX);
    removable
}

/// Returns the names that purging `due` would remove.
fn preview_purge(view: &View, due: &[PurgeDue], now: Timestamp) -> Result<Vec<SecretName>, StateFault> {
    match preview(&command(due.to_vec()), now, &**view)? {
        Applied::Applied(Effect::Purged(purged)) => Ok(purged),
        _ => Ok(Vec::new()),
    }
}

/// Returns the names of the soft-deleted secrets in `due`, excluding unfinished copies.
fn deleted(view: &View, due: &[PurgeDue]) -> Result<Vec<SecretName>, StateFault> {
    let mut deleted = Vec::new();
    for entry in due {
        let found = secrets::get(&**view, &entry.name)?;
        deleted.extend(found.filter(Secret::is_deleted).map(|secret| secret.name));
    }
    Ok(deleted)
}
