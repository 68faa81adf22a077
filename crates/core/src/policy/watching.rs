//! Decides which changes a watcher may see.

use std::sync::Arc;

use super::operation::Folder;
use super::{Acl, Capability, Operation, Principal, Protection};
use crate::name::SecretName;

/// The permissions of a watcher at one moment.
#[derive(Debug, Clone)]
pub struct Watcher {
    pub principal: Option<Principal>,
    /// Set if the client's address may read, without a token, the secrets that this does not cover.
    pub reads_by_address: Option<Arc<Protection>>,
}

impl Watcher {
    /// Whether a watch of `prefix` reports changes to `name`, which begins with it. A prefix that is the full name
    /// reveals no other name, so read access is enough.
    #[must_use]
    pub fn sees(&self, name: &SecretName, prefix: &str) -> bool {
        let may = |operation| self.principal.as_ref().is_some_and(|principal| principal.may(operation, name));
        let is_open = || self.reads_by_address.as_ref().is_some_and(|protection| !protection.covers(name));
        let may_read = || may(Operation::Describe) || is_open();
        let lists_folder = || self.principal.as_ref().is_some_and(|principal| may_list_name(principal, name));
        may(Operation::List) || lists_folder() || (name.as_str() == prefix && may_read())
    }

    /// Returns `false` only if [`Watcher::sees`] is false for every name that begins with `prefix`.
    #[must_use]
    pub fn may_see_any(&self, prefix: &str) -> bool {
        let mount = self.principal.as_ref().and_then(|principal| principal.mount.id());
        SecretName::parse(prefix).is_ok_and(|name| self.sees(&name.in_mount(mount), prefix))
            || self.principal.as_ref().is_some_and(|principal| may_list_under(principal, prefix))
    }
}

/// As in the Vault API, `list` on the folder is enough. A `deny` on the secret's metadata still hides it.
fn may_list_name(principal: &Principal, name: &SecretName) -> bool {
    let Principal { acl, mount, .. } = principal;
    let path = [mount.path(), Folder::Metadata.path_in(acl.version_of(mount)), name.as_str()].concat();
    name.mount() == mount.id()
        && principal.can_list(name.as_str().trim_end_matches(|character| character != '/'))
        && acl.rule(&path).is_none_or(|granted| granted.allows_any())
}

fn may_list_under(principal: &Principal, prefix: &str) -> bool {
    let Principal { acl, mount, .. } = principal;
    let folder = prefix.trim_end_matches(|character| character != '/');
    let path = |acl: &Acl, name: &str| {
        [mount.path(), Folder::Metadata.path_in(acl.version_of(mount)), name].concat()
    };
    principal.can_list(folder)
        || acl.grants_under(&path(acl, folder), Capability::List)
        || acl.roles_only().is_some_and(|roles| roles.grants_under(&path(roles, prefix), Capability::Read))
}
