//! Stages a batch of versions for a copy of a secret. The proposer has resealed them for the copy's name and ID. All
//! other data is taken from the source when the copy is [finished](super::FinishCopy).

use minicbor::{Decode, Encode};

use super::import_secret::empty_map;
use super::version_editor;
use crate::history::{History, HistorySettings, VersionMetadata};
use crate::limits::MOVED_BYTES_MAX;
use crate::name::SecretName;
use crate::secret::{Hidden, SealedVersion, Secret, SecretId, Version, VersionNumber};
use crate::state::table::{histories, meta, secrets, versions};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::{Seconds, Timestamp};

/// Idempotent: versions that are already staged are skipped. Must run at least once, even if the source has no
/// versions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StageCopy {
    /// The secret to copy. Hidden secrets are addressed by their hidden name.
    #[n(0)]
    pub source: SecretName,
    #[n(1)]
    pub source_id: SecretId,
    /// The destination name.
    #[n(2)]
    pub to: SecretName,
    /// Random ID of the new secret. Must be the same in every command for this copy.
    #[n(3)]
    pub id: SecretId,
    /// How long the staged copy is retained without further progress.
    #[n(4)]
    pub keep_for: Seconds,
    /// At most `COMMAND_ITEMS_MAX`.
    #[n(5)]
    pub versions: Vec<CopiedVersion>,
    /// `Some(true)` if the versions belong to an [`Import`](super::Import). `source` and `source_id` are then unused.
    #[n(6)]
    pub is_import: Option<bool>,
}

/// A source version resealed for the copy, with the same version number.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CopiedVersion {
    #[n(0)]
    pub number: VersionNumber,
    #[n(1)]
    pub sealed: SealedVersion,
}

impl StageCopy {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let (source, known) = match self.source(now, rows)? {
            Ok(found) => found,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        let (before, staged) = self.staged(rows)?;
        let new = self.new_versions(&source, &known, &staged);
        let bytes = new.iter().map(|(metadata, _)| metadata.ciphertext_bytes);
        if bytes.fold(staged.ciphertext_bytes(), u64::saturating_add) > MOVED_BYTES_MAX {
            return Ok(Refusal::SecretTooLarge.outcome());
        }
        self.store(rows, &staged, new)?;
        if before.is_none() {
            meta::count(rows, |counts| counts.secrets += 1)?;
        }
        let stored_versions = versions_of(rows, &staged.name)?;
        let copy = Secret { stored_versions, ..self.copy(&source, staged.name, now) };
        version_editor::save(rows, before.as_ref(), &copy)?;
        Ok(Effect::Done.outcome())
    }

    /// Returns the secret to copy and its history.
    fn source(
        &self,
        now: Timestamp,
        rows: &dyn Rows,
    ) -> Result<Result<(Secret, History), Refusal>, StateFault> {
        if self.is_import == Some(true) {
            return Ok(Ok(self.imported_source(now)));
        }
        let source = match version_editor::same(rows, &self.source, self.source_id)? {
            Ok(source) => source,
            Err(refusal) => return Ok(Err(refusal)),
        };
        if secrets::get(rows, &self.to)?.is_some() {
            return Ok(Err(Refusal::SecretExists));
        }
        let history = versions::history(rows, &source, now)?;
        Ok(Ok((source, history)))
    }

    /// An import has no stored source. It is treated as a secret that consists of this batch.
    fn imported_source(&self, now: Timestamp) -> (Secret, History) {
        let current = self.versions.iter().map(|version| version.number).max().unwrap_or(VersionNumber::NONE);
        let metadata =
            |version: &CopiedVersion| VersionMetadata::new(version.number, &version.sealed, None, None, now);
        let versions = self.versions.iter().map(metadata).collect();
        let history = History { name: self.to.clone(), settings: HistorySettings::default(), versions };
        (Secret { current, ..empty_map(&self.to, self.id, now) }, history)
    }

    /// Returns the staged secret and history, which are `None` and empty for the first batch.
    fn staged(&self, rows: &dyn Rows) -> Result<(Option<Secret>, History), StateFault> {
        let name = self.to.hidden(self.id.as_bytes());
        let history = histories::get(rows, &name)?;
        let before = secrets::get(rows, &name)?;
        let nothing = History { name, settings: HistorySettings::default(), versions: Vec::new() };
        Ok((before, history.unwrap_or(nothing)))
    }

    /// Returns the versions in this batch that exist in the source and are not yet staged.
    fn new_versions(
        &self,
        source: &Secret,
        known: &History,
        staged: &History,
    ) -> Vec<(VersionMetadata, &SealedVersion)> {
        let mut new: Vec<(VersionMetadata, &SealedVersion)> = Vec::new();
        for CopiedVersion { number, sealed } in &self.versions {
            let is_staged =
                staged.version(*number).is_some() || new.iter().any(|(version, _)| version.number == *number);
            let copied = known.version(*number).filter(|version| is_copied(version, source));
            if let Some(version) = copied.filter(|_| !is_staged) {
                new.push((VersionMetadata::new(*number, sealed, None, None, version.created_at), sealed));
            }
        }
        new
    }

    fn store(
        &self,
        rows: &mut dyn RowsMut,
        staged: &History,
        new: Vec<(VersionMetadata, &SealedVersion)>,
    ) -> Result<(), StateFault> {
        let mut history = staged.clone();
        meta::count(rows, |counts| counts.versions += new.len() as u64)?;
        for (metadata, sealed) in new {
            let version =
                Version { sealed: sealed.clone(), created_at: metadata.created_at, expires_at: None };
            versions::add(rows, &staged.name, metadata.number, &version)?;
            history.versions.push(metadata);
        }
        history.versions.sort_by_key(|version| version.number);
        histories::put(rows, Some(staged), &history)
    }

    /// Builds the hidden secret that owns the staged versions. It has no current version, so it can't be read.
    fn copy(&self, source: &Secret, name: SecretName, now: Timestamp) -> Secret {
        let hidden = Hidden {
            since: now,
            by: None,
            until: now.plus(self.keep_for),
            is_copy: true,
            was_protected: None,
        };
        Secret {
            id: self.id,
            name,
            current: VersionNumber::NONE,
            target: None,
            rotation: None,
            unreadable_from: Some(Timestamp::EPOCH),
            hidden: Some(hidden),
            ..source.clone()
        }
    }
}

/// Whether a copy must include `version`. Soft-deleted versions are included; pending and destroyed ones are not.
pub(super) fn is_copied(version: &VersionMetadata, source: &Secret) -> bool {
    version.number <= source.current && !version.is_destroyed
}

fn versions_of(rows: &dyn Rows, name: &SecretName) -> Result<u64, StateFault> {
    Ok(histories::get(rows, name)?.map_or(0, |history| history.versions.len() as u64))
}
