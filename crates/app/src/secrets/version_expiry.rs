//! Removes versions whose grace period has ended.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_audit::{Action, AuditContext, AuditError, AuditLog, Completion, Outcome};
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::state::command::RemoveExpired;
use hyperion_vault_core::state::table::expiry_due::{self, ExpiryDue};
use hyperion_vault_core::state::{Command, Effect, Outcome as Applied, ReserveUse, StateFault, preview};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_telemetry::metrics::Metrics;
use hyperion_vault_telemetry::request_id::RequestIds;

use crate::error::AppError;
use crate::jobs::{Agenda, Deadlines, Job, RunsOn, report, skip_damaged};
use crate::mounts::audit_secret;
use crate::ports::View;
use crate::state::replica::Replica;

/// Scans more than one command can remove, so that corrupt versions do not block those after them.
const ROUND_VERSIONS_MAX: usize = 4 * COMMAND_ITEMS_MAX;
/// Delay when nothing is due. The supervisor caps it.
const IDLE_DELAY: Duration = Duration::from_secs(3_600);
const FAILURE_DELAY: Duration = Duration::from_secs(15);

pub struct Expiry {
    pub replica: Arc<Replica>,
    pub audit_log: Arc<AuditLog>,
    pub metrics: Arc<Metrics>,
    pub request_ids: RequestIds,
}

impl Job for Expiry {
    fn name(&self) -> &'static str {
        "expiry"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            report("failed to remove expired versions", self.remove_expired().await).unwrap_or(FAILURE_DELAY)
        })
    }

    fn agenda(&self, view: &View) -> Result<Agenda, AppError> {
        Ok(deadlines(view, self.replica.settled_time()?)?.agenda())
    }
}

impl Expiry {
    async fn remove_expired(&self) -> Result<Duration, AppError> {
        let view = self.replica.view();
        let now = self.replica.settled_time()?;
        let Deadlines { due, next, .. } = deadlines(&view, now)?;
        let mut due =
            skip_damaged("cannot remove an expired version", due, |entry| removable(&view, entry, now));
        drop(view);
        let more = due.len() > COMMAND_ITEMS_MAX;
        due.truncate(COMMAND_ITEMS_MAX);
        // Recheck leadership so that two nodes do not audit the same removal.
        if !due.is_empty() && self.replica.is_leader() {
            self.remove(due).await?;
        }
        Ok(match next {
            _ if more => Duration::ZERO,
            Some(at) => Duration::from_millis(at.ms_since(now)),
            None => IDLE_DELAY,
        })
    }

    /// Audits each removal up front, then records a failure for any that was not applied.
    async fn remove(&self, due: Vec<ExpiryDue>) -> Result<(), AppError> {
        let mut audits = futures::future::try_join_all(due.iter().map(|entry| self.record(entry))).await?;
        let command = Command::RemoveExpired(RemoveExpired { due: due.clone() });
        let proposed = self.replica.propose_recorded(InternalCall, command).await;
        let removed = match &proposed {
            Ok(Applied::Applied(Effect::Removed(removed))) => removed.as_slice(),
            _ => &[],
        };
        self.metrics.expired(removed.len() as u64);
        for (entry, audit) in due.iter().zip(&mut audits) {
            if !removed.iter().any(|(name, version)| *name == entry.name && *version == entry.version) {
                audit.finish(Completion { status: None, outcome: Outcome::Unavailable }).await?;
            }
        }
        proposed.map(|_| ())
    }

    async fn record(&self, entry: &ExpiryDue) -> Result<AuditContext, AuditError> {
        let id = self.request_ids.next();
        let mut audit =
            AuditContext::for_worker(Arc::clone(&self.audit_log), id, "expiry", Action::SecretExpire);
        audit_secret(&self.replica, &entry.name, &mut audit);
        audit.version(entry.version.get());
        audit.set_reserve_use(ReserveUse::Removal);
        audit.record_before_change().await?;
        Ok(audit)
    }
}

fn deadlines(view: &View, now: Timestamp) -> Result<Deadlines<ExpiryDue>, StateFault> {
    Deadlines::read(|limit| expiry_due::first(&**view, limit), |entry| entry.at, now, ROUND_VERSIONS_MAX)
}

/// Previews the removal. A command that hits a corrupt row halts the node applying it, so it must not be proposed.
fn removable(view: &View, entry: &ExpiryDue, now: Timestamp) -> Result<bool, AppError> {
    let command = Command::RemoveExpired(RemoveExpired { due: vec![entry.clone()] });
    match preview(&command, now, &**view) {
        Ok(Applied::Applied(Effect::Removed(removed))) => Ok(!removed.is_empty()),
        Ok(_) => Ok(false),
        Err(fault) => {
            Err(AppError::internal(format!("{} version {}: {fault}", entry.name, entry.version.get())))
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use hyperion_vault_core::name::SecretName;
    use hyperion_vault_core::secret::{SealedVersion, SecretFormat, SecretId, SecretKind, VersionNumber};
    use hyperion_vault_core::state::command::{CreateSecret, UpdateSecret};
    use hyperion_vault_core::state::table::Tag;
    use hyperion_vault_core::state::{Proposal, apply};
    use hyperion_vault_core::time::Seconds;

    use super::*;

    type Table = BTreeMap<Vec<u8>, Vec<u8>>;

    fn sealed() -> SealedVersion {
        SealedVersion {
            envelope_format: 1,
            kms_key_id: String::new(),
            wrapped_data_key: vec![],
            nonce: [0; 24],
            ciphertext: vec![],
            wrapped_rotation_at: None,
            recovery: None,
        }
    }

    /// A secret at version 2, whose version 1 expires after a second.
    fn superseded() -> Table {
        let name = SecretName::parse("a").unwrap();
        let id = SecretId::from_bytes([1; 16]);
        let create = CreateSecret {
            name: name.clone(),
            id,
            kind: SecretKind::Manual,
            format: SecretFormat::Opaque,
            description: None,
            rotation_interval: None,
            grace_period: Seconds::new(1),
            sealed: sealed(),
            target: None,
            generator: None,
            author: None,
            history: None,
            is_supplied: None,
        };
        let update = UpdateSecret {
            name,
            id,
            expected: VersionNumber::FIRST,
            description: None,
            rotation_interval: None,
            grace_period: None,
            sealed: Some(sealed()),
            target: None,
            generator: None,
            is_applied: None,
            author: None,
            versions_max: None,
            kind: None,
        };
        let mut rows = Table::new();
        for command in [Command::CreateSecret(create), Command::UpdateSecret(update)] {
            apply(&Proposal { stamp: Timestamp::EPOCH, command, origin: None }, &mut rows).unwrap();
        }
        rows
    }

    /// Regression test: a bit flip in a superseded version halted the node during apply, and again at every restart.
    #[test]
    fn skips_corrupt_version() {
        let mut rows = superseded();
        let due = expiry_due::first(&rows, 1).unwrap().remove(0);
        let later = Timestamp::from_unix_ms(1_000);
        let whole: View = Arc::new(rows.clone());
        assert_eq!(removable(&whole, &due, later), Ok(true));
        assert_eq!(removable(&whole, &due, Timestamp::from_unix_ms(999)), Ok(false));
        let version = rows.iter_mut().find(|(key, _)| key.first() == Some(&(Tag::Versions as u8))).unwrap().1;
        *version.last_mut().unwrap() ^= 1;
        let damaged: View = Arc::new(rows);
        assert!(removable(&damaged, &due, later).is_err());
    }
}
