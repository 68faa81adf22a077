//! Maps operations on secrets to the capabilities they require. Every frontend uses this mapping.

use super::capability::{Capability, CapabilitySet};
use super::joined_path::with_joined;
use super::{Acl, Action};
use crate::name::SecretName;

/// The path of the KV mount.
pub const SECRETS_MOUNT: &str = "secret/";
/// `update` and `sudo` on this path grant administrator access to the native API.
pub const ADMIN_PATH: &str = "sys/hyperion-vault";

/// An operation on one secret. Each role [`Action`] maps to one of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Create,
    /// Write a new value or roll back to an earlier one.
    Update,
    /// Update part of the value.
    Patch,
    Read,
    Rotate,
    /// Permanently delete the secret and all its versions.
    Delete,
    /// Soft-delete the current version.
    DeleteCurrent,
    /// Soft-delete specific versions.
    DeleteVersions,
    UndeleteVersions,
    /// Permanently erase specific versions.
    DestroyVersions,
    ReadMetadata,
    /// Write the settings and `custom_metadata` of a new secret.
    CreateMetadata,
    /// Change `custom_metadata` or settings such as the version limit.
    UpdateMetadata,
    PatchMetadata,
    /// Show the secret and its settings in a listing of the native API or the web UI.
    List,
    /// Show the secret's page in the web UI, without its value or history.
    Describe,
    /// Delete the secret with all versions and free its name. It is purged after the retention period.
    Hide,
    /// [`Operation::Hide`] if that is granted, otherwise [`Operation::DeleteCurrent`].
    DeleteRecoverably,
    /// Undelete a secret or one of its versions through the native API or the web UI.
    Restore,
    /// Change keys or the value in the web UI's editor.
    Edit,
    /// The role action `*`, which no combination of other actions implies.
    Everything,
}

impl From<Action> for Operation {
    fn from(action: Action) -> Operation {
        match action {
            Action::Create => Operation::Create,
            Action::Update => Operation::Update,
            Action::Delete => Operation::Delete,
            Action::Rotate => Operation::Rotate,
            Action::Read => Operation::Read,
            Action::Any => Operation::Everything,
        }
    }
}

/// The part of a KV API path that precedes the secret name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Folder {
    Data,
    Metadata,
    Delete,
    Undelete,
    Destroy,
    /// On-demand rotation, an extension to Vault's API.
    Rotate,
}

impl Folder {
    pub(super) const ALL: [Folder; 6] =
        [Folder::Data, Folder::Metadata, Folder::Delete, Folder::Undelete, Folder::Destroy, Folder::Rotate];

    pub(super) const fn path(self) -> &'static str {
        match self {
            Folder::Data => "secret/data/",
            Folder::Metadata => "secret/metadata/",
            Folder::Delete => "secret/delete/",
            Folder::Undelete => "secret/undelete/",
            Folder::Destroy => "secret/destroy/",
            Folder::Rotate => "secret/rotate/",
        }
    }
}

/// All capabilities that apply to a secret. `list` applies only to folders.
pub(super) const EVERYTHING: CapabilitySet = CapabilitySet::of(&[
    Capability::Create,
    Capability::Delete,
    Capability::Patch,
    Capability::Read,
    Capability::Sudo,
    Capability::Update,
]);

impl Acl {
    /// Whether `operation` is allowed on the secret `name`.
    ///
    /// A policy written for Vault can't name operations that KV v2 lacks, so a `deny` on the data path covers them.
    #[must_use]
    pub fn allows(&self, operation: Operation, name: &SecretName) -> bool {
        use Capability::{Create, Delete, Patch, Read, Update};
        let has_all = |folder: Folder, needed: CapabilitySet| {
            with_joined(folder.path(), name.as_str(), |path| self.permits(path, needed))
        };
        let has = |folder, needed: Capability| has_all(folder, needed.into());
        let rule = |folder: Folder| with_joined(folder.path(), name.as_str(), |path| self.rule(path));
        let denied = |folder| rule(folder).is_some_and(|granted| !granted.allows_any());
        let may = |other| self.allows(other, name);
        match operation {
            // KV v2.
            Operation::Create => has(Folder::Data, Create),
            Operation::Update => has(Folder::Data, Update),
            Operation::Patch => has(Folder::Data, Patch),
            Operation::Read => has(Folder::Data, Read),
            Operation::Delete => has(Folder::Metadata, Delete),
            Operation::DeleteCurrent => has(Folder::Data, Delete),
            Operation::DeleteVersions => has(Folder::Delete, Update),
            Operation::UndeleteVersions => has(Folder::Undelete, Update),
            Operation::DestroyVersions => has(Folder::Destroy, Update),
            Operation::ReadMetadata => has(Folder::Metadata, Read),
            Operation::CreateMetadata => has(Folder::Metadata, Create),
            Operation::UpdateMetadata => has(Folder::Metadata, Update),
            Operation::PatchMetadata => has(Folder::Metadata, Patch),
            // Not in KV v2.
            Operation::Rotate => {
                // A rotation writes a value and returns it, so a rule on the data path must allow both.
                let data_allows = rule(Folder::Data)
                    .is_none_or(|granted| granted.allows(CapabilitySet::of(&[Read, Update])));
                has(Folder::Rotate, Update)
                    && !denied(Folder::Data)
                    && (data_allows || self.role_allows_rotation(name))
            }
            Operation::Hide => may(Operation::Delete) && !denied(Folder::Data),
            Operation::Restore => may(Operation::UndeleteVersions) && !denied(Folder::Data),
            Operation::Everything => has_all(Folder::Data, EVERYTHING),
            // Combinations.
            Operation::DeleteRecoverably => may(Operation::Hide) || may(Operation::DeleteCurrent),
            Operation::Edit => may(Operation::Update) || may(Operation::Patch),
            Operation::Describe => may(Operation::ReadMetadata) || may(Operation::Read),
            Operation::List => {
                may(Operation::Describe) && !denied(Folder::Metadata) && self.can_list_name(name)
            }
        }
    }

    /// Whether the token's roles, without its policies, allow `operation`.
    pub(super) fn role_allows(&self, operation: Operation, name: &SecretName) -> bool {
        self.roles_only().is_some_and(|roles| roles.allows(operation, name))
    }

    /// A role's `rotate` action needs no other action.
    fn role_allows_rotation(&self, name: &SecretName) -> bool {
        with_joined(Folder::Rotate.path(), name.as_str(), |path| {
            self.roles_only().is_some_and(|roles| roles.permits(path, Capability::Update))
        })
    }

    /// A policy needs `list` on the secret's folder. A role lists every name that one of its rules covers, unless a
    /// policy denies the folder.
    fn can_list_name(&self, name: &SecretName) -> bool {
        let folder = name.as_str().trim_end_matches(|character| character != '/');
        with_joined(Folder::Metadata.path(), folder, |path| {
            self.can_list(path)
                || (self.role_allows(Operation::ReadMetadata, name)
                    && !self.folder_capabilities(path).denies())
        })
    }
}

impl Operation {
    /// This operation's bit in a permit.
    pub(super) const fn bit(self) -> u32 {
        1 << self as u32
    }
}
