//! A cached data key, its age and its refresh schedule.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use hyperion_vault_crypto::DataKey;
use tokio::time::Instant;

use super::contact::is_outage;
use crate::provider::KmsError;

/// A key becomes due for a refresh between 60% and 80% of its TTL.
const REFRESH_FROM_PERMILLE: u64 = 600;
const REFRESH_JITTER_PERMILLE: u64 = 200;
/// Pause after a transient failure, which leaves time for several more attempts.
const REFRESH_RETRY_PERMILLE: u64 = 40;

/// A cache entry whose key can be zeroized while the entry is still referenced.
pub(super) struct CachedKey {
    key: Mutex<Option<DataKey>>,
    pub(super) unwrapped_at: Instant,
    /// The age in milliseconds before which no refresh may start.
    refresh_blocked_ms: AtomicU64,
    /// Serializes renewals, and holds the time and error of the last failed one.
    pub(super) renewing: tokio::sync::Mutex<Option<(Instant, KmsError)>>,
}

impl CachedKey {
    pub(super) fn new(key: &DataKey) -> CachedKey {
        let key = Mutex::new(Some(DataKey::from_bytes(key.expose())));
        CachedKey {
            key,
            unwrapped_at: Instant::now(),
            refresh_blocked_ms: AtomicU64::new(0),
            renewing: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn is_fresh(&self, ttl: Duration) -> bool {
        self.unwrapped_at.elapsed() < ttl
    }

    /// Returns whether the caller must refresh the key. `jitter` spreads out keys that were loaded together.
    pub(super) fn start_refresh(&self, ttl: Duration, jitter: u64) -> bool {
        let permille = REFRESH_FROM_PERMILLE + jitter % REFRESH_JITTER_PERMILLE;
        let age_ms = millis(self.unwrapped_at.elapsed());
        let claim = |blocked_ms| (age_ms >= blocked_ms).then_some(u64::MAX);
        age_ms >= millis(ttl).saturating_mul(permille) / 1_000
            && self.refresh_blocked_ms.fetch_update(Ordering::Relaxed, Ordering::Relaxed, claim).is_ok()
    }

    /// Allows another refresh after a pause.
    pub(super) fn retry_refresh_later(&self, ttl: Duration) {
        let pause_ms = millis(ttl).saturating_mul(REFRESH_RETRY_PERMILLE) / 1_000;
        let until_ms = millis(self.unwrapped_at.elapsed()).saturating_add(pause_ms);
        self.refresh_blocked_ms.store(until_ms, Ordering::Relaxed);
    }

    /// Returns the stale key if `error` indicates an outage, or the error otherwise.
    pub(super) fn fallback(&self, error: KmsError) -> Result<DataKey, KmsError> {
        let key = if is_outage(&error) { self.copy() } else { None };
        key.ok_or(error)
    }

    /// Copies the key, or returns `None` if it has been zeroized.
    pub(super) fn copy(&self) -> Option<DataKey> {
        let key = self.key.lock().unwrap_or_else(PoisonError::into_inner);
        key.as_ref().map(|key| DataKey::from_bytes(key.expose()))
    }

    pub(super) fn wipe(&self) {
        self.key.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
