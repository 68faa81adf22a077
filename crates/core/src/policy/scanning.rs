//! The `scan` capability, which allows recursive listing. Neither `list` nor a role's rule implies it.

use super::operation::Folder;
use super::{Capability, Principal};

impl Principal {
    /// Whether the token may scan a folder such as `db/`. The root folder is the empty string.
    #[must_use]
    pub fn can_scan(&self, folder: &str) -> bool {
        let path =
            [self.mount.path(), Folder::Metadata.path_in(self.acl.version_of(&self.mount)), folder].concat();
        self.acl.permits_folder(&path, Capability::Scan.into())
    }
}
