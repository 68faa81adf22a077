//! Revokes leases in three steps: commit the intent, invalidate the credential, remove the row.

use futures::future::join_all;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::state::ReserveUse;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{TRANSACTION_BYTES_MAX, Transaction};

use super::LeaseRef;
use super::record::{LeaseState, StoredLease};
use crate::engines::Engines;
use crate::engines::host::MountHost;
use crate::engines::store::CommitError;
use crate::error::AppError;
use crate::state::replica::request;

/// How often a change to a lease is attempted while others change it too.
pub(super) const CONFLICTS_MAX: usize = 8;
/// Leaves room in a transaction for the IDs and records of a batch.
const BATCH_DATA_BYTES_MAX: usize = TRANSACTION_BYTES_MAX / 2;
pub(super) const CONCURRENT_REVOCATIONS: usize = 4;
/// How long the worker leaves a lease to the request that is revoking it.
const WORKER_DELAY: Seconds = Seconds::new(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Revocation {
    /// Waits for the credential to be revoked. If that fails, the worker retries.
    Sync,
    /// Leaves the credential to the worker.
    Queued,
    /// Removes the lease even if its credential cannot be revoked.
    Force,
}

/// What a revocation did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Revoked {
    /// Leases that have ended, with their credentials unless those outlive them.
    pub leases: usize,
    /// Leases that the worker will revoke.
    pub queued_leases: usize,
    /// Leases that were removed by force, and whose credentials may remain.
    pub abandoned_leases: usize,
    /// Includes the descendants of the selected tokens.
    pub tokens: usize,
    /// When the last credential expires that outlives its lease.
    pub valid_until: Option<Timestamp>,
}

impl Revoked {
    pub(super) fn add(&mut self, batch: Revoked) {
        self.leases += batch.leases;
        self.queued_leases += batch.queued_leases;
        self.abandoned_leases += batch.abandoned_leases;
        self.tokens += batch.tokens;
        self.valid_until = self.valid_until.max(batch.valid_until);
    }

    /// Tells the caller about credentials that still work.
    pub(super) fn announce(&self) {
        if let Some(end) = self.valid_until {
            request::notify(format!(
                "the revocation includes temporary credentials that the vault cannot end; they work until {}",
                rfc3339(end)
            ));
        }
    }
}

impl Engines {
    /// Revokes a lease. An unknown one counts as revoked.
    pub async fn revoke_lease(
        &self,
        caller: &Principal,
        lease: LeaseRef<'_>,
        mode: Revocation,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        if mode == Revocation::Force {
            return self.revoke_prefix(caller, lease, mode, audit).await.map(drop);
        }
        let id = self.authorize_change(caller, lease, "revoke").await?;
        let Some(mount) = self.mount_of_lease(id, audit)? else { return Ok(()) };
        self.revoke_or_queue(&mount, &[id], mode, audit).await?.result(mode)?.announce();
        Ok(())
    }
}

impl MountHost<'_> {
    /// Revokes a lease for the worker, unless it was renewed or removed meanwhile. Returns `false` if its credential
    /// may yet be created, so that it must be revoked again.
    ///
    /// Cluster time can jump, so it does not prove that a creation has ended. `has_waited` is whether the worker has known
    /// the lease for [`PENDING_MAX`](super::PENDING_MAX) on its monotonic clock.
    pub(in crate::engines) async fn revoke_if_due(
        &self,
        id: &str,
        has_waited: bool,
    ) -> Result<bool, AppError> {
        let now = self.engines.now()?;
        let leases = self.commit_intent(&[id], now, Revocation::Sync, |lease| lease.due_at <= now).await?;
        self.finish_revocation(&leases, Revocation::Sync, has_waited).await?;
        Ok(has_waited || leases.iter().all(|lease| lease.record.setup_ends_at.is_none()))
    }

    /// Returns what became of those of the leases that existed.
    pub(super) async fn revoke(&self, ids: &[&str], mode: Revocation) -> Result<Revoked, AppError> {
        let delay = if mode == Revocation::Queued { Seconds::ZERO } else { WORKER_DELAY };
        let leases = self.commit_intent(ids, self.engines.now()?.plus(delay), mode, |_| true).await?;
        let count = leases.len();
        let ends = leases.iter().filter_map(|lease| lease.record.valid_until);
        let valid_until = ends.max().filter(|end| *end > self.engines.replica.present_time());
        let revoked = match (mode, self.engines.pause()?) {
            (Revocation::Queued, _) => Ok(Revoked { queued_leases: count, ..Revoked::default() }),
            // The cluster that this one is a copy of may still hand out these credentials.
            (Revocation::Sync, Some(pause)) => {
                Err(pause.refusal("the revocation is queued, but revocations"))
            }
            (Revocation::Force, Some(_)) => {
                self.remove(leases.iter().collect()).await?;
                Ok(Revoked { abandoned_leases: count, ..Revoked::default() })
            }
            (Revocation::Sync | Revocation::Force, None) => {
                self.finish_revocation(&leases, mode, false).await
            }
        };
        Ok(Revoked { valid_until, ..revoked? })
    }

    /// Marks the selected leases as being revoked, due no later than `due_at`, and returns them. They can then no longer
    /// be confirmed or renewed. A lease that is already marked needs no write, so retries add nothing to the log.
    async fn commit_intent(
        &self,
        ids: &[&str],
        due_at: Timestamp,
        mode: Revocation,
        is_selected: impl Fn(&StoredLease) -> bool,
    ) -> Result<Vec<StoredLease>, AppError> {
        // Only accounts are paced by their backlog, so other leases don't need the second write.
        let is_queued = mode == Revocation::Queued && self.engine.changes_outside();
        let is_marked = |lease: &StoredLease| lease.is_begun() || (is_queued && lease.record.is_queued);
        for _ in 0..ids.len() + CONFLICTS_MAX {
            let mut leases = Vec::new();
            for id in ids {
                leases.extend(StoredLease::read(&self.rows, &self.view(), id)?.filter(&is_selected));
            }
            let mut steps = Vec::new();
            let mut bytes = 0;
            for lease in leases.iter_mut().filter(|lease| !is_marked(lease)) {
                bytes += lease.data.len();
                if bytes > BATCH_DATA_BYTES_MAX && !steps.is_empty() {
                    break;
                }
                (lease.record.state, lease.owner) = (LeaseState::Revoking, None);
                lease.due_at = lease.record.setup_ends_at.unwrap_or(lease.due_at.min(due_at));
                lease.record.is_queued = is_queued;
                steps.push(lease.put()?);
            }
            if steps.is_empty() {
                return Ok(leases);
            }
            match self.commit_with(Transaction::default(), steps).await {
                Ok(_) | Err(CommitError::Conflict) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(CommitError::Conflict.into())
    }

    async fn finish_revocation(
        &self,
        leases: &[StoredLease],
        mode: Revocation,
        has_waited: bool,
    ) -> Result<Revoked, AppError> {
        let mut revoked = Revoked::default();
        let started_at = self.engines.now()?;
        let mut finished = Vec::new();
        let mut outcome = Ok(());
        let may_appear = |lease: &StoredLease| {
            lease.record.setup_ends_at.is_some_and(|end| !has_waited || end > started_at)
        };
        self.audit.lock().await.set_reserve_use(ReserveUse::Removal);
        for chunk in leases.chunks(CONCURRENT_REVOCATIONS) {
            self.record_before_change().await?;
            let credentials: Vec<_> = chunk.iter().map(StoredLease::for_engine).collect();
            let revocations: Vec<_> =
                credentials.iter().map(|lease| self.engine.revoke(self, lease)).collect();
            for (lease, result) in chunk.iter().zip(join_all(revocations).await) {
                match result {
                    Err(error) if mode == Revocation::Force => {
                        tracing::warn!(
                            lease = lease.id,
                            "removing a lease whose credential may remain: {error}"
                        );
                        finished.push(lease);
                        revoked.abandoned_leases += 1;
                    }
                    Err(error) => outcome = Err(self.app_error(error)),
                    // The credential may yet be created, so the worker revokes it again later.
                    Ok(()) if mode != Revocation::Force && may_appear(lease) => revoked.queued_leases += 1,
                    Ok(()) => finished.push(lease),
                }
            }
            if outcome.is_err() {
                break;
            }
        }
        revoked.leases = finished.len() - revoked.abandoned_leases;
        self.remove(finished).await.and(outcome).map(|()| revoked)
    }

    /// Removes the rows that have not changed since their revocation began.
    async fn remove(&self, mut leases: Vec<&StoredLease>) -> Result<(), AppError> {
        for _ in 0..leases.len() + CONFLICTS_MAX {
            self.advance();
            let mut unchanged = Vec::new();
            for lease in leases {
                let current = self.rows.lease(&self.view(), &lease.id)?.map(|found| found.row.revision);
                unchanged.extend((current == lease.revision).then_some(lease));
            }
            if unchanged.is_empty() {
                return Ok(());
            }
            let steps = unchanged.iter().map(|lease| lease.delete()).collect();
            match self.commit_with(Transaction::default(), steps).await {
                Err(CommitError::Conflict) => leases = unchanged,
                result => return result.map(drop).map_err(AppError::from),
            }
        }
        Err(CommitError::Conflict.into())
    }
}
