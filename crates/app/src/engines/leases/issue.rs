//! Commits a pending lease before the engine creates its credential, and confirms it afterwards.

use hyperion_vault_core::duration::format_go;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::token_limits::SYSTEM_TTL_MAX;
use hyperion_vault_engine::{
    EngineError, Host, LEASE_SETUP_MAX, Lease, LeaseLimits, NewLease, Response, Transaction,
};

use super::LeaseGrant;
use super::lifetime::TokenLifetime;
use super::record::{LeaseRecord, LeaseState, StoredLease};
use super::revoke::CONFLICTS_MAX;
use crate::engines::NO_SUCH_MOUNT;
use crate::engines::host::MountHost;
use crate::engines::store::{CommitError, LeaseStep};
use crate::error::AppError;
use crate::failpoint;

/// How long a lease may stay pending: the engine's time, and the time to commit the lease.
pub(in crate::engines) const PENDING_MAX: Seconds = Seconds::new(LEASE_SETUP_MAX.get() + 5);
/// How far the clock of the system that dates a credential may be ahead.
const ISSUER_CLOCK_SKEW_MAX: Seconds = Seconds::new(60);
const ID_ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
const ID_RANDOM_CHARS: usize = 24;
const TOKEN_ENDED: &str = "cannot issue a lease, because it would be revoked at once: the token has expired, was \
    revoked or had only one use left";
const INTERRUPTED: &str =
    "the lease was revoked or timed out while its credential was being created; try again";

/// A committed lease whose credential is being created.
pub(in crate::engines) struct BegunLease {
    stored: StoredLease,
    /// Becomes the owner on confirmation.
    token: TokenFingerprint,
    warnings: Vec<String>,
}

impl BegunLease {
    pub(in crate::engines) fn removal(&self) -> LeaseStep {
        self.stored.delete()
    }

    pub(in crate::engines) fn lease(&self) -> Lease {
        self.stored.for_engine()
    }
}

impl MountHost<'_> {
    pub(in crate::engines) async fn commit_pending_lease(
        &self,
        new: NewLease,
        transaction: Transaction,
    ) -> Result<BegunLease, EngineError> {
        self.yield_to_revocations(&new.resource).await.map_err(|error| self.engine_error(error))?;
        let mut begun = self.new_lease(new).map_err(|error| self.engine_error(error))?;
        let step = begun.stored.put().map_err(|error| self.engine_error(error))?;
        self.audit.lock().await.set_name(&begun.stored.id);
        if let Some(end) = begun.stored.record.valid_until {
            self.audit_expiry(end).await;
        }
        let charge = self.charge().map_err(|error| self.engine_error(error))?;
        let committed = self.commit_charged(transaction, vec![step], charge).await;
        begun.stored.revision = Some(committed.map_err(|error| self.commit_error(error))?);
        Ok(begun)
    }

    fn new_lease(&self, new: NewLease) -> Result<BegunLease, AppError> {
        let permit = self.request.and_then(|request| request.permit.as_ref());
        let permit =
            permit.ok_or_else(|| AppError::internal("only a request with a token can begin a lease"))?;
        let now = self.engines.now()?;
        let token = permit.caller().fingerprint;
        let lifetime = TokenLifetime::of(&*self.view(), &self.engines.cluster_settings, &token, now)?;
        let lifetime = lifetime.ok_or_else(|| AppError::Invalid(TOKEN_ENDED.to_owned()))?;
        let LeaseLimits { ttl, max_ttl } =
            self.effective_limits(LeaseLimits { ttl: new.ttl, max_ttl: new.max_ttl })?;
        let expires_at_max = now.plus(max_ttl);
        let (expires_at, warnings) = lifetime.limit(now, ttl, expires_at_max);
        // The limits of a lease say nothing about a credential that outlives it.
        let warnings = match new.valid_until {
            Some(end) => Vec::from_iter(self.outlasting_warning(new.ttl, end)?),
            None => warnings,
        };
        let due_at = now.plus(PENDING_MAX);
        let record = LeaseRecord {
            state: LeaseState::Pending,
            issued_at: now,
            expires_at,
            expires_at_max,
            ttl,
            renewed_at: None,
            setup_ends_at: Some(due_at),
            is_queued: false,
            valid_until: new.valid_until,
        };
        let id = format!("{}/{}", permit.path(), random_segment(self.entropy()));
        let NewLease { resource, data, .. } = new;
        let stored = StoredLease { id, revision: None, record, resource, data, owner: None, due_at };
        Ok(BegunLease { stored, token, warnings })
    }

    /// Warns if a credential that was requested for `ttl`, and works until `end`, outlasts the limit of the mount.
    fn outlasting_warning(&self, ttl: Seconds, end: Timestamp) -> Result<Option<String>, AppError> {
        let limit =
            self.effective_limits(LeaseLimits { ttl: Seconds::ZERO, max_ttl: Seconds::ZERO })?.max_ttl;
        let present = self.engines.replica.present_time();
        let outlasts = ttl > limit || end > present.plus(limit).plus(ISSUER_CLOCK_SKEW_MAX);
        Ok(outlasts.then(|| {
            format!(
                "the credential cannot be revoked and works for {}, which is longer than the mount's max_lease_ttl \
                 of {}",
                format_go(end.since(present)),
                format_go(limit)
            )
        }))
    }

    /// Applies the defaults and the limit of the mount to an engine's limits.
    pub(in crate::engines) fn effective_limits(&self, limits: LeaseLimits) -> Result<LeaseLimits, AppError> {
        let settings = self.engines.secret_mounts.record(&self.mount().id)?.ok_or(NO_SUCH_MOUNT)?.settings;
        let positive = |ttl: Option<Seconds>| ttl.filter(|ttl| *ttl > Seconds::ZERO);
        let mount_max = positive(settings.max_ttl).unwrap_or(SYSTEM_TTL_MAX);
        let mount_ttl = positive(settings.default_ttl).unwrap_or(SYSTEM_TTL_MAX.min(mount_max));
        Ok(LeaseLimits {
            ttl: positive(Some(limits.ttl)).unwrap_or(mount_ttl),
            max_ttl: positive(Some(limits.max_ttl)).unwrap_or(mount_max).min(mount_max),
        })
    }

    /// Confirms the lease if the handler succeeded. Otherwise ensures that its credential will be revoked.
    pub(in crate::engines) async fn settle_lease(
        &self,
        begun: BegunLease,
        handled: Result<Response, AppError>,
    ) -> Result<(Response, Option<LeaseGrant>), AppError> {
        failpoint::reached("lease", "created").await;
        let BegunLease { mut stored, token, warnings } = begun;
        let now = self.engines.now()?;
        let is_in_time = now < stored.due_at;
        let response = match handled {
            Ok(response) => response,
            Err(error) => {
                // A statement of the engine may still take effect, so the revocation must wait.
                let row = StoredLease::read(&self.rows, &self.engines.replica.view(), &stored.id)?;
                if !is_in_time || row.is_none() {
                    stored.record.setup_ends_at = Some(now.plus(PENDING_MAX));
                    self.abandon(stored, now.plus(PENDING_MAX)).await;
                }
                return Err(error);
            }
        };
        stored.record = LeaseRecord { state: LeaseState::Active, setup_ends_at: None, ..stored.record };
        (stored.owner, stored.due_at) = (Some(token), stored.record.expires_at);
        let confirmed = match is_in_time {
            true => self.commit_with(Transaction::default(), vec![stored.put()?]).await,
            false => Err(CommitError::Conflict),
        };
        let error = match confirmed {
            Ok(_) => {
                let ttl = stored.record.expires_at.since(stored.record.issued_at);
                let valid_until = stored.record.valid_until;
                return Ok((response, Some(LeaseGrant { id: stored.id, ttl, valid_until, warnings })));
            }
            Err(CommitError::Conflict) => AppError::unavailable(INTERRUPTED, "unconfirmed lease"),
            Err(CommitError::OwnerEnded) => AppError::Invalid(TOKEN_ENDED.to_owned()),
            Err(other) => other.into(),
        };
        self.abandon(stored, now).await;
        Err(error)
    }

    /// Revokes a credential that no client received. Its lease may have been revoked and removed before the credential
    /// existed, so the row is written again, due at `due_at`. The new revision also keeps a revocation that is in
    /// progress from removing it.
    async fn abandon(&self, mut lease: StoredLease, due_at: Timestamp) {
        lease.record.state = LeaseState::Revoking;
        (lease.owner, lease.due_at) = (None, due_at);
        let Err(error) = self.overwrite(&mut lease).await else { return };
        // Without a row, this is the only chance.
        if let Err(cause) = self.engine.revoke(self, &lease.for_engine()).await {
            tracing::error!(
                lease = lease.id,
                "failed to record ({error}) or revoke an unconfirmed lease: {cause}"
            );
        }
    }

    async fn overwrite(&self, lease: &mut StoredLease) -> Result<(), AppError> {
        for _ in 0..CONFLICTS_MAX {
            self.advance();
            lease.revision = self.rows.lease(&self.view(), &lease.id)?.map(|found| found.row.revision);
            match self.commit_with(Transaction::default(), vec![lease.put()?]).await {
                Err(CommitError::Conflict) => {}
                result => return result.map(drop).map_err(AppError::from),
            }
        }
        Err(CommitError::Conflict.into())
    }
}

fn random_segment(entropy: &dyn Entropy) -> String {
    // Two bytes per character make the bias of the remainder negligible.
    let mut bytes = [0; 2 * ID_RANDOM_CHARS];
    entropy.fill(&mut bytes);
    let indexes =
        bytes.as_chunks().0.iter().map(|pair| usize::from(u16::from_be_bytes(*pair)) % ID_ALPHABET.len());
    indexes.filter_map(|index| ID_ALPHABET.get(index)).map(|byte| char::from(*byte)).collect()
}
