//! Caches the compiled ACL of each role.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Acl, Role};

/// The cache is cleared when it is full.
const ROLES_MAX: usize = 512;

#[derive(Default)]
pub(super) struct RoleAcls(RwLock<HashMap<RoleName, Compiled>>);

struct Compiled {
    /// The role that was compiled, used to detect stale entries.
    role: Role,
    acl: Arc<Acl>,
}

impl RoleAcls {
    pub(super) fn of(&self, role: &Role) -> Arc<Acl> {
        if let Some(cached) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&role.name)
            && cached.role == *role
        {
            return cached.acl.clone();
        }
        let acl = Arc::new(Acl::from_role(role));
        let mut roles = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if roles.len() >= ROLES_MAX {
            roles.clear();
        }
        roles.insert(role.name.clone(), Compiled { role: role.clone(), acl: acl.clone() });
        acl
    }
}

#[cfg(test)]
mod tests {
    use hyperion_vault_core::policy::{Action, PathPattern, Rule};
    use hyperion_vault_core::time::Timestamp;

    use super::*;

    fn role(action: Action) -> Role {
        let rules = vec![Rule { action, path: PathPattern::parse("db/*").unwrap() }];
        let name = RoleName::parse("r").unwrap();
        Role { name, rules, is_admin: false, ..Role::built_in(Timestamp::EPOCH).unwrap() }
    }

    #[test]
    fn recompiles_only_changed_roles() {
        let roles = RoleAcls::default();
        let first = roles.of(&role(Action::Read));
        assert!(Arc::ptr_eq(&first, &roles.of(&role(Action::Read))));
        let changed = roles.of(&role(Action::Delete));
        assert_eq!(first.capabilities("secret/data/db/a"), ["read"]);
        assert_eq!(changed.capabilities("secret/data/db/a"), ["delete"]);
    }
}
