//! Caches the compiled ACL for each combination of policies and roles that tokens hold.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use hyperion_vault_core::auth::KvMount;
use hyperion_vault_core::identity::{Identity, ResolvedEntity, TemporaryGrant};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Acl, Capability, GrantInForce, Policy, Role, TemplateValues};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::project_preview::PREVIEWS_LEVEL;
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::command::TokenPurpose;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::state::table::policies::{self, StoredPolicy};
use hyperion_vault_core::state::table::{kv_mounts, roles};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::Token;

use super::templated_acls::variants::{Unknowns, Variant};
use super::templated_acls::{Rules, TemplatedAcls, TemplatedRules};
use crate::access::held_rights::HeldRights;
use crate::access::identity::{IdentityReader, identity_policies, with_temporary_roles};
use crate::access::previews::PreviewRules;
use crate::access::roles::mounts_of;
use crate::error::AppError;
use crate::mounts::served_version;
use crate::ports::View;
use crate::state::derived::{DerivedCache, Recording};
use crate::state::grants::GrantVerifier;

/// Enough for 500 combinations with 16 KiB of policies each.
const COMPILED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// An allowance for the rules of the built-in `default` policy, which has no row.
const COMPILED_OVERHEAD_BYTES: usize = 16 * 1024;
/// Limits the ACLs that are cached for single entities. A rule takes about 200 bytes.
const TEMPLATED_RULES_MAX: usize = 256 * 1024;
const REVIEWED_RULES_MAX: usize = 32 * 1024;

pub struct ServiceAcls {
    compiled: DerivedCache<Names, Compiled>,
    templated: TemplatedAcls,
}

impl Default for ServiceAcls {
    fn default() -> ServiceAcls {
        let compiled = DerivedCache::new(COMPILED_BYTES_MAX)
            .with_entry_overhead(COMPILED_OVERHEAD_BYTES)
            .with_shared_part(|compiled: &Compiled| Arc::as_ptr(&compiled.acl).addr());
        ServiceAcls { compiled, templated: TemplatedAcls::new(TEMPLATED_RULES_MAX) }
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Names {
    policies: PolicyNames,
    /// Includes those of the token's entity and groups.
    roles: Vec<RoleName>,
    has_built_in_default: bool,
    /// The policies of the token's entity and groups that the token does not hold itself.
    identity_policies: Vec<PolicyName>,
    previews: PreviewRules,
}

impl Names {
    fn new(policies: &PolicyNames, roles: &[RoleName], entity: Option<&ResolvedEntity>) -> Names {
        let mut identity_policies = entity.map(identity_policies).unwrap_or_default();
        identity_policies.retain(|name| !policies.contains(name));
        let mut all_roles = entity.map(ResolvedEntity::roles).unwrap_or_default();
        all_roles.extend(roles);
        let roles = all_roles.into_iter().cloned().collect();
        Names {
            policies: policies.clone(),
            roles,
            has_built_in_default: false,
            identity_policies,
            previews: PreviewRules::default(),
        }
    }

    fn all_policies(&self) -> impl Iterator<Item = &PolicyName> {
        self.policies.iter().chain(&self.identity_policies)
    }
}

struct Compiled {
    /// The ACL if there is no entity or no template.
    acl: Arc<Acl>,
    templated: Option<TemplatedRules>,
    login_purpose: OnceLock<TokenPurpose>,
}

impl Compiled {
    fn new(acl: Arc<Acl>, templated: Option<TemplatedRules>) -> Compiled {
        Compiled { acl, templated, login_purpose: OnceLock::new() }
    }

    fn login_purpose(&self) -> TokenPurpose {
        *self.login_purpose.get_or_init(|| {
            if may_revoke_others(&self.acl) { TokenPurpose::AdminLogin } else { TokenPurpose::Login }
        })
    }
}

/// The rows to compile.
struct Sources {
    policies: Vec<Option<StoredPolicy>>,
    roles: Vec<Option<Role>>,
    mounts: Vec<KvMount>,
    built_in: Option<StoredSetting>,
}

impl ServiceAcls {
    /// Caches fewer ACLs for single entities. A review compiles one for each member of a group whose rights have changed,
    /// and rarely needs it again.
    #[must_use]
    pub fn for_reviews() -> ServiceAcls {
        ServiceAcls { templated: TemplatedAcls::new(REVIEWED_RULES_MAX), ..ServiceAcls::default() }
    }

    /// Returns the token's ACL, or `None` if a source row was altered or cannot be parsed. Skipping that row could drop
    /// a `deny` rule.
    pub fn of(
        &self,
        (policies, roles): (&PolicyNames, &[RoleName]),
        entity: Option<&ResolvedEntity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        self.filled(Names::new(policies, roles, entity), &[], entity, view, grants)
    }

    /// Applies the restrictions of further policies, and those of the entity's lapsed groups, so that waiting never widens
    /// access.
    fn filled(
        &self,
        names: Names,
        restricting: &[PolicyName],
        entity: Option<&ResolvedEntity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        let mut further = BTreeSet::from_iter(restricting.iter().cloned());
        if let Some(member) = entity.filter(|resolved| resolved.entity.lapsed_groups().next().is_some()) {
            let Some(lapsed) = IdentityReader::new(view, grants).lapsed_policies(&member.entity)? else {
                return Ok(None);
            };
            further.extend(lapsed);
        }
        further.retain(|name| names.all_policies().all(|held| held != name));
        if further.is_empty() {
            return self.exactly(names, entity, view, grants);
        }
        let mut ceiling = names.clone();
        ceiling.identity_policies.extend(further);
        let own = self.exactly(names, entity, view, grants)?;
        let ceiling = self.exactly(ceiling, entity, view, grants)?;
        Ok(own.zip(ceiling).map(|(own, ceiling)| Arc::new(own.limited_by(ceiling))))
    }

    fn exactly(
        &self,
        names: Names,
        entity: Option<&ResolvedEntity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        let Some(compiled) = self.compiled(names, view, grants)? else { return Ok(None) };
        match (&compiled.templated, entity) {
            (Some(templated), Some(entity)) => self.templated.of(templated, entity, view, grants).map(Some),
            _ => Ok(Some(Arc::clone(&compiled.acl))),
        }
    }

    /// Like [`ServiceAcls::of`], with the rules of a preview's job and the grants that are in force. The grants only add
    /// to the token's rights.
    pub fn of_held(
        &self,
        held: &HeldRights,
        previews: &PreviewRules,
        temporary: &[TemporaryGrant],
        entity: Option<&ResolvedEntity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        let HeldRights { policies, roles, restricting, allowed_ips: _, is_provisional: _ } = held;
        let names =
            |roles: &[RoleName]| Names { previews: previews.clone(), ..Names::new(policies, roles, entity) };
        let lasting = self.filled(names(roles), restricting, entity, view, grants)?;
        if temporary.is_empty() {
            return Ok(lasting);
        }
        let all =
            self.filled(names(&with_temporary_roles(roles, temporary)), restricting, entity, view, grants)?;
        let mut in_force = Vec::new();
        for grant in temporary {
            in_force.extend(roles::get(&**view, &grant.role)?.map(|role| GrantInForce::new(grant.id, &role)));
        }
        Ok(all.zip(lasting).map(|(all, lasting)| Arc::new(all.extending(lasting).with_grants(in_force))))
    }

    /// Like [`ServiceAcls::of`], for each relevant choice of the unknown values. Empty if there are no templates.
    pub fn variants(
        &self,
        (policies, roles): (&PolicyNames, &[RoleName]),
        entity: Option<&ResolvedEntity>,
        unknowns: &Unknowns<'_>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Vec<Variant>, AppError> {
        let compiled = self.compiled(Names::new(policies, roles, entity), view, grants)?;
        let templated = compiled.as_ref().and_then(|compiled| compiled.templated.as_ref());
        templated.map_or(Ok(Vec::new()), |templated| templated.variants(entity, unknowns, view, grants))
    }

    /// Like [`ServiceAcls::of`]. A named token has the built-in text of `default`, unless it was given that policy.
    pub fn of_named(
        &self,
        token: &Token,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Acl>>, AppError> {
        let mut names = Names::new(&token.permissions.policies, &token.permissions.roles, None);
        names.has_built_in_default = !names.policies.iter().any(PolicyName::is_default);
        Ok(self.compiled(names, view, grants)?.map(|compiled| Arc::clone(&compiled.acl)))
    }

    /// Classifies a login. `entity` may not be stored yet. A login whose rights can't be determined gets no reserve.
    pub(crate) fn login_purpose(
        &self,
        grant: &TokenGrant,
        entity: Option<Identity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<TokenPurpose, AppError> {
        Ok(self.login_rights(grant, entity, view, grants)?.0)
    }

    /// Returns the [purpose](Self::login_purpose) of a login, and whether it has an admin's rights.
    pub(crate) fn login_rights(
        &self,
        grant: &TokenGrant,
        entity: Option<Identity>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<(TokenPurpose, bool), AppError> {
        let reader = IdentityReader::new(view, grants);
        let entity = entity
            .and_then(|entity| Some(ResolvedEntity { groups: reader.groups_of(&entity).ok()?, entity }));
        let compiled =
            self.compiled(Names::new(&grant.policies, &grant.roles, entity.as_ref()), view, grants)?;
        Ok(compiled.map_or((TokenPurpose::Login, false), |it| (it.login_purpose(), it.acl.is_admin())))
    }

    fn compiled(
        &self,
        names: Names,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Option<Arc<Compiled>>, AppError> {
        if let Some(cached) = self.compiled.get(&names, view)? {
            return Ok(Some(cached));
        }
        let recording = Recording::of(view);
        let sources = Sources::read(&names, &recording.view(), grants)?;
        let compiled = Arc::new(if names.policies.contains_root() {
            Compiled::new(Arc::new(Acl::root()), None)
        } else {
            let Some(rules) = sources.verify(&names, grants)? else { return Ok(None) };
            Compiled::new(rules.compile(&TemplateValues::new()), self.templated.prepare(rules))
        });
        self.compiled.insert(names, Arc::clone(&compiled), recording);
        Ok(Some(compiled))
    }
}

/// `sys/leases/revoke` does not count, because applications use it for their own leases.
fn may_revoke_others(acl: &Acl) -> bool {
    acl.is_admin()
        || acl.permits("auth/token/revoke-accessor", Capability::Update)
        || acl.grants_under("sys/leases/revoke-prefix/", Capability::Update)
}

impl Sources {
    fn read(names: &Names, view: &View, grants: &GrantVerifier) -> Result<Sources, AppError> {
        let policies = names.all_policies().map(|name| policies::get(&**view, name));
        let roles = names.roles.iter().map(|name| roles::get(&**view, name));
        let roles: Vec<Option<Role>> = roles.collect::<Result<_, _>>()?;
        let rules = roles.iter().flatten().flat_map(|role| &role.rules);
        let mounts = mounts_of(rules.chain(&names.previews.0), view, grants)?;
        let built_in = kv_mounts::built_in(&**view)?;
        Ok(Sources { policies: policies.collect::<Result<_, _>>()?, roles, mounts, built_in })
    }

    fn verify(&self, names: &Names, grants: &GrantVerifier) -> Result<Option<Rules>, AppError> {
        let mut own = Vec::new();
        let mut inherited = Vec::new();
        for (name, stored) in names.all_policies().zip(&self.policies) {
            let policies = if names.policies.contains(name) { &mut own } else { &mut inherited };
            match stored {
                Some(stored) => {
                    let is_authentic = grants.is_authentic(stored)?;
                    let Some(policy) = Policy::parse(&stored.text).ok().filter(|_| is_authentic) else {
                        return Ok(None);
                    };
                    policies.push(policy.allowing_slashes(stored.allows_slashes == Some(true)));
                }
                None if name.is_default() => policies.push(Policy::built_in_default()),
                // A missing policy grants nothing.
                None => {}
            }
        }
        own.extend(names.has_built_in_default.then(Policy::built_in_default));
        let mut roles = Vec::new();
        for role in self.roles.iter().flatten() {
            let Some(role) = grants.authentic(role.clone())? else { return Ok(None) };
            roles.push(role);
        }
        if !names.previews.is_empty() {
            let name = RoleName::parse(PREVIEWS_LEVEL).map_err(AppError::internal)?;
            let rules = names.previews.0.clone();
            roles.push(Role {
                name,
                description: None,
                is_admin: false,
                rules,
                created_at: Timestamp::EPOCH,
                mac: None,
            });
        }
        // An admin role doesn't depend on the mount's version, and is needed for a repair.
        if let Some(row) = &self.built_in
            && !roles.iter().any(|role| role.is_admin)
            && !grants.is_authentic(row)?
        {
            return Ok(None);
        }
        let built_in = served_version(self.built_in.as_ref());
        Ok(Some(Rules { roles, mounts: self.mounts.clone(), built_in, own, inherited }))
    }
}
