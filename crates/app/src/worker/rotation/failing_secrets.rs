//! Local backoff for rotation failures that cannot be replicated, because the feature level is too low or there is no
//! quorum.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::time::{Seconds, Timestamp};

/// Maximum secrets tracked. Any others are retried in every round.
const FAILING_MAX: usize = 65_536;
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));

/// The failure count and next retry time of each secret.
#[derive(Default)]
pub(super) struct FailingSecrets {
    failing: Mutex<BTreeMap<SecretName, (u32, Timestamp)>>,
}

impl FailingSecrets {
    pub(super) fn not_before(&self, name: &SecretName) -> Timestamp {
        self.lock().get(name).map_or(Timestamp::EPOCH, |(_, at)| *at)
    }

    pub(super) fn failed(&self, name: &SecretName, now: Timestamp) {
        let mut failing = self.lock();
        if failing.len() >= FAILING_MAX {
            // Evict elapsed entries. They are added back if they fail again.
            failing.retain(|_, (_, at)| *at > now);
        }
        if failing.len() >= FAILING_MAX {
            return;
        }
        let failures = failing.get(name).map_or(1, |(failures, _)| failures.saturating_add(1));
        let not_before = now.plus(Seconds::new(BACKOFF.pause(failures).as_secs()));
        failing.insert(name.clone(), (failures, not_before));
    }

    pub(super) fn succeeded(&self, name: &SecretName) {
        self.lock().remove(name);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SecretName, (u32, Timestamp)>> {
        self.failing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn backs_off_up_to_five_minutes() {
        let (failing, name) = (FailingSecrets::default(), SecretName::parse("a").unwrap());
        let mut pauses = Vec::new();
        for _ in 0..10 {
            failing.failed(&name, Timestamp::EPOCH);
            pauses.push(failing.not_before(&name).as_unix_ms() / 1_000);
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300]);
        failing.succeeded(&name);
        assert_eq!(failing.not_before(&name), Timestamp::EPOCH);
    }
}
