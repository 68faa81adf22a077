//! Turns `role/NAME` in a list of policies into the role that it names, before the rules for assigning roles are checked.

use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::permissions::{Assignee, Assignment, ROLE_PREFIX, as_policy};
use hyperion_vault_core::policy::{ParameterRules, Principal};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::state::table::{policies, roles};

use super::assignment::RoleReader;
use crate::error::AppError;
use crate::state::replica::request;

const NEEDS_ROLES_FIELD: AppError = AppError::denied(
    "permission denied: this token may assign only some policies or roles here, so it cannot name a role as role/NAME; \
     use token_roles, or roles or allowed_roles where the field has that name",
);

/// Whether the caller may add a role through a list of policies at `path`. Otherwise that would get around a constraint
/// on the roles, or turn the right to a route that sets only policies into a right to assign roles.
pub(crate) fn may_name_roles(caller: &Principal, path: &str) -> bool {
    (caller.acl.is_admin() || !path.ends_with("/policies"))
        && !caller.acl.constraints(path).is_some_and(ParameterRules::restricts_assignments)
}

impl RoleReader<'_> {
    /// Returns the stored form of a record that a client has `written` in place of `old`. `may_name` is asked
    /// about each role that `old` does not have in its list of policies. See [`may_name_roles`].
    ///
    /// # Errors
    /// [`AppError::Invalid`] if a new `role/NAME` is neither a policy nor exactly one role.
    pub(crate) fn with_policy_roles<T: Assignee>(
        self,
        old: Option<&T>,
        mut written: T,
        may_name: impl Fn(&RoleName) -> bool,
    ) -> Result<T, AppError> {
        let Assignment { policies: names, mut roles, .. } = written.assignment();
        if !names.iter().any(|name| name.as_str().starts_with(ROLE_PREFIX)) {
            return Ok(written);
        }
        let old = old.map(T::assignment).unwrap_or_default();
        let mut policies = Vec::new();
        let mut named = Vec::new();
        for name in names.iter() {
            match self.named_role(name, &old)? {
                Some(role) if may_name(&role) || old.roles_in_policies().any(|listed| *listed == role) => {
                    named.push(role)
                }
                Some(_) => return Err(NEEDS_ROLES_FIELD),
                None => policies.push(name.clone()),
            }
        }
        roles.extend_from_slice(&named);
        roles.sort_unstable();
        roles.dedup();
        if roles.len() > T::ROLES_MAX {
            return Err(AppError::Invalid(format!("at most {} roles can be assigned", T::ROLES_MAX)));
        }
        let policies = PolicyNames::new(policies).map_err(AppError::internal)?;
        written.assign(Assignment {
            policies,
            roles,
            policy_roles: Some(named).filter(|named| !named.is_empty()),
        });
        Ok(written)
    }

    /// A name keeps the meaning that it has in `old`, so that an unrelated edit grants nothing.
    fn named_role(self, name: &PolicyName, old: &Assignment) -> Result<Option<RoleName>, AppError> {
        let is_named = |role: &RoleName| as_policy(role).as_ref() == Some(name);
        if let Some(role) = old.roles_in_policies().find(|role| is_named(role)) {
            return Ok(Some(role.clone()));
        }
        if !name.as_str().starts_with(ROLE_PREFIX) || policies::get(self.rows, name)?.is_some() {
            return Ok(None);
        }
        if old.policies.contains(name) {
            request::notify(format!(
                "{name} is stored as the name of a policy that does not exist, and grants nothing; to assign the role, \
                 remove the name and then add it again"
            ));
            return Ok(None);
        }
        // The names of policies are in lower case, and those of roles need not be.
        let mut found = roles::all(self.rows)?.into_iter().map(|role| role.name).filter(is_named);
        match (found.next(), found.next()) {
            (Some(role), None) => Ok(Some(role)),
            (Some(_), Some(_)) => Err(AppError::Invalid(format!(
                "{name} matches several roles whose names differ only in case; name one in token_roles"
            ))),
            (None, _) => Err(AppError::Invalid(format!(
                "{name} is neither a role nor a policy; create it first, or name a future role in token_roles"
            ))),
        }
    }
}
