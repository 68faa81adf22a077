//! Makes secret writes safe to retry, with idempotency keys.

use std::sync::OnceLock;
use std::time::Duration;

use hyperion_vault_calendar::Instant;

use super::ClientError;

pub(super) const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// Half of the time for which the cluster remembers a key.
const RETRIED_FOR_MAX: Duration = Duration::from_secs(300);

/// One write across all its attempts.
pub(super) struct KeyedWrite {
    pub(super) key: String,
    started: Instant,
    /// Address and failure of the first attempt that may have been applied.
    unconfirmed: OnceLock<(String, String)>,
}

impl KeyedWrite {
    /// Returns `None` if the system has no randomness. The write is then sent only once.
    pub(super) fn new() -> Option<KeyedWrite> {
        let mut random = [0; 16];
        rustls::crypto::aws_lc_rs::default_provider().secure_random.fill(&mut random).ok()?;
        let key = format!("{:032x}", u128::from_be_bytes(random));
        Some(KeyedWrite { key, started: Instant::now(), unconfirmed: OnceLock::new() })
    }

    pub(super) fn note_unconfirmed(&self, address: &str, why: &str) {
        self.unconfirmed.get_or_init(|| (address.to_owned(), why.to_owned()));
    }

    pub(super) fn may_be_applied(&self) -> bool {
        self.unconfirmed.get().is_some()
    }

    /// Whether another attempt could apply the write twice.
    pub(super) fn is_expired(&self) -> bool {
        self.may_be_applied() && self.started.elapsed() > RETRIED_FOR_MAX
    }

    /// After an unconfirmed attempt, only a response that follows the lookup of the key settles the outcome.
    pub(super) fn final_error(&self, error: ClientError) -> ClientError {
        match self.unconfirmed.get().cloned() {
            Some((address, why)) if !matches!(error.status(), Some(400 | 404 | 409)) => {
                ClientError::Unconfirmed { address, why: format!("{why}; the retry failed: {error}") }
            }
            _ => error,
        }
    }
}
