//! Computes the value of a secret's next version.

use hyperion_vault_core::history::VersionState;
use hyperion_vault_core::secret::{Secret, SecretFormat, VersionNumber};
use hyperion_vault_core::state::table::versions;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::{Plaintext, SecretPayload};

use super::key_history::check_rollback;
use super::{KeyChanges, NO_SUCH_VERSION, NewSecretValue, SecretMap, Secrets};
use crate::error::AppError;
use crate::ports::View;

/// The source of the next version's value.
pub(super) enum ValueSource {
    Given(NewSecretValue),
    /// A merge patch for the current map.
    Patch(SecretMap),
    Keys(KeyChanges),
    /// The value of an earlier version.
    Earlier(VersionNumber),
    /// The current map, with one key as it was in an earlier version.
    EarlierKey {
        number: VersionNumber,
        key: String,
        must_differ: bool,
    },
}

impl ValueSource {
    /// Returns whether the value is computed from a stored version.
    pub(super) fn is_derived(&self) -> bool {
        match self {
            ValueSource::Given(payload) => payload.needs_current(),
            ValueSource::Patch(_)
            | ValueSource::Keys(_)
            | ValueSource::Earlier(_)
            | ValueSource::EarlierKey { .. } => true,
        }
    }

    /// Checks that the new value matches the secret's format.
    pub(super) fn check_format(&self, format: SecretFormat) -> Result<(), AppError> {
        let own = match self {
            ValueSource::Given(payload) => payload.format(),
            ValueSource::Patch(_) | ValueSource::Keys(_) => SecretFormat::Map,
            ValueSource::EarlierKey { .. } if format != SecretFormat::Map => {
                return Err(AppError::Invalid("only a map has keys; roll back the whole secret".to_owned()));
            }
            ValueSource::Earlier(_) | ValueSource::EarlierKey { .. } => return Ok(()),
        };
        if own == format {
            return Ok(());
        }
        Err(AppError::Invalid(match format {
            SecretFormat::Opaque => "the secret's format is opaque; specify value".to_owned(),
            SecretFormat::UserPass => {
                "the secret's format is userpass; specify username and password".to_owned()
            }
            SecretFormat::Map => "the secret's format is map: it takes data".to_owned(),
        }))
    }
}

/// Checks that the secret can be rolled back to this version.
pub(super) fn check_earlier(
    view: &View,
    secret: &Secret,
    number: VersionNumber,
    now: Timestamp,
) -> Result<(), AppError> {
    let history = versions::history(&**view, secret, now)?;
    match history.version(number).map(|version| version.state(secret, now)) {
        Some(VersionState::InGrace | VersionState::Past) => Ok(()),
        Some(VersionState::Current) => {
            Err(AppError::Conflict("this is already the current version".to_owned()))
        }
        Some(VersionState::Deleted) => {
            Err(AppError::Conflict("this version is deleted: undelete it first".to_owned()))
        }
        Some(VersionState::Pending | VersionState::Destroyed) | None => Err(NO_SUCH_VERSION),
    }
}

impl Secrets {
    async fn current_map(&self, view: &View, secret: &Secret) -> Result<Plaintext, AppError> {
        match self.open_current(view, secret.clone()).await?.payload {
            SecretPayload::Map(map) => Ok(map),
            _ => Err(AppError::internal("cannot patch a value that is not a map")),
        }
    }

    pub(super) async fn next_payload(
        &self,
        view: &View,
        secret: &Secret,
        next: &ValueSource,
    ) -> Result<SecretPayload, AppError> {
        match next {
            ValueSource::Given(payload) if payload.needs_current() => {
                let current = self.open_current(view, secret.clone()).await?.payload;
                payload.carry_over(Some(&current))
            }
            ValueSource::Given(payload) => payload.carry_over(None),
            ValueSource::Patch(patch) => {
                Box::pin(self.refuse_removal_of_inherited(view, &secret.name, patch)).await?;
                Ok(SecretPayload::Map(patch.merged_into(&self.current_map(view, secret).await?)?))
            }
            ValueSource::Keys(changes) => {
                Ok(SecretPayload::Map(changes.applied_to(&self.current_map(view, secret).await?)?))
            }
            ValueSource::Earlier(number) => self.open_retained(view, secret, *number).await,
            ValueSource::EarlierKey { number, key, must_differ } => {
                let current = self.open_current(view, secret.clone()).await?.payload;
                let earlier = self.open_retained(view, secret, *number).await?;
                check_rollback(&current, &earlier, key, *must_differ)?;
                let (SecretPayload::Map(current), SecretPayload::Map(earlier)) = (&current, &earlier) else {
                    return Err(AppError::internal("cannot roll back a key of a value that is not a map"));
                };
                Ok(SecretPayload::Map(KeyChanges::restoring(key, earlier)?.applied_to(current)?))
            }
        }
    }

    /// Decrypts a version that the history in `view` lists as readable.
    pub(super) async fn open_retained(
        &self,
        view: &View,
        secret: &Secret,
        number: VersionNumber,
    ) -> Result<SecretPayload, AppError> {
        let version = versions::get(&**view, &secret.name, number)?
            .ok_or_else(|| AppError::internal("a retained version is missing from storage"))?;
        self.envelopes.open(secret, number, &version.sealed).await
    }
}
