//! Tells a lasting failure of the leader's work on a database or the backup store from a passing one (ADR 0061).

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_calendar::Instant;
use parking_lot::Mutex;

/// Outlasts the restart or failover of a database.
const LASTING_AFTER: Duration = Duration::from_secs(120);
/// Work that has not been retried for this long was removed, or has passed to another node.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(2 * 3_600);
const OUTAGES_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Outages(Mutex<BTreeMap<String, Outage>>);

struct Outage {
    first: Instant,
    latest: Instant,
}

impl Outages {
    /// Records an attempt at `work`. If its failures are lasting, returns the time since the first.
    pub(crate) fn record(&self, work: &str, has_failed: bool) -> Option<Duration> {
        let mut outages = self.0.lock();
        if !has_failed {
            outages.remove(work);
            return None;
        }
        let now = Instant::now();
        outages.retain(|_, outage| now - outage.latest < FORGOTTEN_AFTER);
        if outages.len() >= OUTAGES_MAX && !outages.contains_key(work) {
            return None;
        }
        let outage = outages.entry(work.to_owned()).or_insert(Outage { first: now, latest: now });
        outage.latest = now;
        Some(now - outage.first).filter(|lasted| *lasted >= LASTING_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_uninterrupted_failures_of_the_same_work_last() {
        let outages = Outages::default();
        assert_eq!(outages.record("a", true), None);
        assert_eq!(outages.record("b", true), None);
        advance(LASTING_AFTER).await;
        assert_eq!(outages.record("b", false), None);
        assert_eq!(outages.record("b", true), None);
        assert_eq!(outages.record("a", true), Some(LASTING_AFTER));
        advance(FORGOTTEN_AFTER).await;
        assert_eq!(outages.record("a", true), None);
    }
}
