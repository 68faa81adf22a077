//! Derives the records that a partial restore stages for one secret.
//!
//! The history only grows, even beyond the secret's limit, which the next write applies. A version number therefore never
//! names two values. What a history cannot hold, such as a replaced description, is kept in a deleted copy of the secret.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::keys::envelope::Envelopes;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::secrets::templates::{changes_meaning, has_template, is_expandable};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_app::state::replica::request::{insists, notify};
use hyperion_vault_core::history::{History, HistorySettings, VersionMetadata};
use hyperion_vault_core::limits::PAST_VERSIONS_MAX;
use hyperion_vault_core::name::{Author, SecretName};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::secret::{Hidden, Secret, SecretId, SecretKind, Version, VersionNumber};
use hyperion_vault_core::state::content::{ContentRecord, StoredVersion};
use hyperion_vault_core::state::table::{kv_mounts, meta, secrets, versions};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::{AssociatedData, SecretPayload};
use parking_lot::Mutex;

use crate::environments::{BackedUpEnvironments, expands};

type Values = BTreeMap<VersionNumber, Version>;

const PASSWORDS_KEPT: &str = "database passwords that have changed since the backup stay current, because the backup's no \
    longer work; `secret history` lists the earlier ones";

const LIMITS_RESTORED: &str =
    "limits on past versions that have been lowered since the backup are raised again";

const LIMITS_KEPT: &str = "some limits on past versions differ from the backup's and stay, because the backup's could erase \
    versions; a secret's next write applies its limit to the restored versions too, and `secret set --keep` changes it";

const DESTROYED_KEPT: &str =
    "versions that were destroyed after the backup stay destroyed, unless you pass --restore-destroyed";

/// A secret as the backup has it.
pub(super) struct BackedUpSecret {
    secret: Secret,
    history: Option<History>,
    values: Values,
}

impl BackedUpSecret {
    /// Adds the next record of a backup to the last secret in `all`, or begins a new one.
    pub(super) fn group(all: &mut Vec<BackedUpSecret>, record: ContentRecord) {
        match (record, all.last_mut()) {
            (ContentRecord::Secret(secret), _) => {
                all.push(BackedUpSecret { secret: *secret, history: None, values: Values::new() });
            }
            (ContentRecord::History(history), Some(last)) => last.history = Some(*history),
            (ContentRecord::Version(stored), Some(last)) => {
                drop(last.values.insert(stored.number, stored.version))
            }
            _ => {}
        }
    }

    fn history(&self) -> History {
        self.history.clone().unwrap_or_else(|| History {
            name: self.secret.name.clone(),
            settings: HistorySettings::default(),
            versions: self
                .values
                .iter()
                .map(|(number, value)| VersionMetadata::from_version(*number, value))
                .collect(),
        })
    }
}

pub(super) struct Merger<'a> {
    pub(super) replica: &'a Replica,
    pub(super) view: &'a View,
    /// The live projects.
    pub(super) projects: Arc<Vec<Project>>,
    pub(super) backed_up: &'a BackedUpEnvironments,
    /// Decrypts live and backed-up versions. A cached data key would hide that a live version has become unreadable.
    pub(super) uncached: Envelopes,
    /// Encrypts new versions.
    pub(super) envelopes: &'a Envelopes,
    pub(super) entropy: &'a dyn Entropy,
    pub(super) author: Option<Author>,
    /// How long a deleted secret can be undeleted.
    pub(super) retention: Seconds,
    pub(super) restores_destroyed: bool,
    /// Collects the secrets whose value in the backup has been destroyed since.
    pub(super) not_set_back: Mutex<BTreeSet<SecretName>>,
    pub(super) now: Timestamp,
}

/// The history of a secret while it is merged, and the values that the live secret lacks.
struct Draft {
    history: History,
    values: Values,
}

impl Merger<'_> {
    /// Returns the records that soft-delete a live secret.
    pub(super) fn delete(&self, live: &Secret) -> Result<Vec<ContentRecord>, AppError> {
        let history = versions::history(&**self.view, live, self.now)?;
        Ok(Draft { history, values: Values::new() }.into_records(self.deleted(live.clone())?))
    }

    /// Returns the records that bring back a secret, or none if nothing differs or it is an unfinished copy.
    pub(super) async fn restore(&self, old: BackedUpSecret) -> Result<Vec<ContentRecord>, AppError> {
        if old.secret.hidden.is_some() && !old.secret.is_deleted() {
            return Ok(Vec::new());
        }
        self.check_keeps_meaning(&old).await?;
        let Secret { name, id, .. } = &old.secret;
        // The live secret with the same ID may be deleted.
        let live = match secrets::get(&**self.view, &name.visible())? {
            Some(visible) if visible.id == *id => Some(visible),
            _ => secrets::get(&**self.view, &name.hidden(id.as_bytes()))?,
        };
        match live {
            None => Ok(records(old.secret.rescheduled(self.now), old.history, old.values)),
            Some(_) if old.secret.hidden.is_some() => Ok(Vec::new()),
            Some(live) => self.merge(&old, &live).await,
        }
    }

    /// Refuses a value with a `${` if its project has turned references on or off since the backup, or is gone.
    async fn check_keeps_meaning(&self, old: &BackedUpSecret) -> Result<(), AppError> {
        let BackedUpSecret { secret, values, .. } = old;
        let will_expand = expands(&self.projects, &secret.name);
        if will_expand != self.backed_up.was_expanded(&secret.name)
            && secret.hidden.is_none()
            && is_expandable(secret)
            && !insists()
            && let Some(value) = values.get(&secret.current)
            && has_template(&self.uncached.open(secret, secret.current, &value.sealed).await?)
        {
            return Err(changes_meaning(&secret.name, will_expand));
        }
        Ok(())
    }

    async fn merge(&self, old: &BackedUpSecret, live: &Secret) -> Result<Vec<ContentRecord>, AppError> {
        let old_history = old.history();
        let live_history = versions::history(&**self.view, live, self.now)?;
        let mut draft = Draft { history: live_history.clone(), values: Values::new() };
        if old.values.contains_key(&old.secret.current)
            && old_history
                .version(old.secret.current)
                .is_some_and(|wanted| self.stays_destroyed(wanted, &live_history))
        {
            return Ok(self.keep_value(live, draft));
        }
        draft.history.settings = self.history_settings((live, &live_history), (&old.secret, &old_history))?;
        let same_rotation = old.secret.kind == live.kind && old.secret.target == live.target;
        let wanted = old_history.version(old.secret.current);
        let keeps_password = same_rotation && self.has_newer_password(live, &live_history, wanted).await?;
        let up_to = if keeps_password { live.current.min(old.secret.current) } else { old.secret.current };
        self.add_lost_versions(old, &old_history, up_to, live, &mut draft).await?;

        let is_settled = live.pending().is_none() && live.fallbacks().is_empty();
        let live_last = live_history.versions.last().map_or(live.current, |last| last.number);
        let last = draft.history.versions.last().map_or(live_last, |last| last.number);
        let current = if keeps_password {
            notify(PASSWORDS_KEPT);
            live.current
        } else if last > live_last && last == old.secret.current {
            // The backup is ahead of the live secret.
            last
        } else if last == live_last
            && (same_rotation || is_settled)
            && self.has_value(live, &draft, old, wanted).await?
        {
            live.current
        } else {
            let payload = match old.values.get(&old.secret.current) {
                Some(value) => {
                    Some(self.uncached.open(&old.secret, old.secret.current, &value.sealed).await?)
                }
                None => None,
            };
            self.append(&mut draft, live, last.next(), payload.as_ref(), wanted).await?;
            last.next()
        };
        draft.end_other_versions(live, current, self.now);

        let same_settings = same_rotation
            && has_same_settings(&old.secret, live)
            && draft.history.settings == live_history.settings;
        if same_settings && live.hidden.is_none() && draft.history == live_history && draft.values.is_empty()
        {
            return Ok(Vec::new());
        }
        let is_replaced = current != live.current;
        let rotation = live.rotation.clone().filter(|_| same_rotation && !is_replaced);
        let merged = Secret { current, rotation, updated_at: self.now, ..old.secret.clone() };
        let mut staged = draft.into_records(merged.rescheduled(self.now));
        if !same_settings || (is_replaced && self.keeps_no_history(live, &live_history)?) {
            staged.extend(self.deleted_copy(live, live_history).await?);
        }
        Ok(staged)
    }

    /// Returns the backup's settings, but with the live limits on past versions unless the backup's keep all that those do.
    /// The limits of a rotating secret also depend on who supplied each version, and are not compared.
    fn history_settings(
        &self,
        (secret, live): (&Secret, &History),
        (old_secret, old): (&Secret, &History),
    ) -> Result<HistorySettings, AppError> {
        let HistorySettings { versions_max, keep_for, .. } = live.settings;
        let with_live_limits = HistorySettings { versions_max, keep_for, ..old.settings.clone() };
        if with_live_limits == old.settings {
            return Ok(with_live_limits);
        }
        let mount = kv_mounts::settings_for(&**self.view, &secret.name)?.unwrap_or_default();
        let level = meta::feature_level(&**self.view)?;
        let keeps_all = [secret.kind, old_secret.kind] == [SecretKind::Manual; 2]
            && old.versions_max(secret.kind, &mount) >= live.versions_max(secret.kind, &mount)
            && old.keep_for(old_secret.format, &mount, level) >= live.keep_for(secret.format, &mount, level);
        notify(if keeps_all { LIMITS_RESTORED } else { LIMITS_KEPT });
        Ok(if keeps_all { old.settings.clone() } else { with_live_limits })
    }

    /// Whether a version of the backup has been destroyed since. After a full restore, its number may be another version's.
    fn stays_destroyed(&self, backed_up: &VersionMetadata, live: &History) -> bool {
        let same = live.version(backed_up.number).filter(|live| live.created_at == backed_up.created_at);
        !self.restores_destroyed && same.is_some_and(|live| live.is_destroyed)
    }

    /// Leaves a secret as it is, and only undeletes it, because its value in the backup has been destroyed.
    fn keep_value(&self, live: &Secret, unchanged: Draft) -> Vec<ContentRecord> {
        let name = live.name.visible();
        self.not_set_back.lock().insert(name.clone());
        if live.hidden.is_none() {
            return Vec::new();
        }
        unchanged.into_records(
            Secret { name, hidden: None, updated_at: self.now, ..live.clone() }.rescheduled(self.now),
        )
    }

    /// Whether the secret's target has been given a password after the backup's, `wanted`. A restore changes no database, so
    /// making `wanted` current would lock out the clients, and the rotation too.
    async fn has_newer_password(
        &self,
        live: &Secret,
        history: &History,
        wanted: Option<&VersionMetadata>,
    ) -> Result<bool, AppError> {
        let is_newer = history.version(live.current).zip(wanted).is_some_and(|(current, wanted)| {
            current.created_at > wanted.created_at && current.deleted_at.is_none()
        });
        Ok(live.target.is_some() && is_newer && self.live_value(live).await?.is_some())
    }

    /// Adds the backup's versions that the live secret has lost, or can no longer decrypt.
    async fn add_lost_versions(
        &self,
        old: &BackedUpSecret,
        old_history: &History,
        up_to: VersionNumber,
        live: &Secret,
        draft: &mut Draft,
    ) -> Result<(), AppError> {
        for metadata in old_history.versions.iter().filter(|version| version.number <= up_to) {
            let number = metadata.number;
            let Some(value) = old.values.get(&number) else { continue };
            match versions::get(&**self.view, &live.name, number)? {
                None if self.stays_destroyed(metadata, &draft.history) => {
                    notify(DESTROYED_KEPT);
                    continue;
                }
                None => {
                    draft.history.versions.retain(|other| other.number != number);
                    draft.history.versions.push(metadata.clone());
                }
                Some(stored)
                    if stored.sealed != value.sealed
                        && stored.sealed.nonce == value.sealed.nonce
                        && draft.history.version(number).is_some()
                        && self.try_open(live, number, &stored).await?.is_none()
                        && self.try_open(live, number, value).await?.is_some() => {}
                Some(_) => continue,
            }
            draft.values.insert(number, value.clone());
        }
        draft.history.versions.sort_by_key(|version| version.number);
        Ok(())
    }

    /// Whether the live current version has the value and the state of the backup's, `wanted`.
    async fn has_value(
        &self,
        live: &Secret,
        draft: &Draft,
        old: &BackedUpSecret,
        wanted: Option<&VersionMetadata>,
    ) -> Result<bool, AppError> {
        let stored = match draft.values.get(&live.current) {
            Some(repaired) => Some(repaired.clone()),
            None => versions::get(&**self.view, &live.name, live.current)?,
        };
        let backed_up = old.values.get(&old.secret.current);
        let Some((stored, backed_up)) = stored.as_ref().zip(backed_up) else {
            return Ok(stored.is_none() && backed_up.is_none());
        };
        let deleted_at = |version: Option<&VersionMetadata>| version.and_then(|version| version.deleted_at);
        if deleted_at(draft.history.version(live.current)) != deleted_at(wanted) {
            return Ok(false);
        }
        if live.current == old.secret.current && stored.sealed.nonce == backed_up.sealed.nonce {
            return Ok(true);
        }
        let Some(current) = self.try_open(live, live.current, stored).await? else {
            return Ok(false);
        };
        let wanted = self.uncached.open(&old.secret, old.secret.current, &backed_up.sealed).await?;
        let encode = |payload: &SecretPayload| payload.encode().map_err(AppError::internal);
        Ok(encode(&current)?.expose() == encode(&wanted)?.expose())
    }

    /// Returns `None` for a value that cannot be decrypted, which must not stop the restore that replaces it. An outage of
    /// the KMS is an error, because it says nothing about the value.
    async fn try_open(
        &self,
        secret: &Secret,
        number: VersionNumber,
        value: &Version,
    ) -> Result<Option<SecretPayload>, AppError> {
        match self.uncached.open(secret, number, &value.sealed).await {
            Err(outage @ AppError::Unavailable { .. }) => Err(outage),
            opened => Ok(opened.ok()),
        }
    }

    /// Returns the current value of a live secret, unless it is destroyed or cannot be decrypted.
    async fn live_value(&self, live: &Secret) -> Result<Option<SecretPayload>, AppError> {
        let Some(stored) = versions::get(&**self.view, &live.name, live.current)? else { return Ok(None) };
        self.try_open(live, live.current, &stored).await
    }

    /// Adds a version with the state of `source`. Without a payload, it is a destroyed one.
    async fn append(
        &self,
        draft: &mut Draft,
        secret: &Secret,
        number: VersionNumber,
        payload: Option<&SecretPayload>,
        source: Option<&VersionMetadata>,
    ) -> Result<(), AppError> {
        let mut ciphertext_bytes = 0;
        if let Some(payload) = payload {
            let aad = AssociatedData { secret_id: &secret.id, name: &secret.name.visible(), version: number };
            let sealed = self.envelopes.seal(self.view, &aad, payload).await?;
            ciphertext_bytes = sealed.ciphertext.len() as u64;
            draft.values.insert(number, Version { sealed, created_at: self.now, expires_at: None });
        }
        draft.history.versions.push(VersionMetadata {
            number,
            created_at: self.now,
            author: self.author.clone(),
            expires_at: None,
            deleted_at: source.and_then(|source| source.deleted_at),
            ciphertext_bytes,
            has_expired: false,
            is_destroyed: payload.is_none(),
            deleted_by: source.and_then(|source| source.deleted_by.clone()),
            is_supplied: source.and_then(|source| source.is_supplied),
            // The restore is a change of its own.
            change: None,
        });
        Ok(())
    }

    /// Whether the next write would erase a value that someone has stored.
    fn keeps_no_history(&self, live: &Secret, history: &History) -> Result<bool, AppError> {
        let mount = kv_mounts::settings_for(&**self.view, &live.name)?.unwrap_or_default();
        Ok(live.kind == SecretKind::Manual && history.versions_max(live.kind, &mount).get() == 0)
    }

    /// Returns a deleted secret with the settings and the current value of `live`.
    async fn deleted_copy(&self, live: &Secret, history: History) -> Result<Vec<ContentRecord>, AppError> {
        let mut id = [0; 16];
        self.entropy.fill(&mut id);
        let copy = self.deleted(Secret { id: SecretId::from_bytes(id), rotation: None, ..live.clone() })?;
        let source = history.version(live.current).cloned();
        let mut draft = Draft { history: History { versions: Vec::new(), ..history }, values: Values::new() };
        if source.is_some() {
            let payload = self.live_value(live).await?;
            self.append(&mut draft, &copy, live.current, payload.as_ref(), source.as_ref()).await?;
        }
        Ok(draft.into_records(copy))
    }

    fn deleted(&self, secret: Secret) -> Result<Secret, AppError> {
        let was_protected = self.replica.deletion_mark(self.view, &secret.name)?;
        let until = self.now.plus(self.retention);
        let hidden =
            Hidden { since: self.now, by: self.author.clone(), until, is_copy: false, was_protected };
        Ok(Secret { name: secret.name.hidden(secret.id.as_bytes()), hidden: Some(hidden), ..secret })
    }
}

impl Draft {
    /// If `current` replaces the live version, ends the grace periods of all others, because the end of one would prune the
    /// history. Then drops the oldest versions that no history has room for.
    fn end_other_versions(&mut self, live: &Secret, current: VersionNumber, now: Timestamp) {
        let versions = &mut self.history.versions;
        for version in versions.iter_mut().filter(|version| version.number != current) {
            if current != live.current
                || (self.values.contains_key(&version.number) && version.number < current)
            {
                expire(version, now);
            }
        }
        let past = versions.iter().filter(|version| version.has_expired).map(|version| version.number);
        let dropped = Vec::from_iter(past.rev().skip(usize::from(PAST_VERSIONS_MAX)));
        versions.retain(|version| !dropped.contains(&version.number));
        self.values.retain(|number, _| !dropped.contains(number));
    }

    fn into_records(self, secret: Secret) -> Vec<ContentRecord> {
        let Draft { history, values } = self;
        let secret = Secret {
            stored_versions: history.versions.iter().filter(|version| !version.is_destroyed).count() as u64,
            unreadable_from: history.unreadable_from(secret.current),
            ..secret
        };
        let history = History { name: secret.name.clone(), ..history };
        records(secret, Some(history), values)
    }
}

fn expire(version: &mut VersionMetadata, now: Timestamp) {
    version.expires_at = Some(version.expires_at.map_or(now, |at| at.min(now)));
    version.has_expired = true;
}

/// Compares the settings other than the kind and the target.
fn has_same_settings(one: &Secret, other: &Secret) -> bool {
    one.description == other.description
        && one.rotation_interval == other.rotation_interval
        && one.grace_period == other.grace_period
        && one.generator == other.generator
}

fn records(secret: Secret, history: Option<History>, values: Values) -> Vec<ContentRecord> {
    let name = secret.name.clone();
    let mut records = vec![ContentRecord::Secret(Box::new(secret))];
    records.extend(history.map(Box::new).map(ContentRecord::History));
    for (number, version) in values {
        records.push(ContentRecord::Version(Box::new(StoredVersion { name: name.clone(), number, version })));
    }
    records
}
