//! The KV version as which the built-in mount is served. See ADR 0059.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, SecretsMount};
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, KvVersion, Mount};
use hyperion_vault_core::policy::{Acl, Attempt, Capability, CapabilitySet, Policy, Principal, Requirement};
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::PutClusterSetting;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::table::{histories, kv_mounts, roles, secrets};

use super::{SecretMounts, built_in_settings};
use crate::error::AppError;
use crate::ports::View;
use crate::state::replica::request;
use crate::state::revision;
use crate::state::scan::{scan_secrets, scan_table};

/// The number of policies or secrets that a refusal names.
const NAMES_MAX: usize = 50;

/// A change of the built-in mount's version.
#[derive(Clone, Copy)]
pub(super) struct Switch {
    pub version: KvVersion,
    /// Whoever enables a mount expects a new one, and must not change the paths of secrets that are in use.
    pub requires_empty: bool,
}

/// Returns the version in the built-in mount's record, which the caller has verified.
pub fn served_version(row: Option<&StoredSetting>) -> KvVersion {
    match row.map(|row| &row.setting) {
        Some(ClusterSetting::SecretsMount(settings)) => settings.served_version.unwrap_or_default(),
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

    /// Applies `change` together with the switch. The command fails if a policy or role is written after the check.
    pub(super) async fn switch_version(
        &self,
        caller: &Principal,
        switch: Switch,
        change: impl Fn(&mut SecretsMount) -> Result<(), AppError> + Sync,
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
        let setting = ClusterSetting::SecretsMount(settings);
        let mac = self.grants.mac(&cluster_settings::mac_input(&mount, &name, &setting)?)?;
        let command = Command::PutClusterSetting(PutClusterSetting { mount, name, setting, mac, replaces });
        let check = |view: &View| self.check_switch(switch, view);
        self.replica.change_if(command, check, audit).await?;
        Ok(())
    }

    fn check_switch(&self, switch: Switch, view: &View) -> Result<(), AppError> {
        let number = if switch.version == KvVersion::V1 { 1 } else { 2 };
        let scope = secrets::Scope { mount: None, prefix: "" };
        if switch.requires_empty && !secrets::page(&**view, scope, None, 1)?.is_empty() {
            let command = ShellCommand::program("vault secrets tune")
                .arg(format_args!("-version={number}"))
                .arg("secret");
            return Err(AppError::Invalid(format!(
                "path is already in use at secret/ by the built-in mount, which has secrets; to serve them as KV \
                 version {number}, run `{command}`"
            )));
        }
        if switch.version == KvVersion::V1 {
            check_secrets(view)?;
        }
        let has_roles = has_role_rules(view)?;
        // Set-up scripts often write their version 1 policies before they enable the mount.
        let is_unused = switch.requires_empty && switch.version == KvVersion::V1 && !has_roles;
        let names = self.dependent_policies(view, &|policy| {
            if is_unused {
                return policy.names_versioned_routes(BUILT_IN_MOUNT);
            }
            policy.depends_on_built_in_version() || (has_roles && yields_to_roles(policy))
        })?;
        if names.is_empty() {
            return Ok(());
        }
        let condition = if has_roles { ", alone or combined with a role," } else { "" };
        Err(AppError::Invalid(format!(
            "cannot serve secret/ as KV version {number}, because these policies{condition} would change their \
             meaning: {}; removing a rule can expose secrets, so follow the steps under \"Switch a vault that has \
             policies\" in docs/reference/mounts.md",
            abbreviated(names)
        )))
    }

    /// Includes the policies that were altered or can't be parsed.
    fn dependent_policies(
        &self,
        view: &View,
        depends: &dyn Fn(&Policy) -> bool,
    ) -> Result<Vec<String>, AppError> {
        let mut names = Vec::new();
        for stored in scan_table::<StoredPolicy>(&**view).small_pages() {
            let stored = stored?;
            let name = stored.name.to_string();
            let policy = self.grants.authentic(stored)?.and_then(|stored| Policy::parse(&stored.text).ok());
            if policy.as_ref().is_none_or(depends) {
                names.push(name);
            }
        }
        Ok(names)
    }
}

/// Whether any role has a rule in the built-in mount. A login or a group can combine that role with any policy.
fn has_role_rules(view: &View) -> Result<bool, AppError> {
    let all = roles::all(&**view)?;
    let mut rules = all.iter().filter(|role| !role.is_admin).flat_map(|role| &role.rules);
    Ok(rules.any(|rule| rule.path.within(BUILT_IN_MOUNT).is_some()))
}

/// Whether the policy has a rule for the whole mount other than a `deny`. Roles override such a rule on different
/// paths in each version.
fn yields_to_roles(policy: &Policy) -> bool {
    let attempt = Attempt::Route {
        path: format!("{BUILT_IN_MOUNT}/any"),
        requirement: Requirement::Only(Capability::Read),
    };
    let rules = Acl::of_policy_alone(policy, KvVersion::V1).rules_for(&attempt);
    rules.iter().any(|rule| rule.capabilities != CapabilitySet::from(Capability::Deny))
}

/// Fails if a secret has a state that version 1 clients can neither see nor change.
fn check_secrets(view: &View) -> Result<(), AppError> {
    let mut names = Vec::new();
    let scope = secrets::Scope { mount: None, prefix: "" };
    for secret in scan_secrets(&**view, scope) {
        let secret = secret?;
        let settings = histories::settings(&**view, &secret.name)?;
        if settings.requires_check_and_set
            || settings.delete_after.is_some()
            || secret.unreadable_from.is_some()
        {
            names.push(secret.name.as_str().to_owned());
        }
    }
    if names.is_empty() {
        return Ok(());
    }
    Err(AppError::Invalid(format!(
        "cannot serve secret/ as KV version 1, because these secrets have cas_required, delete_version_after, or a \
         current version that is missing, deleted or expiring: {}; turn the settings off with `vault kv metadata \
         put`, and write or remove the secrets that have no lasting value",
        abbreviated(names)
    )))
}

pub(super) fn abbreviated(mut names: Vec<String>) -> String {
    let omitted = names.len().saturating_sub(NAMES_MAX);
    names.truncate(NAMES_MAX);
    names.extend((omitted > 0).then(|| format!("and {omitted} more")));
    names.join(", ")
}
