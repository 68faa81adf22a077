//! Stores the next version of a secret as pending, so that a quorum has the password before it is sent to the target
//! database. It replaces a pending version only if that password was refused or discarded.

use minicbor::{Decode, Encode};

use super::version_editor::{self, VersionEditor};
use crate::limits::STORED_VERSIONS_MAX;
use crate::name::{Author, SecretName};
use crate::rotation::{DISCARDED_PASSWORDS_SINCE, PendingVersion, expired};
use crate::secret::{SealedVersion, SecretId, SecretKind, VersionNumber};
use crate::state::feature_level::SETTLED_ROTATION_SINCE;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::{Seconds, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PrepareRotation {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub id: SecretId,
    /// The current version as seen by the proposer. `sealed` is bound to the next version number.
    #[n(2)]
    pub expected: VersionNumber,
    #[n(3)]
    pub sealed: SealedVersion,
    /// As for [`RotateSecret`](super::RotateSecret).
    #[n(4)]
    pub author: Option<Author>,
}

impl PrepareRotation {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let before = match version_editor::expected(rows, &self.name, self.id, self.expected)? {
            Ok(secret) => secret,
            Err(refusal) => return Ok(refusal.outcome()),
        };
        let mut chain = VersionEditor::open(rows, before, now)?;
        if let Err(refusal) = check(&chain, now)? {
            return Ok(refusal.outcome());
        }
        // The count continues, so that a late report about the refused password can't be taken for one about this one.
        let attempts = chain.secret.pending().map_or(0, |refused| refused.attempts);
        let prepared_at = chain.secret.pending().map_or(now, |refused| refused.prepared_at);
        if chain.secret.pending().is_some() {
            chain.forget(self.expected.next())?;
        }
        chain.store_next(&self.sealed, self.author.as_ref())?;
        let marks_unsent = attempts > 0 && chain.has_reached(DISCARDED_PASSWORDS_SINCE);
        let rotation = chain.secret.rotation.get_or_insert_default();
        if marks_unsent {
            rotation.last_attempt_at = None;
        }
        rotation.pending =
            Some(PendingVersion { prepared_at, attempts, attempt_until: None, refused_at: None });
        rotation.next_attempt_at = Some(now);
        Ok(Effect::Pending(Box::new(chain.save()?)).outcome())
    }
}

fn check(chain: &VersionEditor<'_>, now: Timestamp) -> Result<Result<(), Refusal>, StateFault> {
    let secret = &chain.secret;
    // Without a grace period, the superseded version stops counting as soon as the new one is promoted.
    let grows = secret.grace_period > Seconds::ZERO || !chain.has_reached(SETTLED_ROTATION_SINCE);
    Ok(if secret.kind != SecretKind::Automatic {
        Err(Refusal::NotAutomatic)
    } else if secret.target.is_none() {
        Err(Refusal::NoTarget)
    } else if secret.pending().is_some_and(|pending| !pending.is_refused()) {
        Err(Refusal::RotationPending)
    } else if expired(secret.unreadable_from, now) {
        Err(Refusal::VersionDeleted)
    } else if grows && secret.pending().is_none() && chain.counted_versions() >= STORED_VERSIONS_MAX {
        Err(Refusal::TooManyVersions)
    } else {
        Ok(())
    })
}
