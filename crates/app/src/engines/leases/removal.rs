//! Ends the leases of a mount or an auth method before its removal is answered. A tool such as Terraform
//! deletes the vault's own access to the outside system next, and nothing can be revoked after that.

use std::time::Duration;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::engine_row::{LEASE_TABLE, RowId};
use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::table::{engine_rows, leases};
use tokio::time::timeout;

use super::record::StoredLease;
use super::wait::{Unrevoked, WATCHED_LEASES_MAX};
use super::{PAGE_LEASES, Revoked};
use crate::access::auth_mounts::AuthMounts;
use crate::engines::Engines;
use crate::error::AppError;
use crate::mounts::Disabled;
use crate::ports::View;
use crate::state::replica::request;

/// Limits the reading of leases, which may wait for the KMS.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl Engines {
    /// Disables a KV or engine mount, and waits for the revocation of its leases. A repeated request waits again.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if a secret in the mount rotates a database password.
    pub async fn disable(
        &self,
        permit: &Permit<call::DisableMount<'_>>,
        audit: &mut AuditContext,
    ) -> Result<Disabled, AppError> {
        let path = *permit.target();
        let mut mounts = self.disabled_with_leases(path)?;
        if let Some(MountId::Kv(id)) = self.secret_mounts.any_at(path)?.and_then(|mount| mount.id()) {
            mounts.push(id);
        }
        let before = self.replica.view();
        let disabled = self.secret_mounts.disable(permit, audit).await?;
        // Leases that cannot be read are reported as unrevoked, unless another node revokes them.
        let _unread = timeout(READ_TIMEOUT, self.announce_sessions(before, &mounts)).await;
        let (watched, total) = leases_in(&self.replica.view(), &mounts, WATCHED_LEASES_MAX)?;
        let unwatched = total.saturating_sub(watched.len());
        let mut left = self.await_revocations(watched, audit).await?;
        left.count += unwatched;
        if left.count == 0 {
            return Ok(disabled);
        }
        // The credentials of a copy belong to its original, so they are meant to stay.
        if self.is_paused()? {
            request::notify(format!("{path}/ is disabled, but {left}"));
            return Ok(disabled);
        }
        Ok(Disabled::Unfinished(unfinished(path, &left)))
    }

    /// Fails with [`AppError::Conflict`] while a mount that was disabled at `path` has credentials to revoke.
    pub async fn check_disable_finished(&self, path: &str) -> Result<(), AppError> {
        let view = self.replica.view();
        let (first, count) = leases_in(&view, &self.disabled_with_leases(path)?, PAGE_LEASES)?;
        if count == 0 || self.is_paused()? {
            return Ok(());
        }
        if count == first.len()
            && timeout(READ_TIMEOUT, self.are_unconfirmed(&view, &first)).await == Ok(Ok(true))
        {
            return Ok(());
        }
        Err(AppError::Conflict(unfinished(path, &Unrevoked { count, cause: None })))
    }

    /// Disables an auth method, and waits for the revocation of its tokens' leases.
    pub async fn disable_auth_method(
        &self,
        methods: &AuthMounts,
        permit: &Permit<call::DisableAuthMethod>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let before = self.replica.view();
        methods.disable(permit, audit).await?;
        self.await_ended_tokens(before, audit).await
    }

    /// Moves an auth method, and waits for the revocation of its tokens' leases. Returns the method's ID.
    pub async fn move_auth_method(
        &self,
        methods: &AuthMounts,
        permit: &Permit<call::MoveAuthMethod>,
        audit: &mut AuditContext,
    ) -> Result<[u8; 16], AppError> {
        let before = self.replica.view();
        let mount = Box::pin(methods.remount(permit, audit)).await?;
        self.await_ended_tokens(before, audit).await?;
        Ok(*mount.accessor.as_bytes())
    }

    /// Waits for the leases of the tokens that have ended since `before`. Their mounts go on revoking them, so those
    /// that are left cause only a warning. It omits the cause, because the caller may have no access to those mounts.
    pub(super) async fn await_ended_tokens(
        &self,
        before: View,
        audit: &AuditContext,
    ) -> Result<(), AppError> {
        let ended = self.leases_of_ended_tokens(before).await?;
        let count = self.await_revocations(ended, audit).await?.count;
        if count > 0 {
            request::notify(format!(
                "the tokens have ended, but {}; the vault keeps trying, and `{}` shows what is overdue",
                Unrevoked { count, cause: None },
                ShellCommand::new("lease status"),
            ));
        }
        Ok(())
    }

    /// Includes tokens that had just ended, because Terraform deletes a method's login roles first.
    async fn leases_of_ended_tokens(&self, before: View) -> Result<Vec<RowId>, AppError> {
        let view = self.replica.view();
        let now = self.now()?;
        let mut found = Vec::new();
        let mut last = None;
        loop {
            let owners = leases::owners(&*before, last.as_ref(), PAGE_LEASES)?;
            for owner in &owners {
                if !leases::is_valid_owner(&*view, owner, now)? {
                    found.extend(leases::of_owner(&*before, owner, WATCHED_LEASES_MAX - found.len())?);
                }
            }
            last = owners.last().copied();
            if last.is_none() || found.len() >= WATCHED_LEASES_MAX {
                return Ok(found);
            }
            tokio::task::yield_now().await;
        }
    }

    fn disabled_with_leases(&self, path: &str) -> Result<Vec<[u8; 16]>, AppError> {
        let mut found = Vec::new();
        for id in leases::mounts(&*self.replica.view())? {
            let record = self.secret_mounts.record(&id)?;
            if record.is_some_and(|mount| !mount.is_enabled() && mount.path.as_str() == path) {
                found.push(id);
            }
        }
        Ok(found)
    }

    /// Tells the caller about credentials that outlive their leases.
    async fn announce_sessions(&self, view: View, mounts: &[[u8; 16]]) -> Result<(), AppError> {
        let mut latest = None;
        for page in leases_in(&view, mounts, WATCHED_LEASES_MAX)?.0.chunks(PAGE_LEASES) {
            for id in page {
                latest = latest
                    .max(self.stored_lease(&view, id).await?.and_then(|lease| lease.record.valid_until));
            }
            tokio::task::yield_now().await;
        }
        let valid_until = latest.filter(|end| *end > self.replica.present_time());
        Revoked { valid_until, ..Revoked::default() }.announce();
        Ok(())
    }

    /// Whether no client has received the credential of any of these leases.
    async fn are_unconfirmed(&self, view: &View, ids: &[RowId]) -> Result<bool, AppError> {
        for id in ids {
            if self.stored_lease(view, id).await?.is_some_and(|lease| lease.record.setup_ends_at.is_none()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn stored_lease(&self, view: &View, id: &RowId) -> Result<Option<StoredLease>, AppError> {
        StoredLease::read(&self.store.open(&id.mount).await?, view, &id.key)
    }
}

/// Returns the first leases of the mounts, and the number of all of them.
fn leases_in(view: &View, mounts: &[[u8; 16]], limit: usize) -> Result<(Vec<RowId>, usize), AppError> {
    let mut found = Vec::new();
    let mut total = 0;
    for &mount in mounts {
        let keys = engine_rows::keys(&**view, (&mount, LEASE_TABLE), "", None, limit - found.len())?;
        found.extend(keys.into_iter().map(|key| RowId { mount, table: LEASE_TABLE, key }));
        total += leases::count_in(&**view, &mount)?;
    }
    Ok((found, usize::try_from(total).unwrap_or(usize::MAX)))
}

fn unfinished(path: &str, left: &Unrevoked) -> String {
    let revoke = ShellCommand::new("lease revoke --prefix").operands([path]);
    format!(
        "{path}/ is disabled, but {left}. The vault keeps trying, so do not remove its own key or account yet. To \
         finish, disable the mount again or run `{revoke}`; with --force, that abandons the credentials. To correct \
         the mount's settings, restore it first"
    )
}
