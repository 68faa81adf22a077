//! Updates a secret's versioning settings and custom metadata, or creates a metadata-only secret.

use minicbor::{Decode, Encode};

use super::Setting;
use super::version_editor::{self, VersionEditor};
use crate::history::{CustomMetadata, History, HistorySettings, VersionsMax};
use crate::name::SecretName;
use crate::secret::{Secret, SecretFormat, SecretId, SecretKind, VersionNumber};
use crate::state::table::{histories, meta, secrets};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::{Seconds, Timestamp};

/// Fields set to `None` are left unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetHistory {
    #[n(0)]
    pub name: SecretName,
    /// ID of the secret to update or create.
    #[n(1)]
    pub id: SecretId,
    /// Whether to create a manual map secret with no versions. Fails if the secret exists.
    #[n(2)]
    pub creates: bool,
    /// After the limit is lowered, excess versions are pruned the next time a version becomes a past version.
    #[n(3)]
    pub versions_max: Option<Setting<VersionsMax>>,
    #[n(4)]
    pub requires_check_and_set: Option<bool>,
    /// Applies only to future versions of manual secrets.
    #[n(5)]
    pub delete_after: Option<Setting<Seconds>>,
    #[n(6)]
    pub custom_metadata: Option<MetadataChange>,
}

/// An update to a secret's custom metadata.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MetadataChange {
    /// Replaces all entries.
    #[n(0)]
    Replace(#[n(0)] CustomMetadata),
    /// Removes the listed keys and inserts the given entries, leaving the others unchanged.
    #[n(1)]
    Merge(#[n(0)] CustomMetadata, #[n(1)] Vec<String>),
}

impl SetHistory {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let changed = if self.creates { self.create(now, rows)? } else { self.change(now, rows)? };
        Ok(match changed {
            Ok(secret) => Effect::Secret(Box::new(secret)).outcome(),
            Err(refusal) => refusal.outcome(),
        })
    }

    fn create(&self, now: Timestamp, rows: &mut dyn RowsMut) -> Result<Result<Secret, Refusal>, StateFault> {
        if secrets::get(rows, &self.name)?.is_some() {
            return Ok(Err(Refusal::SecretExists));
        }
        let mut settings = HistorySettings::default();
        if let Err(refusal) = self.apply_to(&mut settings, SecretKind::Manual) {
            return Ok(Err(refusal));
        }
        let history = History { name: self.name.clone(), settings, versions: Vec::new() };
        let secret = self.secret(&history, now);
        histories::put(rows, None, &history)?;
        version_editor::save(rows, None, &secret)?;
        meta::count(rows, |counts| counts.secrets += 1)?;
        Ok(Ok(secret))
    }

    fn change(&self, now: Timestamp, rows: &mut dyn RowsMut) -> Result<Result<Secret, Refusal>, StateFault> {
        let before = match version_editor::same(rows, &self.name, self.id)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let kind = before.kind;
        let mut chain = VersionEditor::open(rows, before, now)?;
        if let Some(settings) = chain.settings()
            && let Err(refusal) = self.apply_to(settings, kind)
        {
            return Ok(Err(refusal));
        }
        chain.secret.updated_at = now;
        Ok(Ok(chain.save()?))
    }

    fn apply_to(&self, settings: &mut HistorySettings, kind: SecretKind) -> Result<(), Refusal> {
        if kind == SecretKind::Automatic && matches!(self.delete_after, Some(Setting::Set(_))) {
            return Err(Refusal::LifetimeOnAutomatic);
        }
        if let Some(versions_max) = &self.versions_max {
            versions_max.apply_to(&mut settings.versions_max);
        }
        if let Some(requires) = self.requires_check_and_set {
            settings.requires_check_and_set = requires;
        }
        if let Some(lifetime) = &self.delete_after {
            lifetime.apply_to(&mut settings.delete_after);
        }
        if let Some(change) = &self.custom_metadata {
            settings.custom_metadata = change.apply_to(&settings.custom_metadata)?;
        }
        Ok(())
    }

    fn secret(&self, history: &History, now: Timestamp) -> Secret {
        Secret {
            id: self.id,
            name: self.name.clone(),
            kind: SecretKind::Manual,
            format: SecretFormat::Map,
            description: None,
            current: VersionNumber::NONE,
            stored_versions: 0,
            rotation_interval: None,
            grace_period: Seconds::ZERO,
            next_rotation_at: None,
            created_at: now,
            updated_at: now,
            target: None,
            generator: None,
            rotation: None,
            unreadable_from: history.unreadable_from(VersionNumber::NONE),
            hidden: None,
        }
    }
}

impl MetadataChange {
    /// Returns `metadata` with this change.
    pub fn apply_to(&self, metadata: &CustomMetadata) -> Result<CustomMetadata, Refusal> {
        match self {
            MetadataChange::Replace(metadata) => Ok(metadata.clone()),
            MetadataChange::Merge(set, removed) => {
                metadata.merged(set, removed).map_err(|_| Refusal::TooMuchMetadata)
            }
        }
    }
}
