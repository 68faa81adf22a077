//! Reserves the entities and groups that have an admin role, directly or through a group, to admins.
//!
//! Whoever can add a member or an alias to one, merge it, or control a login that leads to it can become an admin.

use hyperion_vault_core::identity::{Alias, Identity, IdentityKind, ResolvedEntity, StoredIdentity};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::state::{Bearer, ancestors};

use super::login::alias_name;
use super::{IdentityReader, ResolveError};
use crate::access_review::scan;
use crate::error::AppError;
use crate::roles::assignment::RoleReader;
use crate::service_tokens::SESSION_PATH;

impl<'a> IdentityReader<'a> {
    pub(crate) fn roles(&self) -> RoleReader<'a> {
        RoleReader { rows: self.rows, grants: self.grants }
    }

    /// Returns the entity as it applies to a token. Only a login and its web UI sessions inherit admin roles. Otherwise,
    /// making someone an admin would do the same to every limited token that they have handed out.
    pub(crate) fn for_token(
        &self,
        mut resolved: ResolvedEntity,
        grant: &TokenGrant,
    ) -> Result<ResolvedEntity, AppError> {
        if resolved.roles().is_empty() || self.acts_for_login(grant)? {
            return Ok(resolved);
        }
        for identity in resolved.groups.iter_mut().chain([&mut resolved.entity]) {
            for name in identity.roles.take().into_iter().flatten() {
                if !self.roles().any_admin(std::slice::from_ref(&name))? {
                    identity.roles.get_or_insert_default().push(name);
                }
            }
        }
        Ok(resolved)
    }

    fn acts_for_login(&self, grant: &TokenGrant) -> Result<bool, AppError> {
        let is_own = |grant: &TokenGrant| grant.is_login || grant.path.as_str() == SESSION_PATH;
        let is_own_token = |bearer: &Bearer| matches!(bearer, Bearer::Service(token) if is_own(&token.grant));
        Ok(is_own(grant)
            && ancestors(self.rows, grant.parent)?.is_some_and(|all| all.iter().all(is_own_token)))
    }

    /// Checks that a caller who is not an admin may replace `old` with `new`.
    pub(super) fn check_delegated(&self, old: Option<&Identity>, new: &Identity) -> Result<(), AppError> {
        self.roles().check_delegated(old.map(Identity::roles).unwrap_or_default(), new.roles())?;
        match old {
            // Membership is stored with the member, and an admin may be a member of an ordinary group.
            Some(old)
                if *old == (Identity { groups: old.groups.clone(), expires: old.expires, ..new.clone() }) =>
            {
                let groups = &old.groups ^ &new.groups;
                self.reject_admin(&Identity { groups, roles: None, ..new.clone() })
            }
            _ => {
                old.into_iter().chain([new]).try_for_each(|identity| self.reject_admin(identity))?;
                self.reject_link_to_future_admin(old, new)
            }
        }
    }

    /// An entity joins an external group at its next login, and all its aliases and tokens then get that group's roles.
    /// Only the identity provider knows who will, so any alias at the mount of an admin group may be an admin's.
    fn reject_link_to_future_admin(&self, old: Option<&Identity>, new: &Identity) -> Result<(), AppError> {
        let is_new = |alias: &Alias| {
            old.and_then(|old| old.alias_at(alias.mount_accessor.as_str()))
                .is_none_or(|old| old.name != alias.name)
        };
        let is_link = new.aliases.iter().any(is_new) || old.is_some_and(|old| old.merged != new.merged);
        if new.kind != IdentityKind::Entity || !is_link {
            return Ok(());
        }
        let page = |last: Option<&StoredIdentity>, limit| {
            identities::page(self.rows, IdentityKind::Group, last.map(|last| last.identity.id), limit)
        };
        scan(usize::MAX, page, |StoredIdentity { identity: group, .. }| {
            let can_join = group.aliases.iter().any(|alias| new.alias_at(alias.mount_accessor.as_str()).is_some());
            if can_join && self.has_admin_role(&group)? {
                return Err(AppError::Denied {
                    message: "permission denied: only an admin can link a login at an auth method whose external groups \
                              can grant an admin role",
                });
            }
            Ok(())
        })
        .map(drop)
    }

    pub(super) fn reject_admin(&self, identity: &Identity) -> Result<(), AppError> {
        if self.has_admin_role(identity)? {
            return Err(AppError::Denied {
                message: "permission denied: only an admin can change an entity or group that has an admin role",
            });
        }
        Ok(())
    }

    /// Whether a login as `name` at an auth method gets an admin role from its entity.
    pub(crate) fn is_admin_alias(&self, mount_accessor: &str, name: &str) -> Result<bool, AppError> {
        let name = alias_name(name)?;
        let found =
            self.find(IdentityKind::Entity, UniqueKey::AliasName { mount_accessor, name: name.as_str() })?;
        found.map_or(Ok(false), |found| self.has_admin_role(&found.identity))
    }

    /// Whether an entity or group with an admin role has an alias at an auth method. Scans all identities.
    pub(crate) fn has_admin_alias_at(&self, mount_accessor: &str) -> Result<bool, AppError> {
        let mut is_found = false;
        let page = |last: Option<&StoredIdentity>, limit| identities::page_all(self.rows, last, limit);
        scan(usize::MAX, page, |StoredIdentity { identity, .. }| {
            is_found = is_found
                || (identity.alias_at(mount_accessor).is_some() && self.has_admin_role(&identity)?);
            Ok(())
        })?;
        Ok(is_found)
    }

    /// Also true if the groups cannot be determined.
    fn has_admin_role(&self, identity: &Identity) -> Result<bool, AppError> {
        let groups = match self.groups_of(identity) {
            Ok(groups) => groups,
            Err(ResolveError::Failed(error)) => return Err(error),
            Err(ResolveError::Missing | ResolveError::Unusable(_)) => return Ok(true),
        };
        let names: Vec<_> = groups.iter().chain([identity]).flat_map(Identity::roles).cloned().collect();
        self.roles().any_admin(&names)
    }
}
