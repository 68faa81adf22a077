//! Records a failed rotation and schedules a retry. The current and pending versions are kept.

use minicbor::{Decode, Encode};

use super::version_editor;
use crate::limits::RETRY_AFTER_MS_MAX;
use crate::name::SecretName;
use crate::rotation::RotationFault;
use crate::secret::{Secret, SecretId, SecretKind, VersionNumber};
use crate::state::feature_level::SETTLED_ROTATION_SINCE;
use crate::state::table::meta;
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FailRotation {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub id: SecretId,
    /// The expected current version.
    #[n(2)]
    pub expected: VersionNumber,
    /// Number of the failed attempt, or `None` if the rotation failed before storing a pending version.
    #[n(3)]
    pub attempt: Option<u32>,
    #[n(4)]
    pub fault: RotationFault,
    /// Clamped to [`RETRY_AFTER_MS_MAX`].
    #[n(5)]
    pub retry_after_ms: u64,
    /// `Some(true)` if the database does not have the pending password, cannot get it any more, and may have logged it.
    /// The next attempt then uses another.
    #[n(6)]
    pub discards_password: Option<bool>,
}

impl FailRotation {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let before = match self.failed(rows)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        let mut secret = before.clone();
        let rotation = secret.rotation.get_or_insert_default();
        rotation.failures = rotation.failures.saturating_add(1);
        rotation.last_fault = Some(self.fault);
        rotation.next_attempt_at = Some(now.plus_ms(self.retry_after_ms.min(RETRY_AFTER_MS_MAX)));
        let is_discarded =
            self.discards_password == Some(true) || self.fault == RotationFault::PasswordRefused;
        match &mut rotation.pending {
            Some(_) if !is_discarded && self.may_still_reach_the_database(rows)? => {}
            Some(pending) => {
                pending.attempt_until = None;
                pending.refused_at = is_discarded.then_some(now);
            }
            None => rotation.last_attempt_at = Some(now),
        }
        version_editor::save(rows, Some(&before), &secret)?;
        Ok(Effect::Pending(Box::new(secret)).outcome())
    }

    /// A statement can still execute after the client has timed out or lost its connection.
    fn may_still_reach_the_database(&self, rows: &dyn Rows) -> Result<bool, StateFault> {
        let is_open = matches!(self.fault, RotationFault::TimedOut | RotationFault::Unreachable);
        Ok(is_open && meta::feature_level(rows)? >= SETTLED_ROTATION_SINCE)
    }

    fn failed(&self, rows: &dyn RowsMut) -> Result<Result<Secret, Refusal>, StateFault> {
        if let Some(attempt) = self.attempt {
            return version_editor::attempted(rows, &self.name, self.id, self.expected, attempt);
        }
        let found = version_editor::expected(rows, &self.name, self.id, self.expected)?;
        Ok(found.and_then(|secret| match secret {
            secret if secret.kind != SecretKind::Automatic => Err(Refusal::NotAutomatic),
            secret if secret.pending().is_some() => Err(Refusal::RotationPending),
            secret => Ok(secret),
        }))
    }
}
