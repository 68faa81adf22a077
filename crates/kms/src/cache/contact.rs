//! Tracks the provider's recent answers, which decide what happens to a key beyond its TTL.

use std::collections::HashMap;
use std::time::Duration;

use hyperion_vault_calendar::Instant;

use crate::provider::KmsError;

/// Minimum interval between provider probes while the cache holds stale keys.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a failed call stands for an ongoing outage. Longer than the time from one failed probe to the next.
const OUTAGE_EVIDENCE_TTL: Duration = Duration::from_secs(10);
/// How long the provider must work before stale keys are erased. A provider that has just returned often throttles.
const RECOVERY_PERIOD: Duration = Duration::from_secs(30);
/// Maximum number of master keys whose refusals are tracked separately.
const REFUSED_KEYS_MAX: usize = 64;

/// The hash of a master key's ID and version.
pub(super) type MasterKeyHash = u64;

#[derive(Default)]
pub(super) struct ProviderContact {
    answered_at: Option<Instant>,
    unavailable_at: Option<Instant>,
    /// Whether the latest call found the provider down or throttling.
    is_unavailable: bool,
    /// The latest refusal for each master key. `None` stands for all of them.
    refused_at: HashMap<Option<MasterKeyHash>, Instant>,
    probed_at: Option<Instant>,
}

impl ProviderContact {
    /// Records the result of a call, with the master key that it named, if any.
    pub(super) fn record(&mut self, master_key: Option<MasterKeyHash>, error: Option<&KmsError>) {
        let now = Instant::now();
        self.is_unavailable = matches!(error, Some(KmsError::Unavailable { .. }));
        match error {
            None | Some(KmsError::Tampered { .. }) => self.answered_at = Some(now),
            Some(KmsError::Unavailable { .. }) => self.unavailable_at = Some(now),
            Some(KmsError::Misconfigured { .. }) => {
                let has_room =
                    self.refused_at.len() < REFUSED_KEYS_MAX || self.refused_at.contains_key(&master_key);
                self.refused_at.insert(master_key.filter(|_| has_room), now);
            }
        }
    }

    /// Whether a reader would probably wait for the provider in vain.
    pub(super) fn is_in_outage(&self) -> bool {
        self.is_unavailable && self.unavailable_at.is_some_and(|at| at.elapsed() < OUTAGE_EVIDENCE_TTL)
    }

    pub(super) fn has_refused_since(&self, master_key: MasterKeyHash, since: Instant) -> bool {
        [None, Some(master_key)].iter().any(|key| self.refused_at.get(key).is_some_and(|at| *at >= since))
    }

    /// Whether the provider has answered since `since`, and has not failed lately.
    pub(super) fn has_worked_since(&self, since: Instant) -> bool {
        !self.is_unavailable
            && self.answered_at.is_some_and(|at| at >= since)
            && self.unavailable_at.is_none_or(|at| at.elapsed() >= RECOVERY_PERIOD)
    }

    /// Returns `true` at most once per `PROBE_INTERVAL`.
    pub(super) fn try_start_probe(&mut self) -> bool {
        let is_due = self.probed_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL);
        if is_due {
            self.probed_at = Some(Instant::now());
        }
        is_due
    }
}
