//! Local backoff for rotation failures that cannot be replicated, because there is no quorum, and for those that
//! would not happen on a node that can use the KMS.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::time::{Seconds, Timestamp};
use parking_lot::Mutex;

/// Maximum secrets tracked. Any others are retried in every round.
const FAILING_MAX: usize = 65_536;
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));
/// The pause between attempts while this node can't use the KMS.
const KMS_PAUSE: Seconds = Seconds::new(30);

#[derive(Clone, Copy)]
struct Retry {
    failures: u32,
    not_before: Timestamp,
    awaits_kms: bool,
}

/// The failure count and next retry time of each secret.
#[derive(Default)]
pub(super) struct FailingSecrets {
    failing: Mutex<BTreeMap<SecretName, Retry>>,
}

impl FailingSecrets {
    pub(super) fn not_before(&self, name: &SecretName, can_use_kms: bool) -> Timestamp {
        let retry = self.failing.lock().get(name).copied();
        retry
            .filter(|retry| !(retry.awaits_kms && can_use_kms))
            .map_or(Timestamp::EPOCH, |retry| retry.not_before)
    }

    pub(super) fn failed(&self, name: &SecretName, now: Timestamp) {
        let failures = self.failing.lock().get(name).map_or(1, |retry| retry.failures.saturating_add(1));
        let not_before = now.plus(Seconds::new(BACKOFF.pause(failures).as_secs()));
        self.insert(name, Retry { failures, not_before, awaits_kms: false }, now);
    }

    /// Delays the next attempt, but only for as long as this node can't use the KMS.
    pub(super) fn await_kms(&self, name: &SecretName, now: Timestamp) {
        self.insert(name, Retry { failures: 0, not_before: now.plus(KMS_PAUSE), awaits_kms: true }, now);
    }

    fn insert(&self, name: &SecretName, retry: Retry, now: Timestamp) {
        let mut failing = self.failing.lock();
        if failing.len() >= FAILING_MAX {
            // Evict elapsed entries. They are added back if they fail again.
            failing.retain(|_, retry| retry.not_before > now);
        }
        if failing.len() < FAILING_MAX {
            failing.insert(name.clone(), retry);
        }
    }

    pub(super) fn succeeded(&self, name: &SecretName) {
        self.failing.lock().remove(name);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn backs_off_up_to_five_minutes() {
        let failing = FailingSecrets::default();
        let name = SecretName::parse("a").unwrap();
        let mut pauses = Vec::new();
        for _ in 0..10 {
            failing.failed(&name, Timestamp::EPOCH);
            pauses.push(failing.not_before(&name, true).as_unix_ms() / 1_000);
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300]);
        failing.succeeded(&name);
        assert_eq!(failing.not_before(&name, true), Timestamp::EPOCH);
    }

    #[test]
    fn wait_for_the_kms_ends_when_it_returns() {
        let failing = FailingSecrets::default();
        let name = SecretName::parse("a").unwrap();
        failing.await_kms(&name, Timestamp::EPOCH);
        assert_eq!(failing.not_before(&name, false), Timestamp::EPOCH.plus(KMS_PAUSE));
        assert_eq!(failing.not_before(&name, true), Timestamp::EPOCH);
    }
}
