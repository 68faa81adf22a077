//! Shares: values that a person hands over through a one-time code.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::limits::MATERIAL_BYTES_MAX;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::{OneTimeCode, Plaintext};
use zeroize::Zeroizing;

pub use crate::one_time::{FoundOneTime, parse_code};

use crate::error::AppError;
use crate::one_time::{IssuedOneTime, Kind, NewOneTime, OneTimeStore, SHARE_PATH};
use crate::replica::Replica;

/// Longest life of a share.
const LIFETIME_MAX: Seconds = Seconds::new(7 * 86_400);
/// That of one whose maker doesn't say.
const LIFETIME_DEFAULT: Seconds = Seconds::new(86_400);

/// A value to be shared.
pub struct NewShare {
    value: Plaintext,
    lifetime: Seconds,
}

impl NewShare {
    /// # Errors
    /// [`AppError::Invalid`] names the field and the rule.
    pub fn parse(value: Plaintext, lifetime: Option<Seconds>) -> Result<NewShare, AppError> {
        if value.is_empty() || value.len() > MATERIAL_BYTES_MAX {
            return Err(AppError::Invalid(format!("value must have from 1 to {MATERIAL_BYTES_MAX} bytes")));
        }
        let lifetime = lifetime.unwrap_or(LIFETIME_DEFAULT);
        if lifetime == Seconds::ZERO || lifetime > LIFETIME_MAX {
            let max = LIFETIME_MAX.get();
            return Err(AppError::Invalid(format!("expires_in_secs must be from 1 to {max}")));
        }
        Ok(NewShare { value, lifetime })
    }
}

/// What the one who shares a value hands on.
pub struct Share {
    pub code: Zeroizing<String>,
    pub expires_at: Timestamp,
}

pub struct Shares(OneTimeStore);

impl Shares {
    #[must_use]
    pub fn new(replica: Arc<Replica>, entropy: Arc<dyn Entropy>) -> Shares {
        Shares(OneTimeStore { replica, entropy, kind: Kind::Share })
    }

    /// Seals a value and answers with its code, this once. Any token that counts may.
    ///
    /// # Errors
    /// [`AppError::Conflict`] when too much waits to be opened.
    pub async fn create(
        &self,
        maker: &Principal,
        new: NewShare,
        audit: &mut AuditContext,
    ) -> Result<Share, AppError> {
        let new = NewOneTime {
            content: &new.value,
            ttl: new.lifetime,
            path: SHARE_PATH,
            made_by: maker.token.as_str(),
            wrapped_accessor: None,
        };
        let IssuedOneTime { code, info } = self.0.put(new, None, Some(audit)).await?;
        Ok(Share { code, expires_at: info.created_at.plus(info.ttl) })
    }

    /// The share that the code opens; absent where there is none, or none any more. The caller counts that as a guess.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] when it can't be made sure of.
    pub async fn find(&self, code: &OneTimeCode) -> Result<Option<FoundOneTime>, AppError> {
        self.0.find(code).await
    }

    /// Takes the share out of the state, of all nodes at once, and only then answers with its value.
    ///
    /// # Errors
    /// [`AppError::NotFound`] when another was first.
    pub async fn open(&self, found: FoundOneTime, audit: &mut AuditContext) -> Result<Plaintext, AppError> {
        self.0.remove(&found.row, audit).await?.then_some(found.content).ok_or_else(not_valid)
    }
}

/// What the holder of a code that opens nothing is told, whatever the reason.
#[must_use]
pub fn not_valid() -> AppError {
    AppError::NotFound("the code is not valid or was used already")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_share_has_a_value_and_lives_a_week_at_most() {
        let parse = |bytes: usize, secs: Option<u64>| {
            NewShare::parse(Plaintext::from(vec![7; bytes]), secs.map(Seconds::new))
                .map(|new| new.lifetime.get())
        };
        assert_eq!(parse(1, None), Ok(86_400));
        assert_eq!(parse(65_536, Some(604_800)), Ok(604_800));
        for (bytes, secs) in [(0, None), (65_537, None), (1, Some(0)), (1, Some(604_801))] {
            assert!(matches!(parse(bytes, secs), Err(AppError::Invalid(_))), "{bytes} {secs:?}");
        }
    }
}
