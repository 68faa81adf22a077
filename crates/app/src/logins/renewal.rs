//! Checks at renewal that a login token's role, user, groups and certificate still justify it.

use hyperion_vault_core::auth::{AuthKind, AuthName, AuthSetting, Group, JwtRole, TokenSettings};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::{login_mount, login_role};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token_limits::MountLimits;

use super::{PresentedCertificates, certificate};
use crate::auth_settings::{AuthSettings, auth_name};
use crate::error::AppError;
use crate::service_tokens::renewal_refused;

/// Returns the current limits of the mount and of the role or user that issued a login token.
///
/// # Errors
/// [`AppError::Invalid`] if a new login would not grant all of the token's policies and roles.
pub(crate) fn current_login_source(
    settings: &AuthSettings,
    grant: &TokenGrant,
    certificates: &PresentedCertificates,
    now: Timestamp,
) -> Result<(MountLimits, TokenSettings), AppError> {
    let gone = || renewal_refused("its auth method, role or user no longer exists");
    let mount_name = login_mount(grant).ok_or_else(gone)?;
    let mount = settings.mount(&mount_name)?.ok_or_else(gone)?;
    let (kind, name) = login_role(grant, mount.method).ok_or_else(gone)?;
    let source = settings.get(&mount_name, kind, &name)?.ok_or_else(gone)?;
    if let AuthSetting::CertificateRole(role) = &source {
        certificate::check_renewal(role, grant, certificates, now)?;
    }
    let groups = match &source {
        AuthSetting::JwtRole(JwtRole { groups_claim: Some(_), .. }) => {
            groups_of(settings, &mount_name, grant)?
        }
        _ => Vec::new(),
    };
    let token = source.token_settings().ok_or_else(gone)?;
    if !still_grants(token, &groups, grant) {
        return Err(renewal_refused("its policies or roles have been withdrawn; log in again"));
    }
    Ok(((&mount).into(), token.clone()))
}

/// A token issued before groups were recorded is checked against all group mappings of its mount.
fn groups_of(settings: &AuthSettings, mount: &AuthName, grant: &TokenGrant) -> Result<Vec<Group>, AppError> {
    let names = match &grant.groups {
        Some(names) => names.clone(),
        None => settings
            .names(mount, AuthKind::Group)?
            .iter()
            .map(|name| auth_name(name))
            .collect::<Result<_, _>>()?,
    };
    names.iter().filter_map(|name| settings.find(mount, name).transpose()).collect()
}

fn still_grants(source: &TokenSettings, groups: &[Group], grant: &TokenGrant) -> bool {
    let has_policy =
        |name| source.policies.contains(name) || groups.iter().any(|group| group.policies.contains(name));
    let has_role =
        |name| source.roles.contains(name) || groups.iter().any(|group| group.roles.contains(name));
    grant.policies.iter().filter(|name| !name.is_default()).all(has_policy)
        && grant.roles.iter().all(has_role)
}
