//! Records a successful login to the target with the current version, and retires the fallback versions.

use minicbor::{Decode, Encode};

use super::version_editor::{self, VersionEditor};
use crate::name::SecretName;
use crate::rotation::RotationProgress;
use crate::secret::{SecretId, VersionNumber};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConfirmVersion {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub id: SecretId,
    /// The version used for the login.
    #[n(2)]
    pub expected: VersionNumber,
}

impl ConfirmVersion {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let before = match version_editor::expected(rows, &self.name, self.id, self.expected)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        // The target may have switched to the pending password since the login.
        if before.pending().is_some() {
            return Ok(Refusal::RotationPending.outcome());
        }
        let mut chain = VersionEditor::open(rows, before, now)?;
        chain.settle()?;
        chain.secret.rotation =
            Some(RotationProgress { last_attempt_at: Some(now), ..RotationProgress::default() });
        Ok(Effect::Secret(Box::new(chain.save()?)).outcome())
    }
}
