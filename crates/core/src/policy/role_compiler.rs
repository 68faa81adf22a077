//! Compiles roles to ACL rules.
//!
//! Role rules are additive, but the ACL applies only the most specific rule. Each path therefore gets the union of all
//! role rules that cover it. Paths are never parsed as policy text, so `+` stays a literal character.

use std::collections::BTreeMap;

use super::acl::AclBuilder;
use super::capability::{Capability, CapabilitySet};
use super::operation::{EVERYTHING, Folder};
use super::prefix_table::PrefixTable;
use super::rule_path::RulePath;
use super::{Action, Rule};
use crate::mount::BUILT_IN_MOUNT;

/// Adds the combined rules of one or more roles.
pub(super) fn add<'a>(rules: &mut AclBuilder, granted: impl Iterator<Item = &'a Rule>) {
    let (mut names, mut prefixes) = (BTreeMap::new(), BTreeMap::new());
    for Rule { action, path } in granted {
        let (paths, path, rights) = match path.as_str().strip_suffix('*') {
            Some(prefix) => (&mut prefixes, prefix, Permissions::of(*action).with_lists()),
            None => (&mut names, path.as_str(), Permissions::of(*action)),
        };
        let all: &mut Permissions = paths.entry(Box::<str>::from(path)).or_default();
        *all = all.union(&rights);
    }
    let prefixes = PrefixTable::with_inheritance(prefixes, |own: Permissions, shorter| own.union(shorter));
    for (name, own) in names {
        let rights = prefixes.longest(&name).map_or(own, |(_, enclosing)| own.union(enclosing));
        // An exact rule also matches the folder of the same name, so it must keep `list` from the prefix rules.
        let is_folder = prefixes.longest(&format!("{name}/")).is_some();
        let rights = if is_folder { rights.with_lists() } else { rights };
        rights.add_to(rules, |folder| RulePath::Exact([BUILT_IN_MOUNT, folder, &name].concat().into()));
    }
    for (prefix, rights) in prefixes.iter() {
        rights.add_to(rules, |folder| RulePath::Prefix([BUILT_IN_MOUNT, folder, prefix].concat().into()));
    }
}

/// The capabilities for each of [`Folder::ALL`].
#[derive(Debug, Clone, Copy, Default)]
struct Permissions([CapabilitySet; Folder::ALL.len()]);

impl Permissions {
    fn of(action: Action) -> Permissions {
        Permissions(Folder::ALL.map(|folder| capabilities(action, folder)))
    }

    fn union(self, other: &Permissions) -> Permissions {
        let mut all = self;
        for (capabilities, others) in all.0.iter_mut().zip(other.0) {
            *capabilities = capabilities.union(others);
        }
        all
    }

    /// Adds `list` on the metadata path.
    fn with_lists(self) -> Permissions {
        let list = Folder::ALL.map(|folder| match folder {
            Folder::Metadata => Capability::List.into(),
            _ => CapabilitySet::default(),
        });
        self.union(&Permissions(list))
    }

    fn add_to(&self, rules: &mut AclBuilder, path: impl Fn(&str) -> RulePath) {
        for (folder, capabilities) in Folder::ALL.into_iter().zip(self.0) {
            if capabilities.allows_any() {
                rules.add(path(folder.path()), capabilities);
            }
        }
    }
}

/// Maps a role action to capabilities. Every action includes reading the secret's metadata.
fn capabilities(action: Action, folder: Folder) -> CapabilitySet {
    use Capability::{Create, Delete, Patch, Read, Update};
    match (action, folder) {
        (Action::Any, _) => EVERYTHING,
        (Action::Create, Folder::Data) => Create.into(),
        (Action::Create, Folder::Metadata) => CapabilitySet::of(&[Create, Read]),
        (Action::Update, Folder::Data) => CapabilitySet::of(&[Update, Patch]),
        (Action::Update, Folder::Metadata) => CapabilitySet::of(&[Update, Patch, Read]),
        (Action::Delete, Folder::Data) => Delete.into(),
        (Action::Delete, Folder::Metadata) => CapabilitySet::of(&[Delete, Read]),
        (Action::Delete, Folder::Delete | Folder::Undelete | Folder::Destroy) => Update.into(),
        (Action::Rotate, Folder::Rotate) => Update.into(),
        (Action::Read, Folder::Data | Folder::Subkeys)
        | (Action::Read | Action::Rotate, Folder::Metadata) => Read.into(),
        _ => CapabilitySet::default(),
    }
}
