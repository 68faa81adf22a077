//! Works out which of its roles and policies a token still holds.
//!
//! A token's row lists what it was issued with. A login holds those that a new login would get too, and its descendants
//! hold those that their parent could still give them. Neither gains any. Nothing is stored, so no change can be missed,
//! and undoing a change gives the rights back.

use hyperion_vault_auth::token_input::is_within;
use hyperion_vault_core::auth::{AuthMount, AuthName, ClusterSetting, SettingKind, TokenRole, TokenSettings};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Capability, canonical};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::{ServiceToken, TokenGrant};
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::restore;
use hyperion_vault_core::state::{Bearer, ancestors, login_mount, login_role, requested_recent_restore};
use hyperion_vault_core::time::Timestamp;

use crate::access::auth_mounts::TOKEN_MOUNT;
use crate::access::authentication::ServiceAcls;
use crate::access::identity::{IdentityReader, ResolveError, SsoUser};
use crate::access::logins::{known_rights, login_rights, user_mappings_named_like};
use crate::access::previews::PreviewRules;
use crate::access::roles::assignment::RoleReader;
use crate::access::service_tokens::{SESSION_PATH, role_offers};
use crate::cluster_settings::auth_name;
use crate::error::AppError;
use crate::state::scan::scan_settings;

/// A token's own rights, without those of its entity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeldRights {
    pub policies: PolicyNames,
    pub roles: Vec<RoleName>,
    /// Policies of which only the restrictions apply, such as those that the user got after the login.
    pub restricting: Vec<PolicyName>,
    /// The networks to which the user or login role has been limited since the login. The token's own apply too.
    pub allowed_ips: Option<Vec<String>>,
    /// Whether they are held only for a while, because the token has just restored a backup.
    pub is_provisional: bool,
}

impl HeldRights {
    fn as_issued(grant: &TokenGrant) -> HeldRights {
        HeldRights { policies: grant.policies.clone(), roles: grant.roles.clone(), ..HeldRights::default() }
    }

    /// Whether the token is unaffected by any change since it was issued.
    #[must_use]
    pub fn are_as_issued(&self, grant: &TokenGrant) -> bool {
        self.restricting.is_empty()
            && self.allowed_ips.is_none()
            && self.policies == grant.policies
            && self.roles == grant.roles
    }

    /// Returns a copy of the token that lists only these rights. Its MAC does not match, so it must not be stored.
    #[must_use]
    pub fn shown_in(&self, token: &ServiceToken) -> ServiceToken {
        let mut token = token.clone();
        token.grant.policies.clone_from(&self.policies);
        token.grant.roles.clone_from(&self.roles);
        token
    }

    /// Returns the policies that it has removed. A token always keeps `default`.
    fn retain_policies(
        &mut self,
        is_kept: impl Fn(&PolicyName) -> bool,
    ) -> Result<Vec<PolicyName>, AppError> {
        let (kept, lost): (Vec<_>, Vec<_>) =
            self.policies.iter().cloned().partition(|name| name.is_default() || is_kept(name));
        self.policies = PolicyNames::new(kept).map_err(AppError::internal)?;
        Ok(lost)
    }

    fn restrict_by(&mut self, names: impl IntoIterator<Item = PolicyName>) {
        let further = names.into_iter().filter(|name| !name.is_default() && !self.policies.contains(name));
        self.restricting.extend(further);
        self.restricting.sort_unstable();
        self.restricting.dedup();
    }
}

impl ServiceAcls {
    /// Returns what a valid token holds, or `None` if that cannot be determined and the token must be refused.
    pub fn held_by(
        &self,
        token: &ServiceToken,
        now: Timestamp,
        reader: IdentityReader<'_>,
    ) -> Result<Option<HeldRights>, AppError> {
        let parents = ancestors(reader.rows, token.grant.parent)?.unwrap_or_default();
        let mut lineage = parents.iter().rev().map(service_grant).chain([Some(&token.grant)]);
        let Some(login) = lineage.next().flatten().filter(|oldest| oldest.is_login) else {
            return Ok(Some(HeldRights::as_issued(&token.grant)));
        };
        let Some(mut held) = held_by_login(login, reader)? else { return Ok(None) };
        let mut parent = login;
        for child in lineage.flatten() {
            let Some(passed_on) = self.held_by_child(child, parent, &held, reader)? else { return Ok(None) };
            held = passed_on;
            parent = child;
        }
        if !held.are_as_issued(&token.grant) {
            let own = Bearer::Service(Box::new(token.clone()));
            if requested_recent_restore(reader.rows, [&own].into_iter().chain(&parents), now)?
                && !has_changed_since_restore(login, reader)?
            {
                held = HeldRights { is_provisional: true, ..HeldRights::as_issued(&token.grant) };
            }
        }
        Ok(Some(held))
    }

    fn held_by_child(
        &self,
        child: &TokenGrant,
        parent: &TokenGrant,
        of_parent: &HeldRights,
        reader: IdentityReader<'_>,
    ) -> Result<Option<HeldRights>, AppError> {
        let is_session = child.path.as_str() == SESSION_PATH;
        let is_subset = child.roles.iter().all(|name| of_parent.roles.contains(name))
            && child.policies.iter().all(|name| name.is_default() || of_parent.policies.contains(name));
        let mut authority = Authority::default();
        if !is_subset && !is_session {
            let Some(found) = self.authority(child, parent, of_parent, reader)? else { return Ok(None) };
            authority = found;
        }
        let mut held = HeldRights { roles: Vec::new(), ..HeldRights::as_issued(child) };
        for name in &child.roles {
            if of_parent.roles.contains(name) || authority.gives_role(name, reader)? {
                held.roles.push(name.clone());
            }
        }
        let lost =
            held.retain_policies(|name| of_parent.policies.contains(name) || authority.gives_policy(name))?;
        // The creator may have chosen a policy for its restrictions.
        if !is_session {
            held.restrict_by(lost);
        }
        held.restrict_by(of_parent.restricting.iter().cloned());
        held.allowed_ips.clone_from(&of_parent.allowed_ips);
        Ok(Some(held))
    }

    /// Returns what the parent could give beyond its own rights, if it created `child` again.
    fn authority(
        &self,
        child: &TokenGrant,
        parent: &TokenGrant,
        of_parent: &HeldRights,
        reader: IdentityReader<'_>,
    ) -> Result<Option<Authority>, AppError> {
        let entity = match parent.entity.map(|id| reader.resolve(id)).transpose() {
            Ok(entity) => entity.map(|entity| reader.for_token(entity, parent)).transpose()?,
            Err(ResolveError::Missing) => None,
            Err(ResolveError::Unusable(_)) => return Ok(None),
            Err(ResolveError::Failed(error)) => return Err(error),
        };
        let previews = PreviewRules::default();
        let acl = self.of_held(of_parent, &previews, &[], entity.as_ref(), reader.view, reader.grants)?;
        let Some(acl) = acl else { return Ok(None) };
        let path = match &child.token_role {
            Some(name) => format!("auth/{TOKEN_MOUNT}/create/{name}"),
            None => child.path.to_string(),
        };
        let may = |capability| acl.may_permit(&canonical(&path), capability);
        if !may(Capability::Update) {
            return Ok(Some(Authority::default()));
        }
        let mut token_role = None;
        if let Some(name) = &child.token_role {
            let row =
                cluster_settings::get(reader.rows, &auth_name(TOKEN_MOUNT)?, SettingKind::TokenRole, name)?;
            if let Some(ClusterSetting::TokenRole(role)) = reader.grants.verified(row)?.map(|row| row.setting)
            {
                token_role = Some(role);
            }
        }
        Ok(Some(Authority { has_sudo: may(Capability::Sudo), is_admin: acl.is_admin(), token_role }))
    }
}

/// What lets a token create one with roles or policies that it does not hold itself.
#[derive(Default)]
struct Authority {
    has_sudo: bool,
    is_admin: bool,
    token_role: Option<TokenRole>,
}

impl Authority {
    fn gives_policy(&self, name: &PolicyName) -> bool {
        self.has_sudo || self.token_role.as_ref().is_some_and(|role| role_offers(role, name))
    }

    fn gives_role(&self, name: &RoleName, reader: IdentityReader<'_>) -> Result<bool, AppError> {
        let is_offered = self.token_role.as_ref().is_some_and(|role| role.token.roles.contains(name));
        let roles = RoleReader { rows: reader.rows, grants: reader.grants };
        Ok((self.has_sudo || is_offered)
            && (self.is_admin || !roles.any_admin(std::slice::from_ref(name))?))
    }
}

fn service_grant(bearer: &Bearer) -> Option<&TokenGrant> {
    match bearer {
        Bearer::Service(token) => Some(&token.grant),
        Bearer::Named(_) => None,
    }
}

/// The unverified rows of a login's auth method, and of its user or login role.
struct Source {
    mount: AuthMount,
    mount_row: StoredSetting,
    role_row: StoredSetting,
}

/// A valid token lacks them only just after it has restored a backup.
fn source_of(login: &TokenGrant, reader: IdentityReader<'_>) -> Result<Option<Source>, AppError> {
    let Some(path) = login_mount(login) else { return Ok(None) };
    let found = cluster_settings::get(reader.rows, &path, SettingKind::Mount, &AuthName::default())?;
    let Some(mount_row) = found else { return Ok(None) };
    let ClusterSetting::Mount(mount) = mount_row.setting.clone() else { return Ok(None) };
    let Some((kind, name)) = login_role(login, mount.method) else { return Ok(None) };
    let role_row = cluster_settings::get(reader.rows, &path, kind, &name)?;
    Ok(role_row.map(|role_row| Source { mount, mount_row, role_row }))
}

/// Whether a password, a directory or single sign-on issued this token. In doubt, it is a machine's.
pub(super) fn is_login_of_person(grant: &TokenGrant, reader: IdentityReader<'_>) -> Result<bool, AppError> {
    if !grant.is_login {
        return Ok(false);
    }
    let mut methods = reader.grants.methods.iter();
    Ok(methods.any(|method| SsoUser::of_login(method, grant.identity.as_str()).is_some())
        || source_of(grant, reader)?.is_some_and(|source| source.role_row.setting.is_for_people()))
}

fn held_by_login(login: &TokenGrant, reader: IdentityReader<'_>) -> Result<Option<HeldRights>, AppError> {
    let mut held = HeldRights::as_issued(login);
    let Some(Source { mount, mount_row, role_row }) = source_of(login, reader)? else {
        return Ok(Some(held));
    };
    if !reader.grants.is_authentic(&mount_row)? || !reader.grants.is_authentic(&role_row)? {
        return Ok(None);
    }
    let path = &role_row.mount;
    let role = &role_row.setting;
    let networks = role.token_settings().and_then(|token| token.allowed_ips.as_deref());
    if login.allowed_ips.is_none() || !is_within(login.allowed_ips.as_deref(), networks) {
        held.allowed_ips = networks.map(<[String]>::to_vec);
    }
    let current = match known_rights(reader, (path, &mount), role, login) {
        // A login would exceed the limits on roles or policies.
        Err(AppError::Invalid(_)) => return Ok(None),
        current => current?,
    };
    held.roles.retain(|name| current.iter().all(|each| each.roles.contains(name)));
    let mut lost = held.retain_policies(|name| current.iter().all(|each| each.policies.contains(name)))?;
    held.restrict_by(current.iter().flat_map(|each| each.policies.iter().cloned()));
    // Leaving a group at the provider, being disabled there or losing an alias must not lift a mapping's restrictions.
    if !lost.is_empty() && role.has_groups() {
        let groups = Vec::from_iter(login.groups.iter().flatten().map(AuthName::as_str));
        match login_rights(&reader, (path, mount.method), TokenSettings::default(), &groups, None) {
            Err(AppError::Invalid(_)) => {}
            mapped => {
                let mapped = mapped?.token.policies;
                let own = user_mappings_named_like(&reader, path, login)?;
                lost.retain(|name| {
                    mapped.contains(name) || own.iter().any(|user| user.rights.policies.contains(name))
                });
            }
        }
        held.restrict_by(lost);
    }
    Ok(Some(held))
}

/// A backup must not lock out the admin who restores it, but a later change applies to them as to anyone.
fn has_changed_since_restore(login: &TokenGrant, reader: IdentityReader<'_>) -> Result<bool, AppError> {
    let restored_at = restore::get(reader.rows)?.last.map(|last| last.at);
    let Some((Source { role_row, .. }, restored_at)) = source_of(login, reader)?.zip(restored_at) else {
        return Ok(false);
    };
    for kind in [SettingKind::Group, SettingKind::UserMapping] {
        for row in scan_settings(reader.rows, &role_row.mount, kind) {
            if row?.updated_at > restored_at {
                return Ok(true);
            }
        }
    }
    Ok(role_row.updated_at > restored_at)
}
