//! Shares: values passed to another person through a one-time code.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::limits::CREDENTIAL_BYTES_MAX;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::{OneTimeCode, Plaintext};
use zeroize::Zeroizing;

pub use crate::one_time::{FoundOneTime, parse_code};

use crate::error::AppError;
use crate::one_time::{IssuedOneTime, Kind, NewOneTime, OneTimeStore, SHARE_PATH};
use crate::replica::Replica;

const LIFETIME_MAX: Seconds = Seconds::new(7 * 86_400);
const LIFETIME_DEFAULT: Seconds = Seconds::new(86_400);

/// A value to be shared.
pub struct NewShare {
    value: Plaintext,
    lifetime: Seconds,
}

impl NewShare {
    pub fn parse(value: Plaintext, lifetime: Option<Seconds>) -> Result<NewShare, AppError> {
        if value.is_empty() || value.len() > CREDENTIAL_BYTES_MAX {
            return Err(AppError::Invalid(format!("value must have from 1 to {CREDENTIAL_BYTES_MAX} bytes")));
        }
        let lifetime = lifetime.unwrap_or(LIFETIME_DEFAULT);
        if lifetime == Seconds::ZERO || lifetime > LIFETIME_MAX {
            let max = LIFETIME_MAX.get();
            return Err(AppError::Invalid(format!("expires_in_secs must be from 1 to {max}")));
        }
        Ok(NewShare { value, lifetime })
    }
}

/// The code to send to the recipient, and its expiry time.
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

    /// Encrypts a value and returns the only copy of its code. Any valid token may create a share.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if the storage limit for unopened values is reached.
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
            created_by: maker.token.as_str(),
            wrapped_accessor: None,
        };
        let IssuedOneTime { code, info } = self.0.put(new, None, Some(audit)).await?;
        Ok(Share { code, expires_at: info.created_at.plus(info.ttl) })
    }

    /// Looks up a share by code. The caller must count `None` as a failed guess.
    pub async fn find(&self, code: &OneTimeCode) -> Result<Option<FoundOneTime>, AppError> {
        self.0.find(code).await
    }

    /// Removes the share from the replicated state and then returns its value.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if another request opened it first.
    pub async fn open(&self, found: FoundOneTime, audit: &mut AuditContext) -> Result<Plaintext, AppError> {
        self.0.remove(&found.row, audit).await?.then_some(found.content).ok_or_else(invalid_error)
    }
}

/// The error for an unknown, expired or used code. It does not reveal which.
#[must_use]
pub fn invalid_error() -> AppError {
    AppError::NotFound("the code is invalid or has already been used")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn validates_size_and_lifetime() {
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
