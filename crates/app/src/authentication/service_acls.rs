//! Caches the compiled ACL for each combination of policies and roles used by service tokens.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use hyperion_vault_core::identity::ResolvedEntity;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Acl, Policy, Role};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::table::policies::{self, StoredPolicy};
use hyperion_vault_core::state::table::roles;

use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::identity::identity_policies;
use crate::ports::View;

/// The cache is cleared when it is full.
const COMBINATIONS_MAX: usize = 512;

#[derive(Default)]
pub(super) struct ServiceAcls(RwLock<HashMap<Names, Compiled>>);

#[derive(Clone, PartialEq, Eq, Hash)]
struct Names {
    policies: PolicyNames,
    roles: Vec<RoleName>,
    /// The policies of the token's entity and groups that the token does not hold itself.
    identity_policies: Vec<PolicyName>,
}

impl Names {
    fn all_policies(&self) -> impl Iterator<Item = &PolicyName> {
        self.policies.iter().chain(&self.identity_policies)
    }
}

struct Compiled {
    sources: Sources,
    acl: Arc<Acl>,
}

/// The rows that were compiled, used to detect stale entries.
#[derive(PartialEq)]
struct Sources {
    policies: Vec<Option<StoredPolicy>>,
    roles: Vec<Option<Role>>,
}

impl ServiceAcls {
    /// Returns the token's ACL, or `None` if a source row was altered or cannot be parsed. Skipping that row could drop
    /// a `deny` rule.
    pub(super) fn of(
        &self,
        grant: &TokenGrant,
        entity: Option<&ResolvedEntity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        let mut identity_policies = entity.map(identity_policies).unwrap_or_default();
        identity_policies.retain(|name| !grant.policies.contains(name));
        let names = Names { policies: grant.policies.clone(), roles: grant.roles.clone(), identity_policies };
        let sources = Sources::read(&names, view)?;
        if let Some(cached) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&names)
            && cached.sources == sources
        {
            return Ok(Some(Arc::clone(&cached.acl)));
        }
        let Some(acl) = sources.compile(&names, grants)?.map(Arc::new) else { return Ok(None) };
        let mut cached = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= COMBINATIONS_MAX {
            cached.clear();
        }
        cached.insert(names, Compiled { sources, acl: Arc::clone(&acl) });
        Ok(Some(acl))
    }
}

impl Sources {
    fn read(names: &Names, view: &View) -> Result<Sources, AppError> {
        let policies = names.all_policies().map(|name| policies::get(&**view, name));
        let roles = names.roles.iter().map(|name| roles::get(&**view, name));
        Ok(Sources { policies: policies.collect::<Result<_, _>>()?, roles: roles.collect::<Result<_, _>>()? })
    }

    fn compile(&self, names: &Names, grants: &GrantVerifier) -> Result<Option<Acl>, AppError> {
        if names.policies.contains_root() {
            return Ok(Some(Acl::root()));
        }
        let (mut policies, mut own_count) = (Vec::new(), 0);
        for (name, stored) in names.all_policies().zip(&self.policies) {
            match stored {
                Some(stored) => {
                    let is_authentic = grants.is_authentic(stored)?;
                    let Some(policy) = Policy::parse(&stored.text).ok().filter(|_| is_authentic) else {
                        return Ok(None);
                    };
                    policies.push(policy);
                }
                None if name.is_default() => policies.push(Policy::built_in_default()),
                // A missing policy grants nothing.
                None => {}
            }
            if names.policies.contains(name) {
                own_count = policies.len();
            }
        }
        let mut roles = Vec::new();
        for role in self.roles.iter().flatten() {
            let Some(role) = grants.authentic(role.clone())? else { return Ok(None) };
            roles.push(role);
        }
        let (roles, policies): (Vec<_>, Vec<_>) = (roles.iter().collect(), policies.iter().collect());
        let (own, inherited) = policies.split_at(own_count.min(policies.len()));
        Ok(Some(Acl::compile_for_entity(&roles, own, inherited)))
    }
}
