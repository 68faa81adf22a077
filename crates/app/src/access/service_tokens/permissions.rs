//! Decides which policies and roles a token may pass to a token that it creates.

use hyperion_vault_core::auth::TokenRole;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::permissions::{Permissions, ROLE_PREFIX, as_policy, parse_roles};
use hyperion_vault_core::policy::{DEFAULT_POLICY, Policy, fold_case};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::state::Bearer;
use hyperion_vault_core::state::table::policies;
use hyperion_vault_core::token::Token;
use hyperion_vault_engine::glob;

use super::TokenRequest;
use super::create::Issuer;
use crate::access::held_rights::HeldRights;
use crate::access::roles::assignment::RoleReader;
use crate::error::AppError;

pub(super) fn held_by_named(token: &Token) -> HeldRights {
    if token.permissions.has_built_in_admin() {
        return HeldRights { policies: PolicyNames::root(), ..HeldRights::default() };
    }
    let Permissions { roles, policies } = token.permissions.clone();
    HeldRights { policies, roles, ..HeldRights::default() }
}

impl Issuer<'_> {
    /// The rights of a new token. They exceed the parent's only with `sudo`, or through what the token role allows.
    pub(super) fn permissions(
        &self,
        held: HeldRights,
        role: &TokenRole,
        request: &TokenRequest,
        reader: RoleReader<'_>,
    ) -> Result<Permissions, AppError> {
        let parent = self.parent;
        let has_sudo = self.has_sudo;
        if role.is_orphan && !has_sudo && !has_allowlist(role) {
            check_unrestricted(&held.restricting, reader)?;
        }
        let own = Permissions { roles: held.roles, policies: held.policies };
        let default = policy_name(DEFAULT_POLICY)?;
        let omits_default = request.no_default_policy || role.token.no_default_policy;
        let Permissions { policies, mut roles } =
            reader.with_policy_roles(Some(&own), requested(request)?, |role| {
                self.may_name_roles || own.roles.contains(role)
            })?;
        let mut names = policies.as_slice().to_vec();
        let names_roles = !roles.is_empty();
        let is_unspecified = names.is_empty() && roles.is_empty();
        // Named tokens have the default policy implicitly.
        let holds = |name: &PolicyName| {
            own.policies.contains(name) || (name.is_default() && matches!(parent, Bearer::Named(_)))
        };
        let adds_default = if has_allowlist(role) {
            if is_unspecified {
                names.extend(role.allowed_policies.iter().cloned());
                roles.clone_from(&role.token.roles);
            }
            true
        } else if is_unspecified {
            names.extend(own.policies.iter().cloned());
            roles.clone_from(&own.roles);
            false
        } else if has_sudo || names.iter().all(holds) {
            has_sudo || holds(&default)
        } else {
            return Err(AppError::Invalid("child policies must be subset of parent".to_owned()));
        };
        if omits_default {
            names.retain(|name| !name.is_default());
        } else if adds_default && !is_disallowed(role, &default) {
            names.push(default);
        }
        check_role_allows(role, &names, &roles)?;
        let child = Permissions { policies: normalized(names, own.policies.contains_root())?, roles };
        if names_roles && !has_sudo && !has_allowlist(role) {
            check_narrowed(&own, &child, reader)?;
        }
        if !self.is_admin {
            reader.check_delegated(&own.roles, &child.roles)?;
        }
        reader.check_exist(&own.roles, &child.roles)?;
        Ok(child)
    }
}

fn requested(request: &TokenRequest) -> Result<Permissions, AppError> {
    let names = request.policies.iter().map(|name| policy_name(name)).collect::<Result<Vec<_>, _>>()?;
    let policies = PolicyNames::new(names).map_err(|error| AppError::Invalid(format!("a token {error}")))?;
    Ok(Permissions { roles: parse_roles(&request.roles)?, policies })
}

/// A `deny` or a wrapping limit restricts the parent's roles, so a child can't take a role without it.
fn check_narrowed(parent: &Permissions, child: &Permissions, reader: RoleReader<'_>) -> Result<(), AppError> {
    if !child.roles.iter().all(|name| parent.roles.contains(name)) {
        return Err(AppError::Invalid("child roles must be subset of parent".to_owned()));
    }
    for name in parent.policies.iter().filter(|name| !child.policies.contains(name)) {
        if let Some(restriction) = restriction_in(name, reader)? {
            return Err(AppError::Invalid(format!(
                "a child with roles must keep the policy {name}, which has {restriction}"
            )));
        }
    }
    Ok(())
}

/// An orphan would escape the restrictions that its creator has gained since the login.
fn check_unrestricted(restricting: &[PolicyName], reader: RoleReader<'_>) -> Result<(), AppError> {
    for name in restricting {
        if let Some(restriction) = restriction_in(name, reader)? {
            return Err(AppError::Invalid(format!(
                "this token cannot pass the {restriction} of the policy {name} to an orphan; log in again"
            )));
        }
    }
    Ok(())
}

fn restriction_in(name: &PolicyName, reader: RoleReader<'_>) -> Result<Option<&'static str>, AppError> {
    let stored = reader.grants.verified(policies::get(reader.rows, name)?)?;
    let restriction =
        |text: &str| Policy::parse(text).map_or(Some("deny rules"), |policy| policy.restriction());
    Ok(stored.and_then(|stored| restriction(&stored.text)))
}

/// `root` replaces all other policies, and only a root token can pass it on.
fn normalized(names: Vec<PolicyName>, parent_is_root: bool) -> Result<PolicyNames, AppError> {
    if !names.iter().any(PolicyName::is_root) {
        return PolicyNames::new(names).map_err(|error| AppError::Invalid(format!("a token {error}")));
    }
    let message = "root tokens may not be created without parent token being root";
    parent_is_root.then(PolicyNames::root).ok_or_else(|| AppError::Invalid(message.to_owned()))
}

/// Checks policies and roles against a token role's allowed and disallowed lists.
pub(super) fn check_role_allows(
    role: &TokenRole,
    policies: &[PolicyName],
    roles: &[RoleName],
) -> Result<(), AppError> {
    if let Some(name) = roles.iter().find(|name| has_allowlist(role) && !role.token.roles.contains(name)) {
        return Err(AppError::Invalid(format!("the role {name} is not in the token role's allowed_roles")));
    }
    if let Some(name) = roles.iter().find(|name| is_role_disallowed(role, name)) {
        return Err(AppError::Invalid(format!("the token role disallows the role {name}")));
    }
    for name in policies {
        let is_allowed =
            name.is_default() || matches(&role.allowed_policies, &role.allowed_policies_glob, name);
        if has_allowlist(role) && !is_allowed {
            let message =
                format!("token policies ({:?}) must be subset of the role's allowed policies", name.as_str());
            return Err(AppError::Invalid(message));
        }
        if is_disallowed(role, name) {
            return Err(AppError::Invalid(format!("the role disallows the policy {:?}", name.as_str())));
        }
    }
    Ok(())
}

/// Whether the role lets a creator who lacks the policy add it to a token.
pub fn role_offers(role: &TokenRole, name: &PolicyName) -> bool {
    matches(&role.allowed_policies, &role.allowed_policies_glob, name) && !is_disallowed(role, name)
}

fn has_allowlist(role: &TokenRole) -> bool {
    role.allowed_policies.iter().chain(role.allowed_policies_glob.iter()).next().is_some()
        || !role.token.roles.is_empty()
}

fn is_disallowed(role: &TokenRole, name: &PolicyName) -> bool {
    matches(&role.disallowed_policies, &role.disallowed_policies_glob, name)
}

/// Only entries that begin with `role/` count, because a pattern such as `*` was written for policies.
fn is_role_disallowed(role: &TokenRole, name: &RoleName) -> bool {
    let Some(name) = as_policy(name) else { return false };
    let mut patterns = role.disallowed_policies_glob.iter().map(PolicyName::as_str);
    role.disallowed_policies.contains(&name)
        || patterns.any(|pattern| pattern.starts_with(ROLE_PREFIX) && glob::matches(pattern, name.as_str()))
}

fn matches(names: &PolicyNames, patterns: &PolicyNames, name: &PolicyName) -> bool {
    let folded = fold_case(name.as_str());
    names.contains(name)
        || patterns.iter().any(|pattern| glob::matches(&fold_case(pattern.as_str()), &folded))
}

fn policy_name(text: &str) -> Result<PolicyName, AppError> {
    PolicyName::parse(text.trim()).map_err(|error| AppError::Invalid(format!("policy name {error}")))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn glob_matches_both_forms_of_sigma() {
        let patterns = PolicyNames::new([policy_name("ΟΔΟΣ*").unwrap()]).unwrap();
        for (name, expected) in [("ΟΔΟΣ", true), ("ΟΔΟΣΑ", true), ("ΟΔΟΙ", false)] {
            assert_eq!(
                matches(&PolicyNames::default(), &patterns, &policy_name(name).unwrap()),
                expected,
                "{name}"
            );
        }
    }
}
