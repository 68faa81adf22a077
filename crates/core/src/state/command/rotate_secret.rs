//! Rotates an automatic secret in one step, on schedule or on request. Secrets with a target use multi-step rotation
//! instead.

use minicbor::{Decode, Encode};

use super::version_editor::{self, VersionEditor};
use crate::name::{Author, SecretName};
use crate::rotation::expired;
use crate::secret::{SealedVersion, SecretId, SecretKind, VersionNumber};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RotateSecret {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub id: SecretId,
    /// The current version as seen by the proposer. `sealed` is bound to the next version number.
    #[n(2)]
    pub expected: VersionNumber,
    #[n(3)]
    pub sealed: SealedVersion,
    /// The user or scheduler that requested the rotation. Requires feature level
    /// `HISTORY_SINCE`.
    #[n(4)]
    pub author: Option<Author>,
}

impl RotateSecret {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let secret = match version_editor::expected(rows, &self.name, self.id, self.expected)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        if secret.kind != SecretKind::Automatic {
            return Ok(Refusal::NotAutomatic.outcome());
        }
        if secret.target.is_some() {
            return Ok(Refusal::HasTarget.outcome());
        }
        if expired(secret.unreadable_from, now) {
            return Ok(Refusal::VersionDeleted.outcome());
        }
        let mut chain = VersionEditor::open(rows, secret, now)?;
        if let Err(refusal) = chain.advance(&self.sealed, self.author.as_ref())? {
            return Ok(refusal.outcome());
        }
        chain.rotated();
        chain.secret.updated_at = now;
        Ok(Effect::Secret(Box::new(chain.save()?)).outcome())
    }
}
