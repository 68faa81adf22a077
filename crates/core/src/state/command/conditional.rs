//! A secret write with preconditions that are checked when it is applied.

use minicbor::decode::Error;
use minicbor::{Decode, Decoder, Encode};

use super::Command;
use crate::state::apply::dispatch;
use crate::state::table::meta;
use crate::state::table::receipts::{self, IdempotencyKey, Receipt};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

/// The number of [`Command::Conditional`] in the encoding.
const COMMAND_NUMBER: u32 = 80;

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
        let Some(key) = self.key else { return dispatch(&self.command, now, rows) };
        let has_custom_metadata = matches!(*self.command, Command::SetHistory(_));
        if let Some(earlier) = receipts::get(rows, &key, now)? {
            let is_second_step = earlier.key == key && has_custom_metadata && !earlier.has_custom_metadata;
            if !is_second_step {
                return Ok(Refusal::IdempotencyKeyUsed.outcome());
            }
        }
        let outcome = dispatch(&self.command, now, rows)?;
        if let Outcome::Applied(Effect::Secret(secret) | Effect::Versions(secret)) = &outcome {
            let (expires_at, secret) = (now.plus(receipts::KEPT_FOR), (**secret).clone());
            receipts::sweep(rows, now)?;
            receipts::put(rows, &Receipt { key, expires_at, secret, has_custom_metadata })?;
        }
        Ok(outcome)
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
    /// listed, so that a new command is safe by default.
    pub(in crate::state) fn may_change_settings(&self) -> bool {
        !self.is_versioned_write()
            && !matches!(
                self.inner(),
                Command::RotateSecret(_)
                    | Command::DeleteSecret(_)
                    | Command::RemoveExpired(_)
                    | Command::RewrapKeys(_)
                    | Command::TouchTokens(_)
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
