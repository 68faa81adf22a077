//! Tracks whether the provider is responding, which decides how long stale keys are kept.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::provider::{KmsError, Outage};

/// Minimum interval between provider probes while the cache holds stale keys.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Returns whether the error means that the provider is down. Throttling does not count.
pub(super) fn is_outage(error: &KmsError) -> bool {
    matches!(error, KmsError::Unavailable { outage, .. } if *outage != Outage::Throttled)
}

/// Tracks when the provider last responded.
#[derive(Default)]
pub(super) struct ProviderContact(Mutex<LastContact>);

#[derive(Default)]
struct LastContact {
    reached_at: Option<Instant>,
    probed_at: Option<Instant>,
}

impl ProviderContact {
    /// Records the time of contact unless the result indicates an outage, and returns the result unchanged.
    pub(super) fn record<T>(&self, result: Result<T, KmsError>) -> Result<T, KmsError> {
        if !result.as_ref().err().is_some_and(is_outage) {
            self.lock().reached_at = Some(Instant::now());
        }
        result
    }

    pub(super) fn reached_since(&self, since: Instant) -> bool {
        self.lock().reached_at.is_some_and(|at| at >= since)
    }

    /// Returns `true` at most once per `PROBE_INTERVAL`.
    pub(super) fn try_start_probe(&self) -> bool {
        let mut last = self.lock();
        let is_due = last.probed_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL);
        if is_due {
            last.probed_at = Some(Instant::now());
        }
        is_due
    }

    fn lock(&self) -> MutexGuard<'_, LastContact> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
