//! Maps operations on the secrets of a KV version 1 mount to capabilities. All of them use the path `MOUNT/NAME`.

use super::capability::{Capability, CapabilitySet};
use super::joined_path::with_joined;
use super::operation::EVERYTHING;
use super::{Acl, Operation};
use crate::mount::Mount;
use crate::name::SecretName;

impl Acl {
    pub(super) fn allows_unversioned(&self, mount: &Mount, operation: Operation, name: &SecretName) -> bool {
        use Capability::{Create, Delete, Read, Update};
        let needed: &[Capability] = match operation {
            Operation::Create | Operation::CreateMetadata => &[Create],
            Operation::Update
            | Operation::Patch
            | Operation::Edit
            | Operation::UpdateMetadata
            | Operation::PatchMetadata => &[Update],
            Operation::Read | Operation::ReadSubkeys | Operation::ReadMetadata | Operation::Describe => {
                &[Read]
            }
            Operation::Rotate => &[Read, Update],
            Operation::Delete
            | Operation::DeleteCurrent
            | Operation::DeleteVersions
            | Operation::DestroyVersions
            | Operation::Hide
            | Operation::DeleteRecoverably => &[Delete],
            Operation::UndeleteVersions | Operation::Restore => &[Create, Delete],
            Operation::Everything => return self.permits_unversioned(mount, name, EVERYTHING),
            Operation::List => {
                return self.can_list_name(mount, name) && self.permits_unversioned(mount, name, Read.into());
            }
        };
        self.permits_unversioned(mount, name, CapabilitySet::of(needed))
    }

    fn permits_unversioned(&self, mount: &Mount, name: &SecretName, needed: CapabilitySet) -> bool {
        with_joined(&[mount.path(), "/", name.as_str()], |path| self.permits(path, needed))
    }
}
