//! Names the rules behind an ACL decision, for people who ask why.

use std::sync::Arc;

use super::capability::CapabilitySet;
use super::operation::Folder;
use super::parameters::ANY;
use super::{Acl, Operation};
use crate::mount::{KvVersion, Mount};
use crate::name::SecretName;

/// The rule that applies to one API path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MatchedRule {
    /// The rule's path, with templates filled in. `None` for a templated `deny` that lacks a value.
    pub path: Option<String>,
    pub capabilities: CapabilitySet,
    pub has_constraints: bool,
}

impl Acl {
    /// Whether some request to one of the APIs can perform `operation`. Unlike the other frontends, the Vault API can
    /// satisfy parameter constraints, and lists, deletes and undeletes without access to the data path.
    #[must_use]
    pub fn allows_some_request(
        self: &Arc<Acl>,
        mount: &Mount,
        operation: Operation,
        name: &SecretName,
    ) -> bool {
        let (operation, needed) = match operation {
            Operation::Restore | Operation::UndeleteVersions => {
                (Operation::UndeleteVersions, Some("versions"))
            }
            Operation::DeleteVersions | Operation::DestroyVersions => (operation, Some("versions")),
            Operation::Create | Operation::Update | Operation::Patch if mount.version() == KvVersion::V2 => {
                (operation, Some("data"))
            }
            Operation::Create | Operation::Update | Operation::UpdateMetadata => (operation, Some(ANY)),
            _ => (operation, None),
        };
        let parent = name.as_str().trim_end_matches(|character| character != '/');
        let with_parameters = |folder: Folder| {
            let path = [mount.path(), folder.path_in(mount), name.as_str()].concat();
            let acl = Arc::clone(self)
                .for_request(&path, |rules| needed.is_none_or(|needed| rules.may_accept(needed)));
            acl.is_ok_and(|acl| acl.allows_in(mount, operation, name))
        };
        self.allows_in(mount, operation, name)
            || (operation == Operation::List && self.can_list_in(mount, parent))
            || (operation == Operation::DeleteRecoverably
                && self.allows_some_request(mount, Operation::DeleteVersions, name))
            || (operation != Operation::Rotate && Folder::ALL.into_iter().any(with_parameters))
    }

    /// Returns the rules on the API paths that `operation` depends on, without duplicates.
    #[must_use]
    pub fn rules_for(&self, mount: &Mount, operation: Operation, name: &SecretName) -> Vec<MatchedRule> {
        let folders: &[Folder] = match operation {
            Operation::Create
            | Operation::Update
            | Operation::Patch
            | Operation::Read
            | Operation::DeleteCurrent
            | Operation::Edit
            | Operation::Everything => &[Folder::Data],
            Operation::Delete
            | Operation::ReadMetadata
            | Operation::CreateMetadata
            | Operation::UpdateMetadata
            | Operation::PatchMetadata => &[Folder::Metadata],
            Operation::List | Operation::Describe | Operation::Hide => &[Folder::Metadata, Folder::Data],
            Operation::DeleteRecoverably => &[Folder::Metadata, Folder::Data, Folder::Delete],
            Operation::ReadSubkeys => &[Folder::Subkeys, Folder::Data],
            Operation::Rotate => &[Folder::Rotate, Folder::Data],
            Operation::DeleteVersions => &[Folder::Delete],
            Operation::UndeleteVersions | Operation::Restore => &[Folder::Undelete, Folder::Data],
            Operation::DestroyVersions => &[Folder::Destroy],
        };
        let path = |folder: Folder, name: &str| [mount.path(), folder.path_in(mount), name].concat();
        let parent = name.as_str().trim_end_matches(|character| character != '/');
        let listed = (operation == Operation::List).then(|| path(Folder::Metadata, parent));
        let mut rules = Vec::new();
        for path in folders.iter().map(|folder| path(*folder, name.as_str())).chain(listed) {
            rules.extend(self.matched_rule(&path).filter(|rule| !rules.contains(rule)));
        }
        rules
    }
}
