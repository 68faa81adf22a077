//! Soft-deletes a secret by moving it to a hidden name for the retention period. The original name can be reused
//! immediately.

use minicbor::{Decode, Encode};

use super::secret_rows;
use super::version_editor::VersionEditor;
use crate::limits::MOVED_BYTES_MAX;
use crate::name::{Author, SecretName};
use crate::secret::{Hidden, Secret, SecretId, VersionNumber};
use crate::state::table::secrets;
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::{Seconds, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct HideSecret {
    #[n(0)]
    pub name: SecretName,
    /// If set, the secret must have this ID.
    #[n(1)]
    pub id: Option<SecretId>,
    /// If set, the secret must be at this version.
    #[n(2)]
    pub expected: Option<VersionNumber>,
    /// How long the secret can be undeleted.
    #[n(3)]
    pub keep_for: Seconds,
    #[n(4)]
    pub author: Option<Author>,
    /// See [`Hidden::was_protected`].
    #[n(5)]
    pub is_protected: Option<bool>,
}

impl HideSecret {
    /// Returns the secret as it was before deletion. Pass its ID to [`SecretName::hidden`] to get the hidden name.
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let found = match self.found(rows)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        let name = found.name.hidden(found.id.as_bytes());
        if secrets::get(rows, &name)?.is_some() {
            return Ok(Refusal::SecretExists.outcome());
        }
        let chain = VersionEditor::open(rows, found, now)?;
        if chain.ciphertext_bytes() > MOVED_BYTES_MAX {
            return Ok(Refusal::SecretTooLarge.outcome());
        }
        // Saving creates the history row if the secret doesn't have one yet.
        let before = chain.save()?;
        let hidden = Hidden {
            since: now,
            by: self.author.clone(),
            until: now.plus(self.keep_for),
            is_copy: false,
            was_protected: self.is_protected,
        };
        secret_rows::rename(rows, &before, &Secret { name, hidden: Some(hidden), ..before.clone() })?;
        Ok(Effect::Secret(Box::new(before)).outcome())
    }

    fn found(&self, rows: &dyn Rows) -> Result<Result<Secret, Refusal>, StateFault> {
        let found = secrets::get(rows, &self.name)?.filter(|secret| secret.hidden.is_none());
        Ok(match found {
            Some(secret) if self.id.is_some_and(|id| id != secret.id) => Err(Refusal::SecretNotFound),
            Some(secret) if self.expected.is_some_and(|expected| expected != secret.current) => {
                Err(Refusal::VersionConflict { current: secret.current })
            }
            Some(secret) => Ok(secret),
            None => Err(Refusal::SecretNotFound),
        })
    }
}
