//! Compares a token's rights with those that a login would give now.
//!
//! Further grants are harmless, because a renewed token does not get them. A missing grant or a new restriction is not.

use hyperion_vault_core::auth::{ClusterSetting, TokenSettings};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::service_token::TokenGrant;

use crate::access::held_rights::HeldRights;
use crate::access::identity::{IdentityReader, Moment, ResolveError, with_temporary_roles};
use crate::access::logins::current::possible_rights;
use crate::access::logins::{Logins, MountedAuthMethod};
use crate::access::previews::PreviewRules;
use crate::error::AppError;

/// Why a token cannot be renewed. Each variant names the roles and policies.
#[derive(Debug, thiserror::Error)]
pub(super) enum RightsChange {
    #[error("a login no longer gives {0}")]
    Lost(String),
    #[error("what a login has gained ({0}) restricts what the token may do")]
    Restricted(String),
}

impl Logins {
    /// `current` comes from [`login_rights`](crate::access::logins::login_rights). As in OpenBao, the comparison ignores the `default` policy.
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
            let held = HeldRights { policies: policies.clone(), roles, ..HeldRights::default() };
            self.acls.of_held(&held, &previews, &[], entity.as_ref(), reader.view, &self.grants)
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
        for current in possible_rights(reader, (mounted.name(), mounted.mount()), role, grant)? {
            if let Some(change) = self.compare(reader, grant, &current)? {
                return Ok(Some(change));
            }
        }
        Ok(None)
    }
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
