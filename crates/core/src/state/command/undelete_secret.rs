//! Restores a soft-deleted secret under its original name.

use minicbor::{Decode, Encode};

use super::secret_rows;
use crate::name::SecretName;
use crate::rotation::next_rotation;
use crate::secret::Secret;
use crate::state::table::secrets;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UndeleteSecret {
    /// The hidden name.
    #[n(0)]
    pub hidden: SecretName,
}

impl UndeleteSecret {
    /// Fails if the name is in use.
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(before) = secrets::get(rows, &self.hidden)?.filter(Secret::is_deleted) else {
            return Ok(Refusal::SecretNotFound.outcome());
        };
        let name = before.name.visible();
        if secrets::get(rows, &name)?.is_some() {
            return Ok(Refusal::SecretExists.outcome());
        }
        let secret = resume_schedule(Secret { name, hidden: None, ..before.clone() }, now);
        secret_rows::rename(rows, &before, &secret)?;
        Ok(Effect::Secret(Box::new(secret)).outcome())
    }
}

/// Restarts the schedule, since catching up on missed rotations would immediately replace the undeleted value. If the
/// target's password is uncertain, schedules an attempt right away.
pub(super) fn resume_schedule(mut secret: Secret, now: Timestamp) -> Secret {
    secret.next_rotation_at = next_rotation(secret.rotation_interval, now);
    let has_target = secret.target.is_some();
    if let Some(rotation) = &mut secret.rotation {
        let is_unsettled = rotation.pending.is_some() || rotation.fallbacks.is_some();
        rotation.next_attempt_at = (has_target && is_unsettled).then_some(now);
    }
    secret
}
