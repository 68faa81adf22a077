//! Retries a pending rotation immediately, skipping the backoff delay.

use minicbor::{Decode, Encode};

use super::version_editor;
use crate::name::SecretName;
use crate::secret::{SecretId, VersionNumber};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ExpediteRotation {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub id: SecretId,
    /// The expected current version, which immediately precedes the pending one.
    #[n(2)]
    pub expected: VersionNumber,
}

impl ExpediteRotation {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let before = match version_editor::expected(rows, &self.name, self.id, self.expected)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        if before.pending().is_none() {
            return Ok(Refusal::NothingPending.outcome());
        }
        let mut secret = before.clone();
        let rotation = secret.rotation.get_or_insert_default();
        rotation.next_attempt_at = Some(rotation.next_attempt_at.map_or(now, |at| at.min(now)));
        version_editor::save(rows, Some(&before), &secret)?;
        Ok(Effect::Pending(Box::new(secret)).outcome())
    }
}
