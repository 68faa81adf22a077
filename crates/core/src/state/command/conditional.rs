//! A secret write with preconditions that are checked when it is applied.

use minicbor::decode::Error;
use minicbor::{Decode, Decoder, Encode};

use super::{Command, EngineCommand, KeyCommand, KeyUse, TimeCommand};
use crate::auth::SettingKind;
use crate::name::{Author, SecretName};
use crate::secret::{Secret, SecretId, VersionNumber};
use crate::state::apply::dispatch;
use crate::state::table::receipts::{self, IdempotencyKey, Receipt};
use crate::state::table::{meta, restore, secrets, versions};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

/// The number of [`Command::Conditional`] in the encoding.
pub(super) const COMMAND_NUMBER: u32 = 80;

/// Applies `command` only if the conditions hold.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Conditional {
    #[cbor(n(0), decode_with = "decode_unnested")]
    pub command: Box<Command>,
    /// The [`meta::settings_revision`] at which the write was authorized. It must still be current.
    #[n(1)]
    pub settings_revision: Option<u64>,
    /// Must not have a receipt yet. One is stored if the command is applied.
    #[n(2)]
    pub key: Option<IdempotencyKey>,
    #[n(3)]
    pub expected: Option<ExpectedSecret>,
    /// Set only once the cluster has a key ring.
    #[n(4)]
    pub keys: Option<KeyUse>,
    /// Set if the command was prepared while cluster time stood still at this time. A rewind invalidates its dates.
    #[n(5)]
    pub not_before: Option<Timestamp>,
    /// Whom the change log names, if the command has no author of its own.
    #[n(6)]
    pub author: Option<Author>,
    /// Set for a write that was checked together with other secrets. It advances the settings revision, so that of two
    /// such writes the second is checked again.
    #[n(7)]
    pub is_exclusive: Option<bool>,
}

/// A version check for commands that don't have their own.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ExpectedSecret {
    #[n(0)]
    name: SecretName,
    #[n(1)]
    id: SecretId,
    #[n(2)]
    current: VersionNumber,
}

impl From<&Secret> for ExpectedSecret {
    fn from(secret: &Secret) -> ExpectedSecret {
        ExpectedSecret { name: secret.name.clone(), id: secret.id, current: secret.current }
    }
}

impl From<Command> for Conditional {
    /// Keeps any conditions that the command already has.
    fn from(command: Command) -> Conditional {
        match command {
            Command::Conditional(conditional) => conditional,
            other => Conditional {
                command: Box::new(other),
                settings_revision: None,
                key: None,
                expected: None,
                keys: None,
                not_before: None,
                author: None,
                is_exclusive: None,
            },
        }
    }
}

/// Rejects nesting before descending, so that no input can overflow the stack.
fn decode_unnested<C>(decoder: &mut Decoder<'_>, context: &mut C) -> Result<Box<Command>, Error> {
    let mut ahead = decoder.clone();
    ahead.array()?;
    if ahead.u32()? == COMMAND_NUMBER {
        return Err(Error::message("nested conditional command"));
    }
    decoder.decode_with(context)
}

impl Conditional {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if let Some(revision) = self.settings_revision
            && revision != meta::settings_revision(rows)?
        {
            return Ok(Refusal::SettingsChanged.outcome());
        }
        if let Some(time) = self.not_before
            && meta::clock(rows)? < time
        {
            return Ok(Refusal::TimeRewound.outcome());
        }
        let Some(key) = self.key else { return self.apply_if_unchanged(now, rows) };
        let has_custom_metadata = matches!(*self.command, Command::SetHistory(_));
        if let Some(earlier) = receipts::get(rows, &key, now)? {
            let is_second_step = earlier.key == key && has_custom_metadata && !earlier.has_custom_metadata;
            if !is_second_step {
                return Ok(Refusal::IdempotencyKeyUsed.outcome());
            }
        }
        let outcome = self.apply_if_unchanged(now, rows)?;
        let (secret, pending) = match &outcome {
            Outcome::Applied(Effect::Secret(secret) | Effect::Versions(secret)) => (secret, None),
            Outcome::Applied(Effect::Pending(secret)) => {
                (secret, versions::get(rows, &secret.name, secret.current.next())?)
            }
            _ => return Ok(outcome),
        };
        let receipt = Receipt {
            key,
            expires_at: now.plus(receipts::KEPT_FOR),
            secret: (**secret).clone(),
            has_custom_metadata,
            last_restore: restore::get(rows)?.last.map(|last| last.id),
            pending_nonce: pending.map(|version| version.sealed.nonce),
        };
        receipts::sweep(rows, now)?;
        receipts::put(rows, &receipt)?;
        Ok(outcome)
    }

    fn apply_if_unchanged(&self, now: Timestamp, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        if let Some(expected) = &self.expected {
            let Some(secret) = secrets::get(rows, &expected.name)?.filter(|secret| secret.id == expected.id)
            else {
                return Ok(Refusal::SecretNotFound.outcome());
            };
            if secret.current != expected.current {
                return Ok(Refusal::VersionConflict { current: secret.current }.outcome());
            }
        }
        dispatch(&self.command, now, rows)
    }
}

impl Command {
    /// The command without its conditions.
    #[must_use]
    pub fn inner(&self) -> &Command {
        match self {
            Command::Conditional(conditional) => &conditional.command,
            other => other,
        }
    }

    /// Whether this writes a new value, and is refused unless the secret is at the version that its proposer saw.
    #[must_use]
    pub fn is_versioned_write(&self) -> bool {
        match self.inner() {
            Command::CreateSecret(_) => true,
            Command::UpdateSecret(update) => update.sealed.is_some(),
            _ => false,
        }
    }

    /// Whether this can invalidate a versioned write in a way that the write's version check misses. The exceptions are
    /// listed, so that a new command is safe by default. None of them may change a role, a group or a mount, because
    /// cached permissions rely on that.
    pub(in crate::state) fn may_change_settings(&self) -> bool {
        if self.token_issue().is_some_and(|issue| issue.changes_existing_entity())
            || matches!(self, Command::Conditional(Conditional { is_exclusive: Some(true), .. }))
        {
            return true;
        }
        !self.is_versioned_write()
            && !matches!(self.inner(), Command::PutClusterSetting(put) if put.setting.kind() == SettingKind::Destination)
            && !matches!(self.inner(), Command::Batch(batch) if batch.only_moves_access_events())
            && !matches!(
                self.inner(),
                Command::RotateSecret(_)
                    | Command::DeleteSecret(_)
                    | Command::RemoveExpired(_)
                    | Command::RewrapKeys(_)
                    | Command::Keys(KeyCommand::Reseal(_) | KeyCommand::Branch(_))
                    | Command::StoreRecoveryCopies(_)
                    | Command::TouchTokens(_)
                    | Command::ChangeFacts(_)
                    | Command::KeepChanges(_)
                    | Command::Health(_)
                    | Command::Time(TimeCommand::Settle(_))
                    | Command::Engine(
                        EngineCommand::ChangeRows(_)
                            | EngineCommand::ChangeRowsFor(..)
                            | EngineCommand::ReleaseLeases(_)
                            | EngineCommand::QueueRevocations(_)
                    )
                    | Command::AnchorAuditHead(_)
                    | Command::IssueServiceToken(_)
                    | Command::LoginWithSecretId(_)
                    | Command::PutOneTime(_)
                    | Command::TakeOneTime(_)
                    | Command::RaiseFeatureLevel(_)
            )
    }
}

#[cfg(test)]
#[path = "conditional_tests.rs"]
mod tests;
