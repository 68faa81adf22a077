//! When fetched credentials are replaced, and how long they remain in use if that fails.

use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials;

use crate::CredentialError;

/// Credentials are replaced this long before they expire, or halfway there if that is later.
const EXPIRY_MARGIN: Duration = Duration::from_secs(5 * 60);
/// How long credentials without an expiry are used.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(15 * 60);
/// A signed request must reach AWS before its credentials expire.
const TIME_LEFT_MIN: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct Held {
    pub(crate) credentials: Credentials,
    replace_at: SystemTime,
    expires_at: SystemTime,
    has_logged_failure: bool,
}

impl Held {
    pub(crate) fn new(credentials: Credentials) -> Held {
        let now = now();
        let expires_at = credentials.expiry().unwrap_or(now + LIFETIME_DEFAULT);
        let replace_at = now + reuse_time(expires_at.duration_since(now).unwrap_or_default());
        Held { credentials, replace_at, expires_at, has_logged_failure: false }
    }

    pub(crate) fn is_due(&self) -> bool {
        now() >= self.replace_at
    }

    pub(crate) fn is_valid(&self) -> bool {
        now() + TIME_LEFT_MIN < self.expires_at
    }

    pub(crate) fn after_failed_refresh(&mut self, error: CredentialError) -> Result<Held, CredentialError> {
        if self.is_valid() {
            if !std::mem::replace(&mut self.has_logged_failure, true) {
                tracing::warn!(%error, "failed to refresh the AWS credentials; they remain in use until they expire");
            }
            return Ok(self.clone());
        }
        Err(match error {
            // A source that has worked before is configured, so even a silent metadata service is an outage.
            CredentialError::NoMetadataService(cause) | CredentialError::Failed(cause) => {
                CredentialError::Unavailable(cause)
            }
            other => other,
        })
    }
}

fn reuse_time(left: Duration) -> Duration {
    left.saturating_sub(EXPIRY_MARGIN).max(left / 2)
}

#[expect(clippy::disallowed_methods, reason = "the SDK states expiry in system time")]
fn now() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: credentials were replaced in their last 30 s, so a short outage of their source failed every call.
    #[test]
    fn credentials_are_replaced_well_before_they_expire() {
        let reuse_secs = |left| reuse_time(Duration::from_secs(left)).as_secs();
        assert_eq!([3_600, 400, 0].map(reuse_secs), [3_300, 200, 0]);
    }

    #[test]
    fn credentials_outlast_a_failed_refresh_until_they_expire() {
        let outage = CredentialError::Unavailable(String::new());
        let refusal = CredentialError::Refused(String::new());
        for (error, expected) in [
            (outage.clone(), &outage),
            (CredentialError::NoMetadataService(String::new()), &outage),
            (CredentialError::Failed(String::new()), &outage),
            (refusal.clone(), &refusal),
        ] {
            let expiring = |at| {
                let mut held = Held::new(Credentials::new("a", "b", None, Some(at), "test"));
                held.after_failed_refresh(error.clone()).err()
            };
            assert_eq!(expiring(now() + LIFETIME_DEFAULT), None);
            assert_eq!(expiring(now()).as_ref(), Some(expected));
        }
    }
}
