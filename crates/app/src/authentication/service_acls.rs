//! Caches the compiled ACL for each combination of policies and roles used by service tokens.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Acl, Policy, Role};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::table::policies::{self, StoredPolicy};
use hyperion_vault_core::state::table::roles;

use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::ports::View;

/// The cache is cleared when it is full.
const COMBINATIONS_MAX: usize = 512;

#[derive(Default)]
pub(super) struct ServiceAcls(RwLock<HashMap<Names, Compiled>>);

type Names = (PolicyNames, Vec<RoleName>);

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
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        let sources = Sources::read(grant, view)?;
        let names = (grant.policies.clone(), grant.roles.clone());
        if let Some(cached) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&names)
            && cached.sources == sources
        {
            return Ok(Some(Arc::clone(&cached.acl)));
        }
        let Some(acl) = sources.compile(&grant.policies, grants)?.map(Arc::new) else { return Ok(None) };
        let mut cached = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= COMBINATIONS_MAX {
            cached.clear();
        }
        cached.insert(names, Compiled { sources, acl: Arc::clone(&acl) });
        Ok(Some(acl))
    }
}

impl Sources {
    fn read(grant: &TokenGrant, view: &View) -> Result<Sources, AppError> {
        let policies = grant.policies.iter().map(|name| policies::get(&**view, name));
        let roles = grant.roles.iter().map(|name| roles::get(&**view, name));
        Ok(Sources { policies: policies.collect::<Result<_, _>>()?, roles: roles.collect::<Result<_, _>>()? })
    }

    fn compile(&self, names: &PolicyNames, grants: &GrantVerifier) -> Result<Option<Acl>, AppError> {
        if names.iter().any(PolicyName::is_root) {
            return Ok(Some(Acl::root()));
        }
        let mut policies = Vec::new();
        for (name, stored) in names.iter().zip(&self.policies) {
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
        }
        let mut roles = Vec::new();
        for role in self.roles.iter().flatten() {
            let Some(role) = grants.authentic(role.clone())? else { return Ok(None) };
            roles.push(role);
        }
        let (roles, policies): (Vec<_>, Vec<_>) = (roles.iter().collect(), policies.iter().collect());
        Ok(Some(Acl::compile(&roles, &policies)))
    }
}
