//! Evaluates a token's rules against API paths.
//!
//! As in Vault, only the most specific matching rule applies: an exact match, then the pattern whose first wildcard
//! comes latest, and so on. Rules for the same path are merged, and `deny` overrides their other capabilities.
//! Undocumented cases follow OpenBao; see `tests/vectors/openbao_decisions.txt`.
//!
//! Compilation is much slower than evaluation, so callers cache the compiled ACL.

#[cfg(test)]
mod additive_tests;
mod ceiling;
mod comparison;
mod lifting;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::canonical::canonical;
use super::capability::{Capability, CapabilitySet};
use super::explain::MatchedRule;
use super::joined_path::with_joined;
use super::parameters::ParameterRules;
use super::prefix_table::PrefixTable;
use super::role_compiler;
use super::rule_path::{RulePath, Wildcard};
use super::template::{PathSource, TemplateValues};
use super::{ADMIN_PATH, Denied, GrantInForce, Policy, Role, WrappingLimits};
use crate::auth::KvMount;
use crate::mount::{BUILT_IN_MOUNT, KvVersion, Mount};
use crate::time::Seconds;

static DENIED: Granted = Granted {
    capabilities: CapabilitySet::of(&[Capability::Deny]),
    constraints: None,
    wrapping: WrappingLimits::NONE,
};

/// The content of a rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Granted {
    pub capabilities: CapabilitySet,
    pub constraints: Option<Arc<ParameterRules>>,
    pub wrapping: WrappingLimits,
}

impl Granted {
    pub(super) fn new(
        capabilities: CapabilitySet,
        constraints: ParameterRules,
        wrapping: WrappingLimits,
    ) -> Granted {
        let constraints = (constraints != ParameterRules::default()).then(|| Arc::new(constraints));
        Granted { capabilities, constraints, wrapping }
    }

    /// Returns the capabilities of a request whose response is wrapped for `ttl`. A `deny` applies to every request.
    fn capabilities_with(&self, ttl: Option<Seconds>) -> CapabilitySet {
        match self.wrapping.admit(ttl) {
            true => self.capabilities,
            false => self.capabilities.intersection(Capability::Deny.into()),
        }
    }
}

impl From<CapabilitySet> for Granted {
    fn from(capabilities: CapabilitySet) -> Granted {
        Granted { capabilities, ..Granted::default() }
    }
}

/// The mounts that an ACL is compiled for.
#[derive(Debug, Clone, Copy, Default)]
pub struct AclMounts<'a> {
    /// Must come from the same state as the policies, because it determines what their paths mean.
    pub built_in: KvVersion,
    /// The mounts that the full paths of the roles are in.
    pub additional: &'a [KvMount],
}

/// The compiled permissions of a token.
#[derive(Debug, Clone)]
pub struct Acl {
    is_root: bool,
    built_in: KvVersion,
    /// Decided on first use, since every audit record needs it.
    is_admin: OnceLock<bool>,
    /// Sorted by path for binary search.
    exact: Vec<(Box<str>, Granted)>,
    prefixes: PrefixTable<Granted>,
    /// Sorted by descending priority, so the first match applies.
    wildcards: Vec<(Wildcard, Granted)>,
    has_constraints: bool,
    /// The canonical path whose parameter constraints the current request satisfies.
    satisfied: Option<Box<str>>,
    has_wrapping_limits: bool,
    /// The TTL with which the response to the current request is wrapped.
    wrap_ttl: Option<Seconds>,
    /// The candidates of templated `deny` rules that lack a value. They override every other rule.
    unresolved_denials: Vec<RulePath>,
    /// Permissions from the token's roles, excluding its policies. `None` if it has no role. It always has the
    /// version 2 paths of the built-in mount, which distinguish all actions.
    roles_only: Option<Box<Acl>>,
    /// The token's policies without its roles. What they allow stays allowed, and what they deny stays denied, even if a
    /// role has a more specific rule. Absent if the token has no role, or the policies cannot matter where roles apply.
    policies_only: Option<Arc<Acl>>,
    /// The token's ACL without its temporary roles, if it has any. It tells which access is temporary.
    lasting: Option<Arc<Acl>>,
    /// The grants of those temporary roles. They decide nothing.
    grants: Vec<GrantInForce>,
    /// This ACL with further policies, of which only the restrictions apply.
    ceiling: Option<Arc<Acl>>,
}

impl Acl {
    /// Returns an ACL that allows everything, like Vault's `root` policy.
    #[must_use]
    pub fn root() -> Acl {
        Acl { is_root: true, ..AclBuilder::default().compile() }
    }

    /// Compiles a role together with the built-in `default` policy.
    #[must_use]
    pub fn from_role(role: &Role) -> Acl {
        Acl::compile(&[role], &[&Policy::built_in_default()])
    }

    /// Combines roles and policies. Role rules only add. A policy rule is merged with other rules for the same path
    /// and overrides less specific ones. No role rule overrides a `deny`, but an admin role is equivalent to `root`.
    /// Templates are treated as for a token without an entity, and roles apply only in the built-in mount.
    #[must_use]
    pub fn compile(roles: &[&Role], policies: &[&Policy]) -> Acl {
        Acl::compile_with(roles, AclMounts::default(), policies, &TemplateValues::new())
    }

    /// Compiles one role without any policy.
    #[must_use]
    pub fn of_role_alone(role: &Role, mounts: AclMounts<'_>) -> Acl {
        Acl::compile_with(&[role], mounts, &[], &TemplateValues::new())
    }

    /// Compiles one policy for a token without an entity.
    #[must_use]
    pub fn of_policy_alone(policy: &Policy, built_in: KvVersion) -> Acl {
        Acl { built_in, ..Acl::compile(&[], &[policy]) }
    }

    fn compile_with(
        roles: &[&Role],
        mounts: AclMounts<'_>,
        policies: &[&Policy],
        values: &TemplateValues<'_>,
    ) -> Acl {
        if roles.iter().any(|role| role.is_admin) {
            return Acl { roles_only: Some(Box::new(Acl::root())), ..Acl::root() };
        }
        let role_rules = |built_in| {
            let mut rules = AclBuilder::default();
            let granted = roles.iter().flat_map(|role| &role.rules);
            role_compiler::add(&mut rules, &granted, AclMounts { built_in, ..mounts });
            rules
        };
        let built_in = mounts.built_in;
        let mut rules = role_rules(built_in);
        let roles_only = (!roles.is_empty()).then(|| Box::new(role_rules(KvVersion::V2).compile()));
        let mut has_deny = false;
        let mut unresolved_denials = Vec::new();
        for (path, granted) in policies.iter().flat_map(|policy| policy.rules()) {
            let path = match path {
                PathSource::Fixed(path) => Ok(path.clone()),
                PathSource::Template(template) => template.fill(values),
            };
            match path {
                Ok(path) => rules.add_rule(path, granted),
                Err(candidates) if !granted.capabilities.allows_any() => unresolved_denials.push(candidates),
                Err(_) => {}
            }
            has_deny |= granted.capabilities.denies();
        }
        let shares_a_mount = |acl: &Acl| {
            let mut paths = mounts.additional.iter().map(|mount| mount.path.as_str()).chain([BUILT_IN_MOUNT]);
            paths.any(|path| acl.has_access_under(&format!("{path}/")))
        };
        let policies_only = (!roles.is_empty())
            .then(|| Arc::new(Acl::compile_with(&[], mounts, policies, values)))
            .filter(|acl| has_deny || built_in == KvVersion::V1 || shares_a_mount(acl));
        Acl { built_in, unresolved_denials, roles_only, policies_only, ..rules.compile() }
    }

    /// Like [`Acl::compile`], with the policies `inherited` from an entity and its groups, and its template `values`.
    /// These never make a token an admin, because the right to manage identities would then be equivalent
    /// to `root`.
    #[must_use]
    pub fn compile_for_entity(
        roles: &[&Role],
        mounts: AclMounts<'_>,
        own: &[&Policy],
        inherited: &[&Policy],
        values: &TemplateValues<'_>,
    ) -> Acl {
        let all = [own, inherited].concat();
        let acl = Acl::compile_with(roles, mounts, &all, values);
        if !acl.is_admin() || Acl::compile(roles, own).is_admin() {
            return acl;
        }
        Acl::compile_with(roles, mounts, &[&all[..], &[&Policy::denying(ADMIN_PATH)]].concat(), values)
    }

    #[must_use]
    pub fn is_admin(&self) -> bool {
        let decide = || self.permits(ADMIN_PATH, CapabilitySet::of(&[Capability::Update, Capability::Sudo]));
        if self.satisfied.as_deref() == Some(ADMIN_PATH) {
            decide()
        } else {
            *self.is_admin.get_or_init(decide)
        }
    }

    /// Returns the version whose paths the rules use for `mount`.
    pub(super) fn version_of(&self, mount: &Mount) -> KvVersion {
        if mount.is_built_in() { self.built_in } else { mount.version() }
    }

    /// Declares that this ACL is `lasting` with temporary roles added.
    #[must_use]
    pub fn extending(&self, lasting: Arc<Acl>) -> Acl {
        Acl { lasting: Some(lasting), ..self.clone() }
    }

    /// Names the grants of the temporary roles.
    #[must_use]
    pub fn with_grants(self, grants: Vec<GrantInForce>) -> Acl {
        Acl { grants, ..self }
    }

    #[must_use]
    pub fn grants(&self) -> &[GrantInForce] {
        &self.grants
    }

    /// Returns `None` if the token has no temporary roles.
    #[must_use]
    pub fn lasting(&self) -> Option<&Acl> {
        self.lasting.as_deref()
    }

    pub(super) fn policies_only(&self) -> Option<&Acl> {
        self.policies_only.as_deref()
    }

    pub(super) fn roles_only(&self) -> Option<&Acl> {
        self.roles_only.as_deref()
    }

    /// Returns the capabilities of the rule that applies to a canonical path, or `None` if no rule matches. Omits those
    /// that depend on parameter constraints or wrapping limits which the request is not known to satisfy.
    pub(super) fn rule(&self, path: &str) -> Option<CapabilitySet> {
        let usable = |acl: &Acl| {
            let granted = acl.granted(path, None)?;
            let capabilities = granted.capabilities_with(self.wrap_ttl);
            let unchecked = granted.constraints.as_deref().filter(|constraints| {
                self.satisfied.as_deref() != Some(path) || self.constraints(path) != Some(*constraints)
            });
            Some(unchecked.map_or(capabilities, |constraints| capabilities.without(constraints.withheld())))
        };
        Some(usable(self)?.union(self.policies_only().and_then(usable).unwrap_or_default()))
    }

    /// Returns the parameter constraints of the rule that applies to `path`.
    #[must_use]
    pub fn constraints(&self, path: &str) -> Option<&ParameterRules> {
        self.own_constraints(path).or_else(|| self.policies_only()?.own_constraints(path))
    }

    fn own_constraints(&self, path: &str) -> Option<&ParameterRules> {
        let own = self.has_constraints.then(|| self.best_match(&canonical(path), None)).flatten();
        own.and_then(|own| own.constraints.as_deref())
            .or_else(|| self.ceiling.as_ref()?.own_constraints(path))
    }

    /// Returns the ACL for one request to `path`, whose parameters `accepts` checks against any constraints.
    ///
    /// # Errors
    /// [`Denied`] if the parameters violate the constraints.
    pub fn for_request(
        self: Arc<Acl>,
        path: &str,
        accepts: impl FnOnce(&ParameterRules) -> bool,
    ) -> Result<Arc<Acl>, Denied> {
        match self.constraints(path).map(accepts) {
            None => Ok(self),
            Some(true) => Ok(Arc::new(Acl { satisfied: Some(canonical(path).into()), ..Acl::clone(&self) })),
            // A role may allow the request without the policy's rule.
            Some(false) if self.own_constraints(path).is_none() => Ok(self),
            Some(false) => Err(Denied::OTHER),
        }
    }

    /// Returns the ACL for one request whose response is wrapped for `ttl`. Wrapping makes no token an admin.
    #[must_use]
    pub fn wrapped_for(self: Arc<Acl>, ttl: Seconds) -> Arc<Acl> {
        if !self.has_wrapping_limits() {
            return self;
        }
        Arc::new(Acl { wrap_ttl: Some(ttl), is_admin: self.is_admin().into(), ..Acl::clone(&self) })
    }

    pub(super) fn wrap_ttl(&self) -> Option<Seconds> {
        self.wrap_ttl
    }

    /// Whether any rule requires response wrapping.
    #[must_use]
    pub fn has_wrapping_limits(&self) -> bool {
        self.has_wrapping_limits || self.ceiling.as_ref().is_some_and(|ceiling| ceiling.has_wrapping_limits())
    }

    /// Returns the limits of the rules that apply to `path`, grant something and require wrapping.
    pub(super) fn wrapping_limits(&self, path: &str) -> impl Iterator<Item = WrappingLimits> {
        let rules = self.has_wrapping_limits().then(|| self.folder_rules(path)).into_iter().flatten();
        let granting = rules.filter(|rule| rule.capabilities.allows_any());
        granting.map(|rule| rule.wrapping).filter(|limits| limits.requires_wrapping())
    }

    /// Whether `path` renews or revokes a lease that one of the roles can create, and no policy has a rule on that. The
    /// request is then allowed if the token owns the lease.
    #[must_use]
    pub fn permits_for_own_lease(&self, path: &str) -> bool {
        ["sys/leases/renew", "sys/leases/revoke"].into_iter().any(|route| {
            let id = path.strip_prefix(route).and_then(|rest| rest.strip_prefix('/'));
            let Some((source, _)) = id.and_then(|id| id.rsplit_once('/')) else { return false };
            self.roles_only().is_some_and(|roles| roles.permits(source, Capability::Read))
                && self.permits(source, Capability::Read)
                && self.rule(route).is_none()
                && self.rule(&canonical(path)).is_none()
        })
    }

    /// Whether all `needed` capabilities are granted on `path`. Use [`Acl::can_list`] for list requests.
    #[must_use]
    pub fn permits(&self, path: &str, needed: impl Into<CapabilitySet>) -> bool {
        self.is_root || self.rule(&canonical(path)).unwrap_or_default().allows(needed.into())
    }

    /// Whether the rule that applies to `path` spells out its last segment, instead of matching it with a wildcard.
    #[must_use]
    pub fn names_last_segment(&self, path: &str) -> bool {
        let pattern = self.matched_rule(path).and_then(|rule| rule.path);
        pattern.is_some_and(|pattern| pattern.rsplit('/').next() == path.rsplit('/').next())
    }

    /// Whether a rule without wildcards has this canonical path.
    pub(super) fn has_exact_rule(&self, path: &str) -> bool {
        self.exact_match(path).is_some()
    }

    /// Whether the folder at `path` may be listed. The trailing slash is optional.
    #[must_use]
    pub fn can_list(&self, path: &str) -> bool {
        self.permits_folder(path, Capability::List.into())
    }

    /// Like [`Acl::permits`], but matches the path as a folder.
    pub(super) fn permits_folder(&self, path: &str, needed: CapabilitySet) -> bool {
        let check = |folder: &str| {
            let usable = self.folder_rules(folder).map(|rule| rule.capabilities_with(self.wrap_ttl));
            usable.fold(CapabilitySet::default(), CapabilitySet::union).allows(needed)
        };
        self.is_root || if path.ends_with('/') { check(path) } else { with_joined(&[path, "/"], check) }
    }

    /// Returns the sorted capability names for `path`, or `["root"]` or `["deny"]`, as `sys/capabilities` does.
    #[must_use]
    pub fn capabilities(&self, path: &str) -> Vec<&'static str> {
        if self.is_root {
            return vec!["root"];
        }
        let path = path.strip_prefix('/').unwrap_or(path);
        self.folder_capabilities(path).names()
    }

    /// Whether any rule grants access under a mount such as `secret/`, even if more specific rules shadow it.
    #[must_use]
    pub fn has_access_under(&self, mount: &str) -> bool {
        self.any_below(mount, |granted| granted.capabilities.allows_any())
    }

    /// Like [`Acl::has_access_under`], but counts only the rules whose own path starts with `start`.
    pub(super) fn has_rule_starting_with(&self, start: &str) -> bool {
        let exact = self.exact.iter().map(|(path, granted)| (&**path, granted));
        let wildcards = self.wildcards.iter().map(|(path, granted)| (path.text(), granted));
        let mut rules = exact.chain(self.prefixes.iter()).chain(wildcards);
        rules.any(|(path, granted)| path.starts_with(start) && granted.capabilities.allows_any())
    }

    /// Whether any rule grants `needed` under a folder such as `secret/data/`, even if more specific rules shadow it.
    #[must_use]
    pub fn grants_under(&self, folder: &str, needed: Capability) -> bool {
        self.any_below(folder, |granted| granted.capabilities_with(self.wrap_ttl).allows(needed.into()))
    }

    fn any_below(&self, mount: &str, predicate: impl Fn(&Granted) -> bool) -> bool {
        let enclosing = self.prefixes.longest(mount).map(|(_, capabilities)| capabilities);
        let exact = self.exact.iter().filter(|(path, _)| path.starts_with(mount));
        let prefixes = self.prefixes.iter().filter(|(prefix, _)| prefix.starts_with(mount));
        let wildcards = self.wildcards.iter().filter(|(path, _)| path.has_access_under(mount));
        let mut granted = enclosing
            .into_iter()
            .chain(exact.map(|(_, capabilities)| capabilities))
            .chain(prefixes.map(|(_, capabilities)| capabilities))
            .chain(wildcards.map(|(_, capabilities)| capabilities));
        let shadowed = self.policies_only().and_then(|policies| policies.prefixes.longest(mount));
        self.is_root || granted.any(&predicate) || shadowed.is_some_and(|(_, granted)| predicate(granted))
    }

    /// Returns what the rules for `path` grant to a request that satisfies their constraints and limits.
    pub(super) fn folder_capabilities(&self, path: &str) -> CapabilitySet {
        self.folder_rules(path).fold(CapabilitySet::default(), |all, rule| all.union(rule.capabilities))
    }

    /// Like [`Acl::applying_rules`]. A path with a trailing slash also matches rules without one, at lower priority.
    fn folder_rules(&self, path: &str) -> impl Iterator<Item = Granted> + use<> {
        let path = canonical(path);
        self.applying_rules(&path, path.strip_suffix('/'))
    }

    /// Returns the rule that applies with the roles, and the one without them. Either can allow a request.
    fn applying_rules(&self, path: &str, alias: Option<&str>) -> impl Iterator<Item = Granted> + use<> {
        let granted = |acl: &Acl| acl.granted(path, alias);
        granted(self).into_iter().chain(self.policies_only().and_then(granted))
    }

    /// Returns the rule that applies to `path`, with the rule's own path. It is never one of the ceiling, because some
    /// access depends on how the rule is spelled.
    pub(super) fn matched_rule(&self, path: &str) -> Option<MatchedRule> {
        let path = canonical(path);
        let granted = self.best_match(&path, path.strip_suffix('/'))?;
        let path =
            [self].into_iter().chain(self.policies_only.as_deref()).find_map(|acl| acl.path_of(granted));
        Some(MatchedRule {
            path,
            capabilities: granted.capabilities,
            has_constraints: granted.constraints.is_some(),
            requires_wrapping: granted.wrapping.requires_wrapping(),
        })
    }

    /// Evaluation doesn't track paths, so this searches for the entry that it returned.
    fn path_of(&self, granted: &Granted) -> Option<String> {
        let is_it = |entry: &Granted| std::ptr::eq(entry, granted);
        let exact = self.exact.iter().find(|(_, entry)| is_it(entry)).map(|(path, _)| path.to_string());
        let prefix =
            self.prefixes.iter().find(|(_, entry)| is_it(entry)).map(|(prefix, _)| format!("{prefix}*"));
        let wildcard =
            self.wildcards.iter().find(|(_, entry)| is_it(entry)).map(|(path, _)| path.text().to_owned());
        exact.or(prefix).or(wildcard)
    }

    /// Finds the most specific rule. `alias` is a fallback spelling of `path`; an exact match on either precedes patterns.
    fn best_match(&self, path: &str, alias: Option<&str>) -> Option<&Granted> {
        let is_candidate =
            |denied: &RulePath| denied.matches(path) || alias.is_some_and(|alias| denied.matches(alias));
        if self.unresolved_denials.iter().any(is_candidate) {
            return Some(&DENIED);
        }
        let from_policies = self.policies_only.as_ref().and_then(|policies| policies.best_match(path, alias));
        from_policies
            .filter(|granted| granted.capabilities.denies())
            .or_else(|| self.exact_match(path))
            .or_else(|| self.exact_match(alias?))
            .or_else(|| self.pattern_match(path))
            .or_else(|| self.pattern_match(alias?))
    }

    fn exact_match(&self, path: &str) -> Option<&Granted> {
        let index = self.exact.binary_search_by(|(exact, _)| (**exact).cmp(path)).ok()?;
        self.exact.get(index).map(|(_, granted)| granted)
    }

    fn pattern_match(&self, path: &str) -> Option<&Granted> {
        let prefix = self.prefixes.longest(path);
        let wildcard = self.wildcards.iter().find(|(wildcard, _)| wildcard.matches(path));
        match (prefix, wildcard) {
            (Some((prefix, granted)), Some((wildcard, _))) if !wildcard.precedes(prefix) => Some(granted),
            (_, Some((_, granted))) => Some(granted),
            (Some((_, granted)), None) => Some(granted),
            (None, None) => None,
        }
    }
}

/// Builds an [`Acl`], merging rules that have the same path.
#[derive(Default)]
pub(super) struct AclBuilder {
    exact: BTreeMap<Box<str>, Granted>,
    prefixes: BTreeMap<Box<str>, Granted>,
    wildcards: BTreeMap<Wildcard, Granted>,
    has_constraints: bool,
    has_wrapping_limits: bool,
}

impl AclBuilder {
    pub(super) fn add(&mut self, path: RulePath, capabilities: CapabilitySet) {
        self.add_rule(path, &capabilities.into());
    }

    fn add_rule(&mut self, path: RulePath, rule: &Granted) {
        let granted = match path {
            RulePath::Exact(path) => self.exact.entry(path).or_default(),
            RulePath::Prefix(prefix) => self.prefixes.entry(prefix).or_default(),
            RulePath::Wildcard(wildcard) => self.wildcards.entry(wildcard).or_default(),
        };
        granted.capabilities = granted.capabilities.union(rule.capabilities);
        granted.wrapping = granted.wrapping.merge(rule.wrapping);
        self.has_wrapping_limits |= rule.wrapping.requires_wrapping();
        if let Some(constraints) = &rule.constraints {
            Arc::make_mut(granted.constraints.get_or_insert_default()).merge(constraints);
            self.has_constraints = true;
        }
    }

    fn compile(self) -> Acl {
        Acl {
            is_root: false,
            built_in: KvVersion::V2,
            is_admin: OnceLock::new(),
            has_constraints: self.has_constraints,
            satisfied: None,
            has_wrapping_limits: self.has_wrapping_limits,
            wrap_ttl: None,
            unresolved_denials: Vec::new(),
            roles_only: None,
            policies_only: None,
            lasting: None,
            grants: Vec::new(),
            ceiling: None,
            exact: self.exact.into_iter().collect(),
            prefixes: PrefixTable::new(self.prefixes),
            wildcards: self.wildcards.into_iter().rev().collect(),
        }
    }
}
