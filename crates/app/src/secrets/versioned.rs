//! KV v2 operations, which read, delete, undelete and destroy versions by number.

use hyperion_vault_audit::{AuditContext, SeenVersion};
use hyperion_vault_core::auth::SecretsMount;
use hyperion_vault_core::history::{History, HistorySettings, VersionMetadata, VersionState, VersionsMax};
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation, Principal, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretFormat, VersionNumber};
use hyperion_vault_core::state::command::{ChangeVersions, MetadataChange, SetHistory, Setting};
use hyperion_vault_core::state::table::{histories, kv_mounts, meta, secrets, versions};
use hyperion_vault_core::state::{Command, Refusal};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::SecretPayload;

use super::resolved::is_resolved_version;
use super::{OpenedSecret, Secrets};
use crate::error::AppError;
use crate::limits::memory;
use crate::ports::View;
use crate::state::replica::ChangeError;

/// Number of versions listed if neither the secret nor the mount sets a limit.
const VISIBLE_VERSIONS_DEFAULT: u64 = 10;
/// Maximum entries in a folder listing.
const FOLDER_NAMES_MAX: usize = 100_000;
/// Page size for scanning the state.
const LIST_CHUNK: usize = 500;

/// A secret with its version metadata.
pub struct VersionedSecret {
    pub secret: Secret,
    pub settings: HistorySettings,
    /// The versions visible to clients, oldest first.
    pub versions: Vec<VersionMetadata>,
    /// The time of the lookup.
    pub now: Timestamp,
}

/// The result of looking up a version.
pub struct FoundVersion {
    pub seen: SeenVersion,
    pub metadata: VersionMetadata,
    pub settings: HistorySettings,
    /// `None` if the version is deleted or destroyed.
    pub payload: Option<SecretPayload>,
    /// The time until an automatic secret is due for rotation.
    pub rotates_in: Option<Seconds>,
}

/// The properties of a secret that determine how it can be updated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretState {
    pub format: SecretFormat,
    /// Whether there is a current version to read.
    pub is_readable: bool,
}

/// An operation on specific versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionsChange {
    Delete,
    Undelete,
    Destroy,
}

/// An update to a secret's history settings. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HistoryChange {
    pub versions_max: Option<Setting<VersionsMax>>,
    pub requires_check_and_set: Option<bool>,
    pub delete_after: Option<Setting<Seconds>>,
    pub custom_metadata: Option<MetadataChange>,
}

impl Secrets {
    /// Returns whether the secret exists in the local state.
    pub fn exists(&self, name: &SecretName) -> Result<bool, AppError> {
        Ok(secrets::exists(&*self.replica.view(), name)?)
    }

    /// Looks up a secret's format and readability in the local state.
    pub fn state(&self, name: &SecretName) -> Result<Option<SecretState>, AppError> {
        let view = self.replica.view();
        let Some(secret) = secrets::get(&*view, name)? else { return Ok(None) };
        let is_readable = self.is_readable(&view, &secret)?;
        Ok(Some(SecretState { format: secret.format, is_readable }))
    }

    /// Returns whether writes must specify the version that they replace.
    pub fn requires_check_and_set(&self, name: &SecretName) -> Result<bool, AppError> {
        let view = self.replica.view();
        Ok(mount_settings(&view, name)?.requires_check_and_set
            || histories::settings(&*view, name)?.requires_check_and_set)
    }

    /// Returns how many past versions of `secret` are kept, according to its own settings and those of its mount.
    pub fn versions_max(&self, secret: &Secret) -> Result<VersionsMax, AppError> {
        let view = self.replica.view();
        let history = versions::history(&*view, secret, self.replica.now(&view)?)?;
        Ok(history.versions_max(secret.kind, &mount_settings(&view, &secret.name)?))
    }

    /// Returns how long a replaced version outlasts [`Secrets::versions_max`], if the secret keeps history by age.
    pub fn retention_period(&self, secret: &Secret) -> Result<Option<Seconds>, AppError> {
        let view = self.replica.view();
        let history = versions::history(&*view, secret, self.replica.now(&view)?)?;
        let level = meta::feature_level(&*view)?;
        Ok(history.keep_for(secret.format, &mount_settings(&view, &secret.name)?, level))
    }

    /// Reads a version, by default the current one. Returns `None` if the secret or version does not exist. With a
    /// permit for [`Operation::ReadSubkeys`], the caller must disclose only the keys.
    pub async fn read_version(
        &self,
        permit: SecretPermit,
        number: Option<VersionNumber>,
    ) -> Result<Option<FoundVersion>, AppError> {
        let view = self.replica.view();
        let name = permit.name_for(Action::Read).or_else(|_| permit.name_for(Operation::ReadSubkeys))?;
        let Some(secret) = secrets::get(&*view, name)? else { return Ok(None) };
        let now = self.replica.now(&view)?;
        let number = number.unwrap_or(secret.current);
        let Some((settings, metadata)) = versions::describe(&*view, name, number, now)? else {
            return Ok(None);
        };
        // Skip the mount lookup for the current version, which most reads request.
        let is_visible = number == secret.current
            || is_visible(
                number,
                &secret,
                visible_versions(&settings, &mount_settings(&view, &secret.name)?),
            );
        if !is_visible {
            return Ok(None);
        }
        memory::reserve_values(metadata.ciphertext_bytes).await?;
        let seen =
            SeenVersion { secret: secret.id, number, is_generated: metadata.is_supplied == Some(false) };
        let rotates_in = secret.next_rotation_at.map(|at| at.since(now));
        let payload = match metadata.state(&secret, now) {
            VersionState::Current => {
                let version = self.readable_version(&view, &secret)?;
                Some(self.serve_current(secret, &version).await?.payload)
            }
            state if state.is_readable() => Some(self.open_stored(&view, secret, number).await?.payload),
            _ => None,
        };
        Ok(Some(FoundVersion { seen, metadata, settings, payload, rotates_in }))
    }

    /// Returns a secret's metadata and version history.
    pub fn read_history(&self, permit: &SecretPermit) -> Result<Option<VersionedSecret>, AppError> {
        self.versioned(&self.replica.view(), permit.name_for(Operation::ReadMetadata)?)
    }

    /// Returns the history settings of a secret that the caller has just written.
    pub fn history_settings(&self, name: &SecretName) -> Result<HistorySettings, AppError> {
        Ok(histories::settings(&*self.replica.view(), name)?)
    }

    /// Soft-deletes the current version, if there is one.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if a rotation target may be using the version.
    pub async fn delete_current(
        &self,
        permit: SecretPermit,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.name_for(Operation::DeleteCurrent)?;
        self.apply_version_change(name, VersionsChange::Delete, None, audit).await
    }

    /// Deletes, undeletes or destroys versions, skipping missing ones. Undeleting a version of a soft-deleted secret
    /// also undeletes the secret.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if a rotation target may be using one of the versions.
    pub async fn change_versions(
        &self,
        permit: SecretPermit,
        change: VersionsChange,
        numbers: &[VersionNumber],
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        if numbers.len() > COMMAND_ITEMS_MAX {
            return Err(AppError::Invalid(format!("specify at most {COMMAND_ITEMS_MAX} versions")));
        }
        if numbers.iter().any(|number| is_resolved_version(*number)) {
            let message = "this is the version of a resolved environment; name a version of its stored map";
            return Err(AppError::Invalid(message.to_owned()));
        }
        let name = permit.name_for(match change {
            VersionsChange::Delete => Operation::DeleteVersions,
            VersionsChange::Undelete => Operation::UndeleteVersions,
            VersionsChange::Destroy => Operation::DestroyVersions,
        })?;
        self.apply_version_change(name, change, Some(numbers), audit).await
    }

    /// Defaults to the current version if `named` is `None`.
    async fn apply_version_change(
        &self,
        name: &SecretName,
        change: VersionsChange,
        named: Option<&[VersionNumber]>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_name(name).await;
        let found =
            self.replica.check_state(|view| Ok(secrets::get(&**view, name)?.ok_or(Refusal::SecretNotFound)?));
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
        audit.set_affected_versions(name, &numbers.iter().map(|number| number.get()).collect::<Vec<_>>());
        let numbers = numbers.to_vec();
        let none = self.empty_version_change(&secret, audit)?;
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

    /// Updates a secret's history settings, or creates a secret without versions, depending on the permit.
    ///
    /// # Errors
    /// [`AppError::NotFound`] when updating a missing secret, or [`AppError::Conflict`] when creating an existing one.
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
            Some(_) => self.envelopes.new_id(),
            None => {
                let found = |view: &View| Ok(secrets::get(&**view, name)?.ok_or(Refusal::SecretNotFound)?.id);
                self.replica.check_state(found).await?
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

    /// Lists a folder such as `db/` in byte order, with a trailing slash on subfolders. An empty string selects the
    /// root. The list begins after the entry `previous`.
    ///
    /// # Errors
    /// [`AppError::Denied`] without list permission, or [`AppError::Invalid`] if the folder has too many entries.
    pub async fn list_folder(
        &self,
        principal: &Principal,
        folder: &str,
        previous: Option<&str>,
        limit: Option<usize>,
    ) -> Result<Vec<String>, AppError> {
        if !principal.can_list(folder) {
            return Err(principal.list_denial(folder).into());
        }
        let view = self.replica.view();
        let mut names: Vec<String> = Vec::new();
        let mut next =
            previous.map_or_else(|| folder.to_owned(), |entry| after(folder, &format!("{folder}{entry}")));
        loop {
            let chunk = secrets::names_from(&*view, principal.scope(folder), &next, LIST_CHUNK)?;
            let Some(last) = chunk.last() else { return Ok(names) };
            next = after(folder, last);
            for secret in &chunk {
                let name = below(folder, secret);
                if names.last().is_none_or(|known| known != name) {
                    names.push(name.to_owned());
                }
            }
            names.truncate(limit.unwrap_or(usize::MAX));
            if names.len() > FOLDER_NAMES_MAX {
                return Err(AppError::Invalid(format!("the folder has more than {FOLDER_NAMES_MAX} names")));
            }
            if chunk.len() < LIST_CHUNK || Some(names.len()) == limit {
                return Ok(names);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Removes the secrets whose current version is deleted from a listing of `folder`, and returns at most `limit`
    /// entries. Subfolders stay, whatever they contain.
    pub async fn without_deleted(
        &self,
        mount: &Mount,
        folder: &str,
        entries: Vec<String>,
        limit: Option<usize>,
    ) -> Result<Vec<String>, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut kept = Vec::new();
        for (index, entry) in entries.into_iter().enumerate() {
            let name = mount.name(&format!("{folder}{entry}")).ok().filter(|_| !entry.ends_with('/'));
            if !name.map_or(Ok(false), |name| is_current_deleted(&view, &name, now))? {
                kept.push(entry);
            }
            if Some(kept.len()) == limit {
                break;
            }
            if index % LIST_CHUNK == LIST_CHUNK - 1 {
                tokio::task::yield_now().await;
            }
        }
        Ok(kept)
    }

    fn versioned(&self, view: &View, name: &SecretName) -> Result<Option<VersionedSecret>, AppError> {
        let Some(secret) = secrets::get(&**view, name)? else { return Ok(None) };
        let now = self.replica.now(view)?;
        let History { settings, mut versions, .. } = versions::history(&**view, &secret, now)?;
        let visible = visible_versions(&settings, &mount_settings(view, name)?);
        versions.retain(|version| is_visible(version.number, &secret, visible));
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
            AppError::internal(format!("secret {} is missing a version listed in its history", secret.name))
        })?;
        self.open_version(secret, number, &stored).await
    }
}

fn mount_settings(view: &View, name: &SecretName) -> Result<SecretsMount, AppError> {
    Ok(kv_mounts::settings_for(&**view, name)?.unwrap_or_default())
}

/// The next write enforces an explicit limit, so every stored version is visible. The default stores more than KV v2 shows.
fn visible_versions(settings: &HistorySettings, mount: &SecretsMount) -> u64 {
    if settings.versions_max.or(mount.versions_max).is_some() { u64::MAX } else { VISIBLE_VERSIONS_DEFAULT }
}

fn is_current_deleted(view: &View, name: &SecretName, now: Timestamp) -> Result<bool, AppError> {
    let Some(secret) = secrets::get(&**view, name)? else { return Ok(false) };
    let current = versions::describe(&**view, name, secret.current, now)?;
    Ok(current.and_then(|(_, version)| version.deleted_at).is_some_and(|at| at <= now))
}

/// Returns whether a version is among the latest `visible` and is not pending.
fn is_visible(number: VersionNumber, secret: &Secret, visible: u64) -> bool {
    let current = secret.current.get();
    number.get() <= current && number.get().saturating_add(visible) > current
}

/// Returns the first path segment after `folder`, including any trailing slash.
fn below<'a>(folder: &str, name: &'a str) -> &'a str {
    let rest = name.strip_prefix(folder).unwrap_or(name);
    rest.split_inclusive('/').next().unwrap_or(rest)
}

/// Returns the scan position that skips the folder entry containing `name`.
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
    fn scan_skips_subfolder_contents() {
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
