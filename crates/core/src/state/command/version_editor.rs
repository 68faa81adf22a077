//! Shared logic for commands that change versions. A superseded version stays valid for its grace period and is then
//! retained as a past version or removed.

use crate::auth::SecretsMount;
use crate::history::{History, HistorySettings, VersionMetadata, VersionsMax};
use crate::limits::{FALLBACK_VERSIONS_MAX, STORED_VERSIONS_MAX};
use crate::name::{Author, SecretName};
use crate::rotation::{RotationProgress, expired, next_rotation};
use crate::secret::{SealedVersion, Secret, SecretId, SecretKind, Version, VersionNumber};
use crate::state::feature_level::{
    HISTORY_SINCE, OPTIONAL_ROTATION_SINCE, TARGETS_SINCE, UNDELETE_RESTARTS_SINCE,
};
use crate::state::table::purge_due::{self, PurgeDue};
use crate::state::table::rotation_due::{self, RotationDue};
use crate::state::table::{expiry_due, histories, kv_mounts, meta, secrets, versions};
use crate::state::{Refusal, Rows, RowsMut, StateFault};
use crate::time::{Seconds, Timestamp};

/// Loads a secret and checks its ID.
pub(super) fn same(
    rows: &dyn Rows,
    name: &SecretName,
    id: SecretId,
) -> Result<Result<Secret, Refusal>, StateFault> {
    let found = secrets::get(rows, name)?.filter(|secret| secret.id == id);
    Ok(found.ok_or(Refusal::SecretNotFound))
}

/// Loads a secret and checks its ID and current version.
pub(super) fn expected(
    rows: &dyn Rows,
    name: &SecretName,
    id: SecretId,
    version: VersionNumber,
) -> Result<Result<Secret, Refusal>, StateFault> {
    Ok(same(rows, name, id)?.and_then(|secret| match secret.current {
        current if current != version => Err(Refusal::VersionConflict { current }),
        _ => Ok(secret),
    }))
}

/// Like [`expected`], but also checks that this is the latest attempt on the pending version.
pub(super) fn attempted(
    rows: &dyn Rows,
    name: &SecretName,
    id: SecretId,
    version: VersionNumber,
    attempt: u32,
) -> Result<Result<Secret, Refusal>, StateFault> {
    let found = expected(rows, name, id, version)?;
    Ok(found.and_then(|secret| match secret.pending().map(|pending| pending.attempts) {
        None => Err(Refusal::NothingPending),
        Some(last) if last != attempt => Err(Refusal::AttemptTakenOver),
        Some(_) => Ok(secret),
    }))
}

/// Edits a secret's versions within one command. Version rows are written immediately; the secret, its history and the
/// counts are written by [`VersionEditor::save`].
pub(super) struct VersionEditor<'a> {
    rows: &'a mut dyn RowsMut,
    before: Secret,
    pub(super) secret: Secret,
    /// `None` below feature level `HISTORY_SINCE`, where only version rows are used, for compatibility with older
    /// nodes.
    edit: Option<HistoryEdit>,
    batch: versions::Batch,
    /// Versions added minus versions removed, or `None` if there are neither.
    growth: Option<i64>,
    level: u32,
    now: Timestamp,
}

/// A secret's history during an edit.
struct HistoryEdit {
    expiries_before: histories::Expiries,
    history: History,
    /// Mount-wide settings.
    mount: SecretsMount,
    /// Whether this edit produced a past version, which may exceed the retention limit.
    added_past_version: bool,
}

impl<'a> VersionEditor<'a> {
    /// Writes nothing, so that the command can still be refused.
    pub(super) fn open(
        rows: &'a mut dyn RowsMut,
        secret: Secret,
        now: Timestamp,
    ) -> Result<VersionEditor<'a>, StateFault> {
        let level = meta::feature_level(rows)?;
        let edit = match level {
            HISTORY_SINCE.. => Some(edit(rows, &secret.name)?),
            _ => None,
        };
        let batch = versions::Batch::default();
        Ok(VersionEditor { rows, before: secret.clone(), secret, edit, batch, growth: None, level, now })
    }

    /// Whether the cluster has reached a feature level.
    pub(super) fn has_reached(&self, level: u32) -> bool {
        self.level >= level
    }

    /// Returns `None` below feature level `HISTORY_SINCE`.
    pub(super) fn settings(&mut self) -> Option<&mut HistorySettings> {
        self.edit.as_mut().map(|edit| &mut edit.history.settings)
    }

    /// Total size of all stored versions, or 0 below feature level `HISTORY_SINCE`.
    pub(super) fn ciphertext_bytes(&self) -> u64 {
        self.edit.as_ref().map_or(0, |edit| edit.history.ciphertext_bytes())
    }

    /// Returns the number of versions that count towards [`STORED_VERSIONS_MAX`].
    pub(super) fn counted_versions(&self) -> u64 {
        let Some(edit) = &self.edit else { return self.secret.stored_versions };
        let is_counted = |version: &&VersionMetadata| !version.is_past(&self.secret, self.now);
        edit.history.versions.iter().filter(is_counted).count() as u64
    }

    /// Makes `sealed` the current version, discarding any pending one. The previous version stays valid for the grace
    /// period, if there is one.
    pub(super) fn advance(
        &mut self,
        sealed: &SealedVersion,
        author: Option<&Author>,
    ) -> Result<Result<(), Refusal>, StateFault> {
        let stays = self.counted_versions().saturating_sub(u64::from(self.secret.pending().is_some()));
        if self.secret.grace_period > Seconds::ZERO && stays >= STORED_VERSIONS_MAX {
            return Ok(Err(Refusal::TooManyVersions));
        }
        self.discard_pending()?;
        self.store_next(sealed, author)?;
        self.supersede()?;
        self.settle()?;
        Ok(Ok(()))
    }

    /// Makes a user-supplied target password current as version `number`. The previous version, and a pending version
    /// that may have been applied, are kept as fallbacks until a login verifies a newer one.
    pub(super) fn adopt(
        &mut self,
        (sealed, number): (&SealedVersion, VersionNumber),
        author: Option<&Author>,
    ) -> Result<Result<(), Refusal>, StateFault> {
        if number != self.secret.adopted_number() {
            return Ok(Err(Refusal::VersionConflict { current: self.secret.current }));
        }
        if self.counted_versions() >= STORED_VERSIONS_MAX {
            return Ok(Err(Refusal::TooManyVersions));
        }
        let mut kept = self.secret.fallbacks().to_vec();
        kept.push(self.secret.current);
        if number > self.secret.current.next() {
            self.secret.current = self.secret.current.next();
            kept.push(self.secret.current);
        } else {
            self.discard_pending()?;
        }
        self.store_next(sealed, author)?;
        self.secret.current = self.secret.current.next();
        while kept.len() > FALLBACK_VERSIONS_MAX {
            // Keep the first entry, which is the last password known or assumed to work.
            self.retire(kept.remove(1))?;
        }
        let rotation = self.secret.rotation.get_or_insert_default();
        rotation.fallbacks = Some(kept);
        *rotation = rotation.restarted(self.now);
        Ok(Ok(()))
    }

    /// Stores `sealed` as the version after the current one.
    pub(super) fn store_next(
        &mut self,
        sealed: &SealedVersion,
        author: Option<&Author>,
    ) -> Result<(), StateFault> {
        let number = self.secret.current.next();
        let version = Version { sealed: sealed.clone(), created_at: self.now, expires_at: None };
        self.batch.add(self.rows, &self.secret.name, number, &version)?;
        self.secret.stored_versions += 1;
        if let Some(HistoryEdit { history, mount, .. }) = &mut self.edit {
            let lifetime = history.settings.lifetime(self.secret.kind, mount);
            let metadata = VersionMetadata::new(number, sealed, author, lifetime, self.now);
            history.versions.push(metadata);
        }
        *self.growth.get_or_insert(0) += 1;
        Ok(())
    }

    /// Makes the pending version current and resets its creation time.
    pub(super) fn promote(&mut self) -> Result<(), StateFault> {
        self.supersede()?;
        self.settle()?;
        let number = self.secret.current;
        if let Some(mut promoted) = versions::get(self.rows, &self.secret.name, number)? {
            promoted.created_at = self.now;
            versions::amend(self.rows, &self.secret.name, number, &promoted)?;
        }
        if let Some(version) = self.edit.as_mut().and_then(|edit| edit.history.version_mut(number)) {
            version.created_at = self.now;
        }
        Ok(())
    }

    /// Advances to the next version, which must already be stored, and retires the previous one.
    fn supersede(&mut self) -> Result<(), StateFault> {
        let superseded = self.secret.current;
        self.secret.current = superseded.next();
        self.retire(superseded)
    }

    /// Retires the fallback versions once the target uses a newer password or has been removed.
    pub(super) fn settle(&mut self) -> Result<(), StateFault> {
        let kept = self.secret.rotation.as_mut().and_then(|rotation| rotation.fallbacks.take());
        kept.into_iter().flatten().try_for_each(|number| self.retire(number))
    }

    /// Schedules a superseded version to expire after the grace period.
    fn retire(&mut self, number: VersionNumber) -> Result<(), StateFault> {
        let at = self.now.plus(self.secret.grace_period);
        let Some(edit) = &mut self.edit else { return self.retire_by_row(number, at) };
        // A metadata-only secret has no previous version.
        let Some(version) = edit.history.version_mut(number) else { return Ok(()) };
        version.expires_at = Some(at);
        if at <= self.now || version.is_destroyed {
            version.has_expired = true;
            edit.added_past_version = true;
        }
        Ok(())
    }

    /// Retires a version as nodes without history support do, removing it immediately if there is no grace period.
    fn retire_by_row(&mut self, number: VersionNumber, at: Timestamp) -> Result<(), StateFault> {
        let name = self.secret.name.clone();
        let Some(mut old) = versions::get(self.rows, &name, number)? else { return Ok(()) };
        if self.secret.grace_period == Seconds::ZERO {
            return self.forget(number);
        }
        old.expires_at = Some(at);
        versions::amend(self.rows, &name, number, &old)?;
        expiry_due::put(self.rows, &expiry_due::ExpiryDue { at, name, version: number })
    }

    fn discard_pending(&mut self) -> Result<(), StateFault> {
        let Some(rotation) = self.secret.rotation.as_mut().filter(|rotation| rotation.pending.is_some())
        else {
            return Ok(());
        };
        *rotation = rotation.restarted(self.now);
        self.forget(self.secret.current.next())
    }

    /// Removes a version and its metadata.
    pub(super) fn forget(&mut self, number: VersionNumber) -> Result<(), StateFault> {
        self.remove_value(number)?;
        if let Some(edit) = &mut self.edit {
            edit.history.versions.retain(|version| version.number != number);
        }
        Ok(())
    }

    fn remove_value(&mut self, number: VersionNumber) -> Result<(), StateFault> {
        let Some(stored) = versions::get(self.rows, &self.secret.name, number)? else { return Ok(()) };
        self.batch.remove(self.rows, &self.secret.name, number, stored.sealed.group())?;
        self.secret.stored_versions = self.secret.stored_versions.saturating_sub(1);
        *self.growth.get_or_insert(0) -= 1;
        Ok(())
    }

    /// Marks a version as expired if its deadline is `at` and has passed. Returns whether it did.
    pub(super) fn expire(&mut self, number: VersionNumber, at: Timestamp) -> bool {
        let Some(edit) = &mut self.edit else { return false };
        let version = edit.history.version_mut(number);
        let Some(version) = version.filter(|version| version.due_at() == Some(at) && at <= self.now) else {
            return false;
        };
        version.has_expired = true;
        edit.added_past_version = true;
        true
    }

    /// Soft-deletes a version unless it is already deleted or destroyed.
    pub(super) fn delete(&mut self, number: VersionNumber, author: Option<&Author>) {
        let now = self.now;
        let version = self.settled_version(number);
        if let Some(version) = version.filter(|version| !expired(version.deleted_at, now)) {
            version.deleted_at = Some(now);
            version.deleted_by = author.cloned();
        }
    }

    /// Undeletes a version and restarts its automatic deletion, even if it was not deleted yet. Below feature level
    /// [`UNDELETE_RESTARTS_SINCE`], only a deleted version changes, and it then stays readable.
    pub(super) fn undelete(&mut self, number: VersionNumber) {
        let now = self.now;
        let restarts = self.has_reached(UNDELETE_RESTARTS_SINCE);
        let edit = self.edit.as_ref().filter(|_| restarts);
        let lifetime = edit.and_then(|edit| edit.history.settings.lifetime(self.secret.kind, &edit.mount));
        let version = self.settled_version(number);
        if let Some(version) = version.filter(|version| restarts || expired(version.deleted_at, now)) {
            version.deleted_at = lifetime.map(|lifetime| now.plus(lifetime));
            version.deleted_by = None;
        }
    }

    /// Permanently erases a version's value but keeps its metadata.
    pub(super) fn destroy(
        &mut self,
        number: VersionNumber,
        author: Option<&Author>,
    ) -> Result<(), StateFault> {
        let is_current = number == self.secret.current;
        let Some(version) = self.settled_version(number) else { return Ok(()) };
        version.is_destroyed = true;
        version.deleted_by = author.cloned();
        version.ciphertext_bytes = 0;
        let is_new_past = !is_current && !version.has_expired;
        version.has_expired |= is_new_past;
        if let Some(edit) = &mut self.edit {
            edit.added_past_version |= is_new_past;
        }
        self.remove_value(number)
    }

    /// Returns the metadata of a version that is neither pending nor destroyed.
    fn settled_version(&mut self, number: VersionNumber) -> Option<&mut VersionMetadata> {
        let current = self.secret.current;
        let version = self.edit.as_mut()?.history.version_mut(number)?;
        (!version.is_destroyed && number <= current).then_some(version)
    }

    fn keeps_supplied(&self) -> bool {
        self.has_reached(OPTIONAL_ROTATION_SINCE) && self.secret.keeps_supplied_values()
    }

    /// Nobody chose the limit of a version 1 mount, so there only the secret's own counts.
    fn forbids_past_versions(&self, edit: &HistoryEdit) -> Result<bool, StateFault> {
        if !self.has_reached(VersionsMax::STRICT_ZERO_SINCE)
            || !edit.history.forbids_past_versions(&edit.mount)
        {
            return Ok(false);
        }
        Ok(edit.history.settings.versions_max.is_some()
            || kv_mounts::is_versioned(&*self.rows, &self.secret.name)?)
    }

    /// Protects the versions from `first` on from being displaced by generated ones.
    pub(super) fn mark_supplied(&mut self, first: VersionNumber) {
        if self.keeps_supplied() {
            let versions = self.edit.iter_mut().flat_map(|edit| &mut edit.history.versions);
            versions
                .filter(|version| version.number >= first)
                .for_each(|version| version.is_supplied = Some(true));
        }
    }

    /// Turns rotation on or off. Writes nothing.
    pub(super) fn set_kind(&mut self, kind: SecretKind) -> Result<(), Refusal> {
        match (std::mem::replace(&mut self.secret.kind, kind), kind) {
            (SecretKind::Manual, SecretKind::Automatic) => {
                let lifetime =
                    |edit: &HistoryEdit| edit.history.settings.lifetime(SecretKind::Manual, &edit.mount);
                if expired(self.secret.unreadable_from, self.now) {
                    return Err(Refusal::VersionDeleted);
                }
                if self.secret.unreadable_from.is_some() || self.edit.as_ref().and_then(lifetime).is_some() {
                    return Err(Refusal::LifetimeOnAutomatic);
                }
                self.mark_supplied(VersionNumber::FIRST);
            }
            // The database may accept only the pending password.
            (_, SecretKind::Manual) if self.secret.pending().is_some() => {
                return Err(Refusal::RotationPending);
            }
            _ => {}
        }
        Ok(())
    }

    /// Removes everything that only automatic secrets have.
    pub(super) fn clear_rotation(&mut self) -> Result<(), StateFault> {
        self.settle()?;
        self.secret.rotation_interval = None;
        self.secret.next_rotation_at = None;
        self.secret.target = None;
        self.secret.generator = None;
        self.secret.rotation = None;
        Ok(())
    }

    /// Records a completed rotation and schedules the next one.
    pub(super) fn rotated(&mut self) {
        self.secret.next_rotation_at = next_rotation(self.secret.rotation_interval, self.now);
        // Older nodes don't store this field, so no node may write it until all are upgraded.
        if self.has_reached(TARGETS_SINCE) {
            let done = RotationProgress { last_attempt_at: Some(self.now), ..RotationProgress::default() };
            self.secret.rotation = Some(done);
        }
        if self.has_reached(OPTIONAL_ROTATION_SINCE)
            && let Some(version) = self.settled_version(self.secret.current)
        {
            version.is_supplied = Some(false);
        }
    }

    /// Writes the secret and its history. If the edit produced a past version, first prunes to the retention limit.
    pub(super) fn save(mut self) -> Result<Secret, StateFault> {
        let surplus = match &self.edit {
            Some(edit) if edit.added_past_version => {
                let keeps_supplied = self.keeps_supplied() && !self.forbids_past_versions(edit)?;
                edit.history.surplus(&self.secret, &edit.mount, keeps_supplied, self.level, self.now)
            }
            _ => Vec::new(),
        };
        surplus.into_iter().try_for_each(|number| self.forget(number))?;
        self.save_counts()?;
        if let Some(HistoryEdit { expiries_before, history, .. }) = &self.edit {
            self.secret.unreadable_from = history.unreadable_from(self.secret.current);
            histories::replace(self.rows, expiries_before, history)?;
        }
        save(self.rows, Some(&self.before), &self.secret)?;
        Ok(self.secret)
    }

    fn save_counts(&mut self) -> Result<(), StateFault> {
        self.batch.finish(self.rows)?;
        match self.growth {
            None => Ok(()),
            // A preview must still find damage here, because the growth may differ when the command is applied.
            Some(0) => meta::counts(self.rows).map(|_| ()),
            Some(growth) => meta::count(self.rows, |counts| {
                counts.versions = counts.versions.saturating_add_signed(growth);
            }),
        }
    }
}

fn edit(rows: &dyn Rows, name: &SecretName) -> Result<HistoryEdit, StateFault> {
    let history = match histories::get(rows, name)? {
        Some(stored) => stored,
        None => versions::derive_history(rows, name)?,
    };
    let mount = kv_mounts::settings_for(rows, name)?.unwrap_or_default();
    Ok(HistoryEdit {
        expiries_before: histories::expiries(&history),
        history,
        mount,
        added_past_version: false,
    })
}

/// Replaces `before` with `secret`, which may have a different name, and updates the rotation and purge indexes.
pub(in crate::state) fn save(
    rows: &mut dyn RowsMut,
    before: Option<&Secret>,
    secret: &Secret,
) -> Result<(), StateFault> {
    let old = before.and_then(rotation_entry);
    let new = rotation_entry(secret);
    if old != new {
        old.map_or(Ok(()), |old| rotation_due::remove(rows, &old))?;
        new.map_or(Ok(()), |new| rotation_due::put(rows, &new))?;
    }
    let old = before.and_then(purge_entry);
    let new = purge_entry(secret);
    if old != new {
        old.map_or(Ok(()), |old| purge_due::remove(rows, &old))?;
        new.map_or(Ok(()), |new| purge_due::put(rows, &new))?;
    }
    if let Some(renamed) = before.filter(|before| before.name != secret.name) {
        secrets::remove(rows, &renamed.name)?;
    }
    secrets::put(rows, secret)
}

/// Returns the secret's entry in the rotation index.
pub(super) fn rotation_entry(secret: &Secret) -> Option<RotationDue> {
    let at = secret.due_at()?;
    let overdue_since = secret.next_rotation_at.filter(|due| *due < at);
    Some(RotationDue { at, name: secret.name.clone(), overdue_since })
}

/// Returns a hidden secret's entry in the purge index.
pub(super) fn purge_entry(secret: &Secret) -> Option<PurgeDue> {
    let hidden = secret.hidden.as_ref()?;
    Some(PurgeDue { at: hidden.until, name: secret.name.clone() })
}
