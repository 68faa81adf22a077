//! What a login would give a token's holder, as far as the replicated state tells without asking their provider.

use std::collections::BTreeSet;

use hyperion_vault_core::auth::{AuthMount, AuthName, ClusterSetting, JwtRole, SettingKind, TokenSettings};
use hyperion_vault_core::identity::{Alias, IdentityKind};
use hyperion_vault_core::service_token::{TokenGrant, TokenMetadata};
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::groups::setting;
use super::{login_rights, user_mapping};
use crate::access::identity::IdentityReader;
use crate::error::AppError;
use crate::state::scan::scan_settings;

/// The path and record of an auth method.
type Mount<'a> = (&'a AuthName, &'a AuthMount);

/// Returns [`possible_rights`], and what the groups of the holder's latest sign-on give if they are others.
pub(crate) fn known_rights(
    reader: IdentityReader<'_>,
    (path, mount): Mount<'_>,
    role: &ClusterSetting,
    grant: &TokenGrant,
) -> Result<Vec<TokenSettings>, AppError> {
    let mut all = possible_rights(reader, (path, mount), role, grant)?;
    if let ClusterSetting::JwtRole(own) = role
        && role.has_groups()
        && let Some(latest) = LatestSignOn::find(reader, (path, mount), own, grant)?
        && let Some(groups) = latest.other_groups(own, grant)
    {
        // A full list replaces the guess at the groups that the token did not record.
        if grant.groups.is_some() && latest.alias.reported_groups.is_some() {
            all.truncate(1);
        }
        all.push(login_rights(&reader, (path, mount.method), own.token.clone(), &groups, None)?.token);
    }
    Ok(all)
}

/// Returns what a login with `role` would give the token's holder. If the token did not record all of its groups, a
/// further result assumes every group that could have gained a policy since the login.
pub(super) fn possible_rights(
    reader: IdentityReader<'_>,
    (path, mount): Mount<'_>,
    role: &ClusterSetting,
    grant: &TokenGrant,
) -> Result<Vec<TokenSettings>, AppError> {
    let token = role.token_settings().cloned().unwrap_or_default();
    if !role.has_groups() {
        return Ok(vec![token]);
    }
    let method = (path, mount.method);
    let declaration = reader.grants.methods.iter().find(|declared| declared.method == mount.method);
    if declaration.is_some_and(|declared| declared.route_for(SettingKind::UserMapping).is_some())
        && let Some(alias) = alias_of(reader, mount, grant)?
    {
        let user = user_mapping(&reader, path, &alias)?.map(|(_, user)| user);
        return Ok(vec![login_rights(&reader, method, token, &alias.last_groups(), user.as_ref())?.token]);
    }
    let mut candidates = Vec::new();
    if let Some(mapped) = &grant.groups {
        candidates.push(Vec::from_iter(mapped.iter().chain(grant.unmapped_groups.iter().flatten()).cloned()));
    }
    if grant.groups.is_none() || grant.unmapped_groups.is_none() {
        candidates.push(possible_groups(reader, path, grant)?);
    }
    let rights = |groups: &Vec<AuthName>| {
        let names = Vec::from_iter(groups.iter().map(AuthName::as_str));
        login_rights(&reader, method, token.clone(), &names, None).map(|rights| rights.token)
    };
    candidates.iter().map(rights).collect()
}

fn possible_groups(
    reader: IdentityReader<'_>,
    mount: &AuthName,
    grant: &TokenGrant,
) -> Result<Vec<AuthName>, AppError> {
    let mut names = Vec::new();
    for row in scan_settings(reader.rows, mount, SettingKind::Group) {
        let Some(row) = reader.grants.verified(Some(row?))? else { continue };
        let ClusterSetting::Group(group) = &row.setting else { continue };
        let may_apply = match &grant.groups {
            Some(mapped) => mapped.contains(&row.name) || row.created_at >= grant.created_at,
            None => {
                row.updated_at >= grant.created_at
                    || (group.policies.iter().all(|name| name.is_default() || grant.policies.contains(name))
                        && group.roles.iter().all(|name| grant.roles.contains(name)))
            }
        };
        names.extend(may_apply.then_some(row.name));
    }
    Ok(names)
}

fn alias_of(
    reader: IdentityReader<'_>,
    mount: &AuthMount,
    grant: &TokenGrant,
) -> Result<Option<Alias>, AppError> {
    let Some(id) = grant.entity else { return Ok(None) };
    let stored = reader.find(IdentityKind::Entity, UniqueKey::Id(id))?;
    Ok(stored.and_then(|stored| stored.identity.alias_at(&mount.api_accessor()).cloned()))
}

/// The latest sign-on of a token's holder, which has reported their groups.
pub(super) struct LatestSignOn {
    pub alias: Alias,
    pub role: JwtRole,
}

impl LatestSignOn {
    /// `own` is the token's login role.
    pub(super) fn find(
        reader: IdentityReader<'_>,
        (path, mount): Mount<'_>,
        own: &JwtRole,
        grant: &TokenGrant,
    ) -> Result<Option<LatestSignOn>, AppError> {
        // Jobs that share an alias can each have groups of their own.
        let alias =
            alias_of(reader, mount, grant)?.filter(|alias| own.is_interactive || alias.account.is_some());
        let Some(alias) = alias else { return Ok(None) };
        let role = jwt_role_in(reader, (path, mount), &alias.metadata)?;
        Ok(role.filter(|role| role.groups_claim.is_some()).map(|role| LatestSignOn { alias, role }))
    }

    /// Returns its groups, if they come from the same claim as the token's and differ from them.
    pub(super) fn other_groups(&self, own: &JwtRole, grant: &TokenGrant) -> Option<Vec<&str>> {
        let groups = self.alias.last_groups();
        let at_login = grant.groups.iter().chain(&grant.unmapped_groups).flatten().map(AuthName::as_str);
        let are_same =
            grant.groups.is_some() && BTreeSet::from_iter(at_login) == BTreeSet::from_iter(groups.clone());
        (self.role.groups_claim == own.groups_claim && !are_same).then_some(groups)
    }
}

/// Returns the role that the metadata of a token or alias names, if this is a JWT or OIDC method.
pub(super) fn jwt_role_in(
    reader: IdentityReader<'_>,
    (path, mount): Mount<'_>,
    metadata: &TokenMetadata,
) -> Result<Option<JwtRole>, AppError> {
    let Some((SettingKind::JwtRole, key)) = mount.method.role_kind() else { return Ok(None) };
    let name = metadata.get(key).and_then(|name| AuthName::parse(name).ok());
    name.map_or(Ok(None), |name| setting(&reader, path, &name))
}
