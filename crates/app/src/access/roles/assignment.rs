//! Decides who may assign a role to a token, user, login role, entity or group.
//!
//! An admin role is equivalent to the `root` policy, so the right to manage one of those is not enough to assign it.

use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Acl, ApiCall, ParameterRules, Permit, Policy, Principal};
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::state::table::{policies, roles};
use hyperion_vault_core::state::{Rows, find_bearer, owners};

use crate::error::AppError;
use crate::state::grants::GrantVerifier;

/// Reads verified roles from one view of the state.
#[derive(Clone, Copy)]
pub struct RoleReader<'a> {
    pub rows: &'a dyn Rows,
    pub grants: &'a GrantVerifier,
}

impl RoleReader<'_> {
    /// Checks that a caller who is not an admin may assign the roles in `new` that are not in `old`.
    pub(crate) fn check_delegated(self, old: &[RoleName], new: &[RoleName]) -> Result<(), AppError> {
        for name in new.iter().filter(|name| !old.contains(name)) {
            // A missing role could be created as an admin role later.
            if self.is_admin(name)? != Some(false) {
                return Err(AppError::denied(
                    "permission denied: only an admin can assign an admin role or a role that does not exist",
                ));
            }
        }
        Ok(())
    }

    /// Checks that the roles in `new` that are not in `old` exist.
    pub(crate) fn check_exist(self, old: &[RoleName], new: &[RoleName]) -> Result<(), AppError> {
        for name in new.iter().filter(|name| !old.contains(name)) {
            if roles::get(self.rows, name)?.is_none() {
                return Err(AppError::Invalid(format!("the role {name} does not exist")));
            }
        }
        Ok(())
    }

    pub(crate) fn any_admin(self, names: &[RoleName]) -> Result<bool, AppError> {
        for name in names {
            if self.is_admin(name)? == Some(true) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a token with these roles and policies is an admin, or would be without a policy that denies it.
    pub fn grant_admin(self, roles: &[RoleName], names: &PolicyNames) -> Result<bool, AppError> {
        if names.contains_root() || self.any_admin(roles)? {
            return Ok(true);
        }
        let mut parsed = Vec::new();
        for name in names.iter() {
            let stored = self.grants.verified(policies::get(self.rows, name)?)?;
            parsed.extend(stored.and_then(|stored| Policy::parse(&stored.text).ok()));
        }
        let all = Vec::from_iter(&parsed);
        Ok(all.chunks(1).chain([all.as_slice()]).any(|policies| Acl::compile(&[], policies).is_admin()))
    }

    /// Returns `None` if the role does not exist.
    fn is_admin(self, name: &RoleName) -> Result<Option<bool>, AppError> {
        Ok(self.grants.verified(roles::get(self.rows, name)?)?.map(|role| role.is_admin))
    }
}

/// Keeps the `roles` field of a request from bypassing a parameter constraint on `policies`.
pub(crate) fn check_constraints(permit: &Permit<impl ApiCall>) -> Result<(), AppError> {
    if permit.caller().acl.constraints(&permit.path()).is_some_and(ParameterRules::restricts_only_policies) {
        return Err(AppError::denied(
            "permission denied: a policy restricts which policies the token can assign, and does not allow roles",
        ));
    }
    Ok(())
}

/// A restore keeps the caller's token and its roles, but not the policy or group that may have made it an admin.
pub fn check_own_admin_role(rows: &dyn Rows, caller: &Principal) -> Result<(), AppError> {
    match find_bearer(rows, &caller.fingerprint)? {
        Some(token) if !owners::is_root(rows, &token)? => Err(AppError::denied(
            "permission denied: a restore needs a token that has an admin role itself, not through a group or a \
                      policy; create one with `token create NAME --role admin`",
        )),
        _ => Ok(()),
    }
}
