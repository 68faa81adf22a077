//! Finds everything that depends on the password of a database account: rotated secrets, their login secrets, and the
//! items of engines. It is computed from those records, so a restore or an older release cannot leave it out of date.

use futures::future::BoxFuture;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::AuthName;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::state::table::{kv_mounts, rotation_due, secrets};
use hyperion_vault_core::target::DatabaseAccount;
use hyperion_vault_engine::{AccountUse, Host};

use super::host::MountHost;
use super::{EngineMount, Engines};
use crate::error::AppError;
use crate::secrets::{ManagedAccounts, rotated_accounts, stored_username};
use crate::state::scan::Scan;

impl ManagedAccounts for Engines {
    fn has_account_mounts(&self) -> Result<bool, AppError> {
        Ok(!self.account_mounts()?.is_empty())
    }

    fn rotates<'a>(
        &'a self,
        account: &'a DatabaseAccount,
        audit: &'a mut AuditContext,
    ) -> BoxFuture<'a, Result<bool, AppError>> {
        Box::pin(async move {
            Ok(self.account_uses(account, audit).await?.iter().any(|(_, found)| found.rotates))
        })
    }
}

impl Engines {
    fn account_mounts(&self) -> Result<Vec<EngineMount>, AppError> {
        let records = self.secret_mounts.all_enabled()?;
        let mounts = records.iter().filter_map(|record| self.describe(record));
        Ok(mounts
            .filter(|mount| self.of_kind(mount.kind).is_some_and(|engine| engine.uses_accounts()))
            .collect())
    }

    /// Returns the items of enabled mounts that depend on `account`.
    async fn account_uses(
        &self,
        account: &DatabaseAccount,
        audit: &mut AuditContext,
    ) -> Result<Vec<(EngineMount, AccountUse)>, AppError> {
        let mut uses = Vec::new();
        for mount in self.account_mounts()? {
            let host = MountHost::open(self, &mount, None, audit).await?;
            let found = host.engine.account_uses(&host, account).map_err(|error| host.app_error(error))?;
            uses.extend(found.into_iter().map(|found| (mount.clone(), found)));
        }
        Ok(uses)
    }

    /// Describes an item that generates passwords from `policy`, as far as `caller` may see it.
    pub(crate) async fn password_policy_use(
        &self,
        policy: &AuthName,
        caller: &Principal,
        audit: &mut AuditContext,
    ) -> Result<Option<String>, AppError> {
        for mount in self.account_mounts()? {
            let host = MountHost::open(self, &mount, None, audit).await?;
            let uses = host.engine.password_policy_uses(&host).map_err(|error| host.app_error(error))?;
            let found =
                uses.into_iter().find(|(_, name)| AuthName::parse(name).is_ok_and(|name| name == *policy));
            if let Some((item, _)) = found {
                return Ok(Some(describe_item(&item, &mount, Some(caller))));
            }
        }
        Ok(None)
    }

    /// Returns the secrets that depend on `account`, and whether each rotates it.
    async fn secret_uses(&self, account: &DatabaseAccount) -> Result<Vec<(SecretName, bool)>, AppError> {
        let view = self.replica.view();
        let envelopes = &self.store.envelopes;
        let mut uses = Vec::new();
        let mut schedule = Scan::new(|last, limit| rotation_due::page(&*view, last, limit));
        while let Some(due) = schedule.next_yielding().await? {
            let target = secrets::get(&*view, &due.name)?.and_then(|secret| secret.target);
            let Some(target) = target.filter(|target| account.is_on(&target.hosts)) else { continue };
            let username = stored_username(envelopes, &view, &due.name).await?;
            if rotated_accounts(&target, username.as_ref()).iter().any(|rotated| rotated.overlaps(account)) {
                uses.push((due.name.clone(), true));
            }
            if let Some(login) = target.login_secret
                && uses.iter().all(|(name, _)| *name != login)
                && stored_username(envelopes, &view, &login).await?.as_ref() == Some(&account.username)
            {
                uses.push((login, false));
            }
        }
        Ok(uses)
    }

    fn describe_secret(&self, name: &SecretName, caller: Option<&Principal>) -> Result<String, AppError> {
        let mount = name.mount().map(|id| kv_mounts::label(&*self.replica.view(), id)).transpose()?;
        let path = format!("/{}/{}", mount.as_deref().unwrap_or(BUILT_IN_MOUNT), name.as_str());
        let is_visible = caller.is_none_or(|caller| {
            self.secret_mounts
                .locate(caller, &path)
                .is_ok_and(|(caller, _)| caller.may(Operation::ReadMetadata, name))
        });
        Ok(if is_visible { format!("secret {path:?}") } else { "a secret of a rotation target".to_owned() })
    }
}

impl MountHost<'_> {
    /// Names only what the request's caller may see.
    pub(super) async fn uses_elsewhere(
        &self,
        account: &DatabaseAccount,
    ) -> Result<Vec<AccountUse>, AppError> {
        let caller = self.request.and_then(|request| request.permit.as_ref()).map(|permit| permit.caller());
        let mut uses = Vec::new();
        for (name, rotates) in self.engines.secret_uses(account).await? {
            uses.push(AccountUse { item: self.engines.describe_secret(&name, caller)?, rotates });
        }
        let mut audit = self.audit.lock().await;
        for (mount, AccountUse { item, rotates }) in self.engines.account_uses(account, &mut audit).await? {
            let item = describe_item(&item, &mount, caller);
            uses.extend((mount.id != self.mount().id).then_some(AccountUse { item, rotates }));
        }
        Ok(uses)
    }
}

fn describe_item(item: &str, mount: &EngineMount, caller: Option<&Principal>) -> String {
    match caller.is_none_or(|caller| caller.can_see_mount(&mount.path)) {
        true => format!("{item} in mount {}", mount.path),
        false => "another mount".to_owned(),
    }
}
