//! Identifies the commands that are still accepted on a nearly full disk.

use super::Command;

impl Command {
    /// Whether this command only deletes data or revokes access.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        match self.inner() {
            Command::ChangeVersions(change) => change.undelete.is_empty(),
            Command::ChangeIdentities(change) => change.new.is_empty(),
            Command::DeleteSecret(_)
            | Command::HideSecret(_)
            | Command::PurgeSecrets(_)
            | Command::RemoveExpired(_)
            | Command::AbandonRestore(_)
            | Command::SweepRestore(_)
            | Command::DeleteRole(_)
            | Command::DeletePolicy(_)
            | Command::DeleteAuthSetting(_)
            | Command::DeleteAuthMount(_)
            | Command::RemoveSecretId(_)
            | Command::RevokeToken(_)
            | Command::RevokeServiceToken(_)
            | Command::UseServiceToken(_)
            | Command::RemoveStaleTokens(_)
            | Command::SweepAccess(_)
            | Command::TakeOneTime(_) => true,
            _ => false,
        }
    }
}
