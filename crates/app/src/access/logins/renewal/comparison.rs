//! Compares a token's rights with those that a login would give now.
//!
//! Further grants are harmless, because a renewed token does not get them. A missing grant or a new restriction is not.

use hyperion_vault_core::auth::{AuthName, ClusterSetting, SettingKind, TokenSettings};
use hyperion_vault_core::identity::IdentityKind;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::table::identities::UniqueKey;

use crate::access::identity::{IdentityReader, Moment, ResolveError, with_temporary_roles};
use crate::access::logins::{Logins, MountedAuthMethod, login_rights, user_mapping};
use crate::access::previews::PreviewRules;
use crate::error::AppError;
use crate::state::scan::scan_settings;

/// Why a token cannot be renewed. Each variant names the roles and policies.
#[derive(Debug, thiserror::Error)]
pub(super) enum RightsChange {
    #[error("a login no longer gives {0}")]
    Lost(String),
    #[error("what a login has gained ({0}) restricts what the token may do")]
    Restricted(String),
}

impl Logins {
    /// `current` comes from [`login_rights`]. As in OpenBao, the comparison ignores the `default` policy.
    pub(super) fn compare(
        &self,
        reader: IdentityReader<'_>,
        grant: &TokenGrant,
        current: &TokenSettings,
    ) -> Result<Option<RightsChange>, AppError> {
        if let Some(lost) = lost_rights(grant, current) {
            return Ok(Some(RightsChange::Lost(lost)));
        }
        let Some(added) = difference((&current.policies, &current.roles), (&grant.policies, &grant.roles))
        else {
            return Ok(None);
        };
        Ok(self.restricts(reader, grant, current)?.then_some(RightsChange::Restricted(added)))
    }

    /// Whether the token may do something that it could not do with the further roles and policies of `current`. Also true
    /// if that cannot be determined.
    fn restricts(
        &self,
        reader: IdentityReader<'_>,
        grant: &TokenGrant,
        current: &TokenSettings,
    ) -> Result<bool, AppError> {
        let entity = match grant.entity.map(|id| reader.resolve(id)).transpose() {
            Ok(entity) => entity.map(|entity| reader.for_token(entity, grant)).transpose()?,
            Err(ResolveError::Failed(error)) => return Err(error),
            Err(ResolveError::Missing | ResolveError::Unusable(_)) => return Ok(true),
        };
        let moment = Moment::of(&self.replica, reader.view)?;
        let temporary = entity.as_ref().map(|entity| reader.temporary_grants(entity, moment)).transpose()?;
        let previews = PreviewRules::of_token(reader.view, &self.grants, grant)?;
        let acl = |policies: &PolicyNames, roles: &[RoleName]| {
            let roles = with_temporary_roles(roles, temporary.as_deref().unwrap_or_default());
            self.acls.with_temporary(
                (policies, &roles, &previews),
                &[],
                entity.as_ref(),
                reader.view,
                &self.grants,
            )
        };
        let added = current.policies.iter().filter(|name| !name.is_default());
        let Ok(all) = PolicyNames::new(grant.policies.iter().chain(added).cloned()) else { return Ok(true) };
        let own = acl(&grant.policies, &grant.roles)?;
        Ok(own.zip(acl(&all, &current.roles)?).is_none_or(|(own, with_added)| own.exceeds(&with_added)))
    }

    /// Like [`Logins::compare`], for a login with `role` and the groups that are known without asking the provider.
    pub(super) fn compare_with_state(
        &self,
        reader: IdentityReader<'_>,
        (mounted, role): (&MountedAuthMethod, &ClusterSetting),
        grant: &TokenGrant,
    ) -> Result<Option<RightsChange>, AppError> {
        for current in self.possible_rights(reader, (mounted, role), grant)? {
            if let Some(change) = self.compare(reader, grant, &current)? {
                return Ok(Some(change));
            }
        }
        Ok(None)
    }

    /// Returns what a login with `role` would give the token's holder. If the token did not record all of its groups, a
    /// further result assumes every group that could have gained a policy since the login.
    pub(super) fn possible_rights(
        &self,
        reader: IdentityReader<'_>,
        (mounted, role): (&MountedAuthMethod, &ClusterSetting),
        grant: &TokenGrant,
    ) -> Result<Vec<TokenSettings>, AppError> {
        let token = role.token_settings().cloned().unwrap_or_default();
        if !role.has_groups() {
            return Ok(vec![token]);
        }
        let method = (mounted.name(), mounted.method());
        if let Some(id) = grant.entity.filter(|_| self.is_directory(mounted))
            && let Some(stored) = reader.find(IdentityKind::Entity, UniqueKey::Id(id))?
            && let Some(alias) = stored.identity.alias_at(&mounted.mount().api_accessor())
        {
            let user = user_mapping(&reader, mounted.name(), alias)?.map(|(_, user)| user);
            return Ok(vec![
                login_rights(&reader, method, token, &alias.last_groups(), user.as_ref())?.token,
            ]);
        }
        let mut candidates = Vec::new();
        if let Some(mapped) = &grant.groups {
            candidates
                .push(Vec::from_iter(mapped.iter().chain(grant.unmapped_groups.iter().flatten()).cloned()));
        }
        if grant.groups.is_none() || grant.unmapped_groups.is_none() {
            candidates.push(possible_groups(reader, mounted.name(), grant)?);
        }
        let rights = |groups: &Vec<AuthName>| {
            let names = Vec::from_iter(groups.iter().map(AuthName::as_str));
            login_rights(&reader, method, token.clone(), &names, None).map(|rights| rights.token)
        };
        candidates.iter().map(rights).collect()
    }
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
                    || difference((&group.policies, &group.roles), (&grant.policies, &grant.roles)).is_none()
            }
        };
        names.extend(may_apply.then_some(row.name));
    }
    Ok(names)
}

/// Names the token's roles and policies that `current` lacks.
pub(super) fn lost_rights(grant: &TokenGrant, current: &TokenSettings) -> Option<String> {
    difference((&grant.policies, &grant.roles), (&current.policies, &current.roles))
}

type Rights<'a> = (&'a PolicyNames, &'a Vec<RoleName>);

/// Names what only the first has, if there is anything.
fn difference((policies, roles): Rights<'_>, (other_policies, other_roles): Rights<'_>) -> Option<String> {
    let policies = policies.iter().filter(|name| !name.is_default() && !other_policies.contains(name));
    let roles = roles.iter().filter(|name| !other_roles.contains(name));
    let names = Vec::from_iter(
        policies.map(|name| format!("the policy {name}")).chain(roles.map(|name| format!("the role {name}"))),
    );
    (!names.is_empty()).then(|| names.join(", "))
}
