//! The one engine that decides what a token may do: which rule is the closest to a path, and what it grants.
//!
//! The rules are those of Vault's policies. Where several match a path, one counts: an exact one before all others,
//! else the one whose first wildcard comes last, and so on in the documented order. What several policies say of the
//! same path adds up, and `deny` beats all of it. What the documentation leaves open is as OpenBao answers: see
//! `tests/vectors/openbao_decisions.txt`.
//!
//! Compiling takes time, asking doesn't: a caller compiles once for a role or a list of policies, and shares that.

use std::collections::BTreeMap;

use super::canonical::canonical;
use super::capability::{Capability, CapabilitySet};
use super::joined_path::with_joined;
use super::prefix_table::PrefixTable;
use super::role_compiler;
use super::rule_path::{RulePath, Wildcard};
use super::{Policy, Role};

/// Everything that one token may do.
#[derive(Debug, Clone)]
pub struct Acl {
    is_root: bool,
    /// In byte order.
    exact: Vec<(Box<str>, CapabilitySet)>,
    prefixes: PrefixTable<CapabilitySet>,
    /// The first that matches is the one that counts.
    wildcards: Vec<(Wildcard, CapabilitySet)>,
    /// What the token's roles grant without its policies; `None` if it has no role.
    roles_only: Option<Box<Acl>>,
    /// The token's policies without its roles. Present only if it has a role and a policy contains a `deny`.
    policies_only: Option<Box<Acl>>,
}

impl Acl {
    /// Everything, as Vault's policy `root` grants it.
    #[must_use]
    pub fn root() -> Acl {
        Acl { is_root: true, ..Rules::default().compile() }
    }

    /// What a role grants, and what every token may do with itself.
    #[must_use]
    pub fn of_role(role: &Role) -> Acl {
        Acl::compile(&[role], &[&Policy::built_in_default()])
    }

    /// Combines roles and policies. Role rules are additive. A policy rule is merged with other rules for the same path
    /// and overrides less specific ones. No role rule overrides a `deny`, but an admin role is equivalent to `root`.
    #[must_use]
    pub fn compile(roles: &[&Role], policies: &[&Policy]) -> Acl {
        if roles.iter().any(|role| role.is_admin) {
            return Acl { roles_only: Some(Box::new(Acl::root())), ..Acl::root() };
        }
        let mut rules = Rules::default();
        role_compiler::add(&mut rules, roles.iter().flat_map(|role| &role.rules));
        let roles_only = (!roles.is_empty()).then(|| Box::new(rules.clone().compile()));
        let mut has_deny = false;
        for (path, capabilities) in policies.iter().flat_map(|policy| policy.rules()) {
            rules.add(path.clone(), *capabilities);
            has_deny |= capabilities.denies();
        }
        let policies_only = (has_deny && !roles.is_empty()).then(|| Box::new(Acl::compile(&[], policies)));
        Acl { roles_only, policies_only, ..rules.compile() }
    }

    pub(super) fn roles_only(&self) -> Option<&Acl> {
        self.roles_only.as_deref()
    }

    /// Returns the capabilities of the rule that applies to a canonical path, or `None` if no rule matches.
    pub(super) fn rule(&self, path: &str) -> Option<CapabilitySet> {
        self.closest(path, None)
    }

    /// Whether a call on this path is allowed that takes these capabilities. Lists have [`Acl::lists`].
    #[must_use]
    pub fn permits(&self, path: &str, needed: impl Into<CapabilitySet>) -> bool {
        self.is_root || self.rule(&canonical(path)).unwrap_or_default().allows(needed.into())
    }

    /// Whether what stands below this path may be listed. It is a folder, with or without a slash at its end.
    #[must_use]
    pub fn lists(&self, path: &str) -> bool {
        self.permits_folder(path, Capability::List.into())
    }

    /// Like [`Acl::permits`], but matches the path as a folder.
    pub(super) fn permits_folder(&self, path: &str, needed: CapabilitySet) -> bool {
        let ask = |folder: &str| self.of_folder(folder).allows(needed);
        self.is_root || if path.ends_with('/') { ask(path) } else { with_joined(path, "/", ask) }
    }

    /// What the token may do with a path, as Vault names it: sorted, `["root"]` or `["deny"]`.
    #[must_use]
    pub fn capabilities(&self, path: &str) -> Vec<&'static str> {
        if self.is_root {
            return vec!["root"];
        }
        let path = path.strip_prefix('/').unwrap_or(path);
        self.of_folder(path).names()
    }

    /// Whether anything below a mount (`secret/`) may be done. A rule there that is wholly covered by closer ones
    /// counts all the same.
    #[must_use]
    pub fn reaches_below(&self, mount: &str) -> bool {
        self.any_below(mount, CapabilitySet::allows_something)
    }

    /// Whether a call that takes this capability is allowed somewhere below a folder (`secret/data/`), as far as the rules say
    /// one by one.
    #[must_use]
    pub fn grants_below(&self, folder: &str, needed: Capability) -> bool {
        self.any_below(folder, |granted| granted.allows(needed.into()))
    }

    fn any_below(&self, mount: &str, is_enough: impl Fn(CapabilitySet) -> bool) -> bool {
        let around = self.prefixes.longest(mount).map(|(_, capabilities)| capabilities);
        let exact = self.exact.iter().filter(|(path, _)| path.starts_with(mount));
        let prefixes = self.prefixes.iter().filter(|(prefix, _)| prefix.starts_with(mount));
        let wildcards = self.wildcards.iter().filter(|(path, _)| path.reaches_below(mount));
        let mut granted = around
            .into_iter()
            .chain(exact.map(|(_, capabilities)| capabilities))
            .chain(prefixes.map(|(_, capabilities)| capabilities))
            .chain(wildcards.map(|(_, capabilities)| capabilities));
        self.is_root || granted.any(|capabilities| is_enough(*capabilities))
    }

    /// A path with a slash at its end is also covered by rules without one, if less closely.
    pub(super) fn of_folder(&self, path: &str) -> CapabilitySet {
        let path = canonical(path);
        self.closest(&path, path.strip_suffix('/')).unwrap_or_default()
    }

    /// What the closest rule grants. `alias` is the same path in another form, which counts where the first has none.
    fn closest(&self, path: &str, alias: Option<&str>) -> Option<CapabilitySet> {
        let from_policies = self.policies_only.as_ref().and_then(|policies| policies.closest(path, alias));
        from_policies
            .filter(|granted| granted.denies())
            .or_else(|| self.exactly(path))
            .or_else(|| self.exactly(alias?))
            .or_else(|| self.by_pattern(path))
            .or_else(|| self.by_pattern(alias?))
    }

    fn exactly(&self, path: &str) -> Option<CapabilitySet> {
        let at = self.exact.binary_search_by(|(exact, _)| (**exact).cmp(path)).ok()?;
        self.exact.get(at).map(|(_, capabilities)| *capabilities)
    }

    fn by_pattern(&self, path: &str) -> Option<CapabilitySet> {
        let prefix = self.prefixes.longest(path);
        let wildcard = self.wildcards.iter().find(|(wildcard, _)| wildcard.matches(path));
        match (prefix, wildcard) {
            (Some((prefix, granted)), Some((wildcard, _))) if !wildcard.precedes(prefix) => Some(*granted),
            (_, Some((_, granted))) => Some(*granted),
            (Some((_, granted)), None) => Some(*granted),
            (None, None) => None,
        }
    }
}

/// Rules on their way into an [`Acl`]: what is said of the same path adds up.
#[derive(Clone, Default)]
pub(super) struct Rules {
    exact: BTreeMap<Box<str>, CapabilitySet>,
    prefixes: BTreeMap<Box<str>, CapabilitySet>,
    wildcards: BTreeMap<Wildcard, CapabilitySet>,
}

impl Rules {
    pub(super) fn add(&mut self, path: RulePath, capabilities: CapabilitySet) {
        let granted = match path {
            RulePath::Exact(path) => self.exact.entry(path).or_default(),
            RulePath::Prefix(prefix) => self.prefixes.entry(prefix).or_default(),
            RulePath::Wildcard(wildcard) => self.wildcards.entry(wildcard).or_default(),
        };
        *granted = granted.union(capabilities);
    }

    fn compile(self) -> Acl {
        Acl {
            is_root: false,
            roles_only: None,
            policies_only: None,
            exact: self.exact.into_iter().collect(),
            prefixes: PrefixTable::new(self.prefixes),
            wildcards: self.wildcards.into_iter().rev().collect(),
        }
    }
}
