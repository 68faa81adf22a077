//! Decides which secrets of the built-in mount need a token although the client's address is allowed to read.
//!
//! A secret is *protected* if it is in a project, if it is a login that is shared with one, or if a policy has a `deny`
//! for its value that names more than the whole mount. It does not matter who holds that policy, because a holder could leave
//! out their token.

use std::collections::{BTreeMap, BTreeSet};

use super::joined_path::with_joined;
use super::operation::Folder;
use super::prefix_table::PrefixTable;
use super::rule_path::{RulePath, Wildcard};
use super::template::{PathSource, TemplateValues};
use super::{Action, Capability, Policy, Role};
use crate::mount::{BUILT_IN_MOUNT, KvVersion};
use crate::name::SecretName;

/// The protected secrets, as patterns for the API paths from which their values are read.
#[derive(Debug, Clone)]
pub struct Protection {
    /// What precedes a secret's name in those paths.
    root: String,
    exact: BTreeSet<Box<str>>,
    prefixes: PrefixTable<()>,
    wildcards: BTreeSet<Wildcard>,
}

/// Collects the projects and policies of a [`Protection`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProtectionBuilder {
    root: String,
    exact: BTreeSet<Box<str>>,
    prefixes: BTreeMap<Box<str>, ()>,
    wildcards: BTreeSet<Wildcard>,
}

impl ProtectionBuilder {
    /// `built_in` is the version as which the built-in mount is served. It determines what the paths of policies mean.
    #[must_use]
    pub fn new(built_in: KvVersion) -> ProtectionBuilder {
        ProtectionBuilder {
            root: [BUILT_IN_MOUNT, Folder::Data.path_in(built_in)].concat(),
            exact: BTreeSet::new(),
            prefixes: BTreeMap::new(),
            wildcards: BTreeSet::new(),
        }
    }

    /// Protects everything below a project's folder, including what is in none of its environments.
    pub fn add_project(&mut self, folder: &SecretName) {
        if folder.mount().is_none() {
            self.prefixes.insert(format!("{}{}/", self.root, folder.as_str()).into(), ());
        }
    }

    /// Protects one secret, such as a login that is shared with a project.
    pub fn add_secret(&mut self, name: &SecretName) {
        if name.mount().is_none() {
            self.exact.insert([&self.root, name.as_str()].concat().into());
        }
    }

    /// A rule without capabilities counts as a `deny`. A templated one protects what it denies to a token that has no
    /// value for it.
    pub fn add_policy(&mut self, policy: &Policy) {
        for (source, _) in policy.rules().iter().filter(|(_, granted)| !granted.capabilities.allows_any()) {
            let path = match source {
                PathSource::Fixed(path) if self.is_whole_mount(path) => continue,
                PathSource::Fixed(path) => path.clone(),
                PathSource::Template(template) => {
                    template.fill(&TemplateValues::new()).unwrap_or_else(|candidates| candidates)
                }
            };
            if reaches(&path, &self.root) {
                self.add(path);
            }
        }
    }

    fn add(&mut self, path: RulePath) {
        match path {
            RulePath::Exact(path) => self.exact.extend([path]),
            RulePath::Prefix(prefix) => self.prefixes.extend([(prefix, ())]),
            RulePath::Wildcard(wildcard) => self.wildcards.extend([wildcard]),
        }
    }

    fn is_whole_mount(&self, path: &RulePath) -> bool {
        path.matches(&self.root)
            && match path {
                RulePath::Exact(_) => false,
                RulePath::Prefix(_) => true,
                RulePath::Wildcard(wildcard) => wildcard.text().ends_with('*'),
            }
    }

    #[must_use]
    pub fn build(self) -> Protection {
        let ProtectionBuilder { root, exact, prefixes, wildcards } = self;
        Protection { root, exact, prefixes: PrefixTable::new(prefixes), wildcards }
    }
}

/// Protects nothing in the built-in mount.
impl Default for Protection {
    fn default() -> Protection {
        ProtectionBuilder::new(KvVersion::default()).build()
    }
}

impl Protection {
    /// Whether reading the secret needs a token. In every mount but the built-in one, it does.
    #[must_use]
    pub fn covers(&self, name: &SecretName) -> bool {
        name.mount().is_some() || self.covers_name(name.as_str())
    }

    /// Whether the role allows reading secrets that need no token. `*` counts as reading only if `counts_any`.
    #[must_use]
    pub fn omits_reads_of_role(&self, role: &Role, counts_any: bool) -> bool {
        let reading = role
            .rules
            .iter()
            .filter(|rule| rule.action == Action::Read || (rule.action == Action::Any && counts_any));
        reading
            .filter_map(|rule| rule.path.within(BUILT_IN_MOUNT))
            // No name begins with a slash.
            .any(|pattern| !pattern.starts_with('/') && !self.covers_name(pattern.trim_end_matches('*')))
    }

    /// Whether the policy may allow reading secrets that need no token.
    #[must_use]
    pub fn omits_reads_of_policy(&self, policy: &Policy) -> bool {
        let mut reading =
            policy.rules().iter().filter(|(_, granted)| granted.capabilities.allows(Capability::Read.into()));
        reading.any(|(source, _)| {
            let path = match source {
                PathSource::Fixed(path) => path,
                PathSource::Template(template) => &template.enclosing,
            };
            let start = match path {
                RulePath::Exact(text) | RulePath::Prefix(text) => &**text,
                RulePath::Wildcard(wildcard) => wildcard.text().trim_end_matches('*'),
            };
            // The name follows as many segments as the root has, and some of those may be `+`.
            let name = start.splitn(self.root.split('/').count(), '/').last().unwrap_or_default();
            reaches(path, &self.root) && !self.covers_name(name)
        })
    }

    fn covers_name(&self, name: &str) -> bool {
        with_joined(&[&self.root, name], |path| {
            self.prefixes.longest(path).is_some()
                || self.exact.contains(path)
                || self.wildcards.iter().any(|wildcard| wildcard.matches(path))
        })
    }
}

/// Whether the rule can match a path that begins with `root`.
fn reaches(path: &RulePath, root: &str) -> bool {
    match path {
        RulePath::Exact(path) => path.starts_with(root),
        RulePath::Prefix(prefix) => prefix.starts_with(root) || root.starts_with(&**prefix),
        RulePath::Wildcard(wildcard) => wildcard.has_access_under(root),
    }
}
