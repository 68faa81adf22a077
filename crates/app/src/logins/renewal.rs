//! Checks at renewal that a login token's role, user, groups and credential still justify it.

use hyperion_vault_core::auth::{AuthKind, AuthMount, AuthName, AuthSetting, Group, TokenSettings};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::{login_mount, login_role};
use hyperion_vault_core::token_limits::MountLimits;

use super::host::MountHost;
use super::{LoginError, Logins, PresentedCertificates};
use crate::auth_settings::AuthSettings;
use crate::error::AppError;
use crate::service_tokens::renewal_refused;

impl Logins {
    /// Returns the current limits of the mount and of the role or user that issued a login token.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if a new login would grant other policies or roles. An added policy counts too, because it
    /// may contain a `deny` rule.
    pub(crate) async fn current_login_source(
        &self,
        grant: &TokenGrant,
        certificates: &PresentedCertificates,
    ) -> Result<(MountLimits, TokenSettings), AppError> {
        let (mount_name, mount, source) = find_source(&self.settings, grant)?;
        let host = MountHost::new(self, &mount_name);
        let checked =
            self.implementation(mount.method)?.check_renewal(&host, &source, grant, certificates).await;
        checked.map_err(|error| match LoginError::from(error) {
            LoginError::App(error) => error,
            refusal => renewal_refused(refusal),
        })?;
        let groups = if source.has_groups() {
            current_groups(&self.settings, &mount_name, grant)?
        } else {
            Vec::new()
        };
        let token = source.token_settings().ok_or_else(gone)?;
        if !grants_same_rights(token, &groups, grant) {
            return Err(renewal_refused("its policies or roles have changed; log in again"));
        }
        Ok(((&mount).into(), token.clone()))
    }
}

/// Like [`Logins::current_login_source`], without checking that the source still justifies the token.
pub(crate) fn current_login_limits(
    settings: &AuthSettings,
    grant: &TokenGrant,
) -> Result<(MountLimits, TokenSettings), AppError> {
    let (_, mount, source) = find_source(settings, grant)?;
    Ok(((&mount).into(), source.token_settings().ok_or_else(gone)?.clone()))
}

/// Returns the name and record of the auth method, and the role or user.
fn find_source(
    settings: &AuthSettings,
    grant: &TokenGrant,
) -> Result<(AuthName, AuthMount, AuthSetting), AppError> {
    let mount_name = login_mount(grant).ok_or_else(gone)?;
    let mount = settings.mount(&mount_name)?.ok_or_else(gone)?;
    let (kind, name) = login_role(grant, mount.method).ok_or_else(gone)?;
    let source = settings.get(&mount_name, kind, &name)?.ok_or_else(gone)?;
    Ok((mount_name, mount, source))
}

fn gone() -> AppError {
    renewal_refused("its auth method, role or user no longer exists")
}

/// Returns the group mappings that a new login would apply.
///
/// If the token did not record all of its groups, this fails closed: the user is assumed to belong to every group that
/// could have gained a policy since the login.
fn current_groups(
    settings: &AuthSettings,
    mount: &AuthName,
    grant: &TokenGrant,
) -> Result<Vec<Group>, AppError> {
    if let (Some(mapped), Some(unmapped)) = (&grant.groups, &grant.unmapped_groups) {
        return mapped
            .iter()
            .chain(unmapped)
            .filter_map(|name| settings.find(mount, name).transpose())
            .collect();
    }
    settings.filter_map(mount, AuthKind::Group, |row| {
        let AuthSetting::Group(group) = row.setting else { return None };
        let may_apply = match &grant.groups {
            Some(mapped) => mapped.contains(&row.name) || row.created_at >= grant.created_at,
            None => holds_all(grant, &group.policies, &group.roles) || row.updated_at >= grant.created_at,
        };
        may_apply.then_some(group)
    })
}

/// As in OpenBao, the comparison ignores the `default` policy.
fn grants_same_rights(source: &TokenSettings, groups: &[Group], grant: &TokenGrant) -> bool {
    let has_policy =
        |name| source.policies.contains(name) || groups.iter().any(|group| group.policies.contains(name));
    let has_role =
        |name| source.roles.contains(name) || groups.iter().any(|group| group.roles.contains(name));
    grant.policies.iter().filter(|name| !name.is_default()).all(has_policy)
        && grant.roles.iter().all(has_role)
        && holds_all(grant, &source.policies, &source.roles)
        && groups.iter().all(|group| holds_all(grant, &group.policies, &group.roles))
}

fn holds_all(grant: &TokenGrant, policies: &PolicyNames, roles: &[RoleName]) -> bool {
    policies.iter().all(|name| name.is_default() || grant.policies.contains(name))
        && roles.iter().all(|name| grant.roles.contains(name))
}
