//! Secrets as Vault's KV v2 has them: versions that are read, deleted and brought back by their number, whatever became of them.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::SecretsMount;
use hyperion_vault_core::history::{History, HistorySettings, VersionMetadata, VersionState, VersionsMax};
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation, Principal, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretFormat, VersionNumber};
use hyperion_vault_core::state::command::{ChangeVersions, MetadataChange, SetHistory, Setting};
use hyperion_vault_core::state::table::auth_settings::secrets_mount;
use hyperion_vault_core::state::table::{secrets, versions};
use hyperion_vault_core::state::{Command, Refusal};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::Material;

use super::{OpenedSecret, Secrets};
use crate::error::AppError;
use crate::ports::View;
use crate::replica::ChangeError;

/// Versions that a secret shows where neither it nor the mount says how many.
const SHOWN_DEFAULT: u64 = 10;
/// Names that one folder's list has at most.
const FOLDER_NAMES_MAX: usize = 100_000;
/// Secrets read from the state at once.
const LIST_CHUNK: usize = 500;

/// A secret with what is known of its versions.
pub struct VersionedSecret {
    pub secret: Secret,
    pub settings: HistorySettings,
    /// Those that a client is told of, oldest first.
    pub versions: Vec<VersionMetadata>,
    /// When it was looked at.
    pub now: Timestamp,
}

/// One version as it was asked for.
pub struct FoundVersion {
    pub metadata: VersionMetadata,
    pub settings: HistorySettings,
    /// Absent when it is deleted or destroyed.
    pub material: Option<Material>,
}

/// What a caller has to know of a secret to change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretState {
    pub format: SecretFormat,
    /// Whether there is a current version to read.
    pub is_readable: bool,
}

/// What becomes of versions that are named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionsChange {
    Delete,
    Undelete,
    Destroy,
}

/// What becomes of a secret's settings; absent fields stay as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HistoryChange {
    pub versions_max: Option<Setting<VersionsMax>>,
    pub requires_check_and_set: Option<bool>,
    pub delete_after: Option<Setting<Seconds>>,
    pub custom_metadata: Option<MetadataChange>,
}

impl Secrets {
    /// What there is of this name, as far as this node has seen.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn state_of(&self, name: &SecretName) -> Result<Option<SecretState>, AppError> {
        let view = self.replica.view();
        let Some(secret) = secrets::get(&*view, name)? else { return Ok(None) };
        let is_readable = self.is_readable(&view, &secret)?;
        Ok(Some(SecretState { format: secret.format, is_readable }))
    }

    /// Whether new material of a secret is taken only from those who say which version it follows. Without a name: of a secret
    /// that isn't there yet.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn requires_check_and_set(&self, name: Option<&SecretName>) -> Result<bool, AppError> {
        let view = self.replica.view();
        if secrets_mount(&*view)?.requires_check_and_set {
            return Ok(true);
        }
        let Some(name) = name else { return Ok(false) };
        let Some(secret) = secrets::get(&*view, name)? else { return Ok(false) };
        Ok(versions::history(&*view, &secret, self.replica.now(&view)?)?.settings.requires_check_and_set)
    }

    /// A version, the current one where none is named. Absent when there is no such secret, or no such version any more.
    ///
    /// # Errors
    /// [`AppError`] when it can't be opened.
    pub async fn read_version(
        &self,
        permit: SecretPermit,
        number: Option<VersionNumber>,
    ) -> Result<Option<FoundVersion>, AppError> {
        let view = self.replica.view();
        let Some(secret) = secrets::get(&*view, permit.name_for(Action::Read)?)? else { return Ok(None) };
        let now = self.replica.now(&view)?;
        let History { settings, versions, .. } = versions::history(&*view, &secret, now)?;
        let number = number.unwrap_or(secret.current);
        // Of the current one it needn't be asked: most reads are of that.
        let is_shown = number == secret.current
            || is_shown(number, &secret, shown_versions(&settings, &secrets_mount(&*view)?));
        let found = versions.into_iter().find(|version| is_shown && version.number == number);
        let Some(metadata) = found else { return Ok(None) };
        let material = match metadata.state(&secret, now) {
            VersionState::Current => Some(self.open_current(&view, secret).await?.material),
            state if state.is_readable() => Some(self.open_stored(&view, secret, number).await?.material),
            _ => None,
        };
        Ok(Some(FoundVersion { metadata, settings, material }))
    }

    /// What is known of a secret and its versions.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn read_history(&self, permit: &SecretPermit) -> Result<Option<VersionedSecret>, AppError> {
        self.versioned(&self.replica.view(), permit.name_for(Operation::ReadMetadata)?)
    }

    /// The current version of a secret, as a change has left it: what the answer to the change tells. Absent when others have
    /// changed the secret since, until this version was dropped.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn describe_version(&self, secret: &Secret) -> Result<Option<FoundVersion>, AppError> {
        let view = self.replica.view();
        let History { settings, versions, .. } = versions::history(&*view, secret, self.replica.now(&view)?)?;
        let metadata = versions.into_iter().find(|version| version.number == secret.current);
        Ok(metadata.map(|metadata| FoundVersion { metadata, settings, material: None }))
    }

    /// Deletes the current version, so that it can be had back. Where there is none, there is nothing to do.
    ///
    /// # Errors
    /// [`AppError::Conflict`] for one that a database has.
    pub async fn delete_current(
        &self,
        permit: SecretPermit,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.name_for(Operation::DeleteCurrent)?;
        self.change_versions_of(name, VersionsChange::Delete, None, audit).await
    }

    /// Deletes, brings back or destroys versions. Those that aren't there are passed over. Where the secret was deleted as a
    /// whole, to bring one back brings it back.
    ///
    /// # Errors
    /// [`AppError::Conflict`] for one that a database has.
    pub async fn change_versions(
        &self,
        permit: SecretPermit,
        change: VersionsChange,
        numbers: &[VersionNumber],
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        if numbers.len() > COMMAND_ITEMS_MAX {
            return Err(AppError::Invalid(format!("name at most {COMMAND_ITEMS_MAX} versions")));
        }
        let name = permit.name_for(match change {
            VersionsChange::Delete => Operation::DeleteVersions,
            VersionsChange::Undelete => Operation::UndeleteVersions,
            VersionsChange::Destroy => Operation::DestroyVersions,
        })?;
        self.change_versions_of(name, change, Some(numbers), audit).await
    }

    /// `named`: absent for the current one.
    async fn change_versions_of(
        &self,
        name: &SecretName,
        change: VersionsChange,
        named: Option<&[VersionNumber]>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_name(name).await;
        let found =
            self.replica.consult(|view| Ok(secrets::get(&**view, name)?.ok_or(Refusal::SecretNotFound)?));
        let secret = match found.await {
            Ok(secret) => secret,
            Err(ChangeError::Refused(Refusal::SecretNotFound)) if change == VersionsChange::Undelete => {
                return self.undelete_with_versions(name, named.unwrap_or_default(), audit).await;
            }
            Err(ChangeError::Refused(Refusal::SecretNotFound)) => return Ok(()),
            Err(other) => return Err(other.into()),
        };
        let current = [secret.current];
        let numbers = named.unwrap_or(&current);
        audit.about_versions(name, &numbers.iter().map(|number| number.get()).collect::<Vec<_>>());
        let (numbers, none) = (numbers.to_vec(), self.change_of_versions(&secret, audit)?);
        let command = match change {
            VersionsChange::Delete => ChangeVersions { delete: numbers, ..none },
            VersionsChange::Undelete => ChangeVersions { undelete: numbers, ..none },
            VersionsChange::Destroy => ChangeVersions { destroy: numbers, ..none },
        };
        match self.replica.change(Command::ChangeVersions(command), audit).await {
            Ok(_) | Err(ChangeError::Refused(Refusal::SecretNotFound)) => Ok(()),
            Err(other) => Err(other.into()),
        }
    }

    /// Changes what a secret says of its versions, or makes one that has none yet, as the permit is for.
    ///
    /// # Errors
    /// [`AppError::NotFound`] and [`AppError::Conflict`] when there is no secret to change, or one already.
    pub async fn set_history(
        &self,
        permit: SecretPermit,
        change: HistoryChange,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let creates = permit.name_for(Operation::CreateMetadata).ok();
        let name = match creates {
            Some(name) => name,
            None => permit
                .name_for(Operation::UpdateMetadata)
                .or_else(|_| permit.name_for(Operation::PatchMetadata))?,
        };
        let _lock = self.replica.lock_name(name).await;
        let id = match creates {
            Some(_) => self.sealing.new_id(),
            None => {
                let found = |view: &View| Ok(secrets::get(&**view, name)?.ok_or(Refusal::SecretNotFound)?.id);
                self.replica.consult(found).await?
            }
        };
        let command = Command::SetHistory(SetHistory {
            name: name.clone(),
            id,
            creates: creates.is_some(),
            versions_max: change.versions_max,
            requires_check_and_set: change.requires_check_and_set,
            delete_after: change.delete_after,
            custom_metadata: change.custom_metadata,
        });
        self.replica.change(command, audit).await?;
        Ok(())
    }

    /// The names below a folder (`db/`, or nothing for the topmost), folders among them with a slash, in the order of their
    /// bytes. Blocking: it may read much.
    ///
    /// # Errors
    /// [`AppError::Denied`]; [`AppError::Invalid`] for a folder of too many names.
    pub fn list_folder(&self, principal: &Principal, folder: &str) -> Result<Vec<String>, AppError> {
        if !principal.lists(folder) {
            return Err(hyperion_vault_core::policy::Denied.into());
        }
        let view = self.replica.view();
        let (mut names, mut next): (Vec<String>, String) = (Vec::new(), folder.to_owned());
        loop {
            let chunk = secrets::page_from(&*view, folder, &next, LIST_CHUNK)?;
            let Some(last) = chunk.last() else { return Ok(names) };
            next = after(folder, last.name.as_str());
            for secret in &chunk {
                let name = below(folder, secret.name.as_str());
                if names.last().is_none_or(|known| known != name) {
                    names.push(name.to_owned());
                }
            }
            if names.len() > FOLDER_NAMES_MAX {
                return Err(AppError::Invalid(format!("the folder has more than {FOLDER_NAMES_MAX} names")));
            }
            if chunk.len() < LIST_CHUNK {
                return Ok(names);
            }
        }
    }

    fn versioned(&self, view: &View, name: &SecretName) -> Result<Option<VersionedSecret>, AppError> {
        let Some(secret) = secrets::get(&**view, name)? else { return Ok(None) };
        let now = self.replica.now(view)?;
        let History { settings, mut versions, .. } = versions::history(&**view, &secret, now)?;
        let shown = shown_versions(&settings, &secrets_mount(&**view)?);
        versions.retain(|version| is_shown(version.number, &secret, shown));
        Ok(Some(VersionedSecret { secret, settings, versions, now }))
    }

    async fn open_stored(
        &self,
        view: &View,
        secret: Secret,
        number: VersionNumber,
    ) -> Result<OpenedSecret, AppError> {
        let stored = versions::get(&**view, &secret.name, number)?;
        let stored = stored.ok_or_else(|| {
            AppError::internal(format!("secret {} lacks a version it knows of", secret.name))
        })?;
        self.open_version(secret, number, &stored).await
    }
}

/// The next write enforces an explicit limit, so every stored version is shown. The default stores one more than KV v2 shows.
fn shown_versions(settings: &HistorySettings, mount: &SecretsMount) -> u64 {
    if settings.versions_max.or(mount.versions_max).is_some() { u64::MAX } else { SHOWN_DEFAULT }
}

/// Whether a version is one of the last `shown`, and no pending one.
fn is_shown(number: VersionNumber, secret: &Secret, shown: u64) -> bool {
    let current = secret.current.get();
    number.get() <= current && number.get().saturating_add(shown) > current
}

/// A secret's name below a folder: what follows, up to and with the first slash.
fn below<'a>(folder: &str, name: &'a str) -> &'a str {
    let rest = name.strip_prefix(folder).unwrap_or(name);
    rest.split_inclusive('/').next().unwrap_or(rest)
}

/// The first text after all names that have the same place below `folder` as `name`.
fn after(folder: &str, name: &str) -> String {
    match below(folder, name).strip_suffix('/') {
        // `0` follows the slash.
        Some(inner) => format!("{folder}{inner}0"),
        None => format!("{name}\0"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_passed_over_at_once_and_nothing_with_it() {
        assert_eq!(below("", "db/main/password"), "db/");
        assert_eq!(below("db/", "db/main/password"), "main/");
        assert_eq!(below("db/", "db/password"), "password");
        for (name, next) in [("db/x/y", "db/x/\u{10ffff}"), ("db/x", "db/x")] {
            assert!(after("db/", name).as_str() > next, "{name}");
        }
        for later in ["db/x0", "db/x1"] {
            assert!(after("db/", "db/x/y").as_str() <= later, "{later}");
        }
        for later in ["db/x ", "db/x/y", "db/x0"] {
            assert!(after("db/", "db/x").as_str() <= later, "{later}");
        }
    }
}
