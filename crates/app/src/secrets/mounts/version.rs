//! The KV version as which the built-in mount is served. See ADR 0059.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, AuthSetting, SecretsMount};
use hyperion_vault_core::mount::{KvVersion, Mount};
use hyperion_vault_core::policy::{Policy, Principal};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::PutAuthSetting;
use hyperion_vault_core::state::table::auth_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::{kv_mounts, policies, secrets};

use super::{SecretMounts, built_in_settings};
use crate::error::AppError;
use crate::ports::View;
use crate::state::replica::request;
use crate::state::revision;

/// Page size for scanning policies.
const PAGE_POLICIES: usize = 100;
/// The number of policies that a refusal names.
const NAMED_POLICIES_MAX: usize = 50;

/// A change of the built-in mount's version.
#[derive(Clone, Copy)]
pub(super) struct Switch {
    pub version: KvVersion,
    /// Whoever enables a mount expects a new one, and must not change the paths of secrets that are in use.
    pub requires_empty: bool,
}

/// Returns the version in the built-in mount's record, which the caller has verified.
pub(crate) fn served_version(row: Option<&StoredSetting>) -> KvVersion {
    match row.map(|row| &row.setting) {
        Some(AuthSetting::SecretsMount(settings)) => settings.served_version.unwrap_or_default(),
        _ => KvVersion::V2,
    }
}

impl SecretMounts {
    /// Returns the version whose paths the built-in mount has in the Vault API and in policies.
    pub fn built_in_version(&self) -> Result<KvVersion, AppError> {
        let found: Result<_, AppError> = self.served.record((), &self.replica.view(), |rows| {
            Ok(Some(served_version(self.grants.verified(kv_mounts::built_in(rows)?)?.as_ref())))
        });
        Ok(found?.unwrap_or_default())
    }

    /// Returns `mount` with the version that its paths have in the Vault API.
    pub fn as_served(&self, mount: Mount) -> Result<Mount, AppError> {
        Ok(if mount.is_built_in() { Mount::built_in(self.built_in_version()?) } else { mount })
    }

    /// Applies `change` together with the switch. The command fails if a policy is written after the check.
    pub(super) async fn switch_version(
        &self,
        caller: &Principal,
        switch: Switch,
        change: impl Fn(&mut SecretsMount) -> Result<(), AppError>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        caller.authorize_admin()?;
        let expected = request::take_expected_revision();
        let _lock = self.replica.lock_grants().await;
        let found = self.grants.verified(kv_mounts::built_in(&*self.replica.view())?)?;
        let replaces = found.as_ref().map(|found| found.mac);
        revision::check_record(expected.as_deref(), replaces.as_ref())?;
        let mut settings = built_in_settings(found.map(|found| found.setting));
        change(&mut settings)?;
        let is_unversioned = switch.version == KvVersion::V1;
        if is_unversioned && (settings.requires_check_and_set || settings.delete_after.is_some()) {
            let message = "KV version 1 has no cas_required or delete_version_after; turn them off in secret/config first";
            return Err(AppError::Invalid(message.to_owned()));
        }
        settings.served_version = is_unversioned.then_some(KvVersion::V1);
        audit.detail(if is_unversioned { "switch to KV version 1" } else { "switch to KV version 2" });
        let mount = kv_mounts::built_in_name();
        let name = AuthName::default();
        let setting = AuthSetting::SecretsMount(settings);
        let mac = self.grants.mac(&auth_settings::mac_input(&mount, &name, &setting)?)?;
        let command = Command::PutAuthSetting(PutAuthSetting { mount, name, setting, mac, replaces });
        let check = |view: &View| self.check_switch(switch, view);
        self.replica.change_if(command, check, audit).await?;
        Ok(())
    }

    fn check_switch(&self, switch: Switch, view: &View) -> Result<(), AppError> {
        let number = if switch.version == KvVersion::V1 { 1 } else { 2 };
        let scope = secrets::Scope { mount: None, prefix: "" };
        if switch.requires_empty && !secrets::page(&**view, scope, None, 1)?.is_empty() {
            return Err(AppError::Invalid(format!(
                "path is already in use at secret/ by the built-in mount, which has secrets; to serve them as KV \
                 version {number}, run `vault secrets tune -version={number} secret`"
            )));
        }
        let mut names = self.dependent_policies(view)?;
        if names.is_empty() {
            return Ok(());
        }
        let omitted = names.len().saturating_sub(NAMED_POLICIES_MAX);
        names.truncate(NAMED_POLICIES_MAX);
        names.extend((omitted > 0).then(|| format!("and {omitted} more")));
        Err(AppError::Invalid(format!(
            "cannot serve secret/ as KV version {number}, because these policies would change their meaning: {}; \
             replace their rules for this mount with a deny on secret/*, switch, and then write the new paths",
            names.join(", ")
        )))
    }

    /// Includes the policies that were altered or can't be parsed.
    fn dependent_policies(&self, view: &View) -> Result<Vec<String>, AppError> {
        let mut names = Vec::new();
        let mut last = None;
        loop {
            let page = policies::page(&**view, last.as_ref(), PAGE_POLICIES)?;
            let Some(end) = page.last() else { return Ok(names) };
            last = Some(end.name.clone());
            for stored in page {
                let name = stored.name.to_string();
                let policy =
                    self.grants.authentic(stored)?.and_then(|stored| Policy::parse(&stored.text).ok());
                if policy.as_ref().is_none_or(Policy::depends_on_built_in_version) {
                    names.push(name);
                }
            }
        }
    }
}
