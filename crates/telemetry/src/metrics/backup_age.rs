//! The time of the newest scheduled backup.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The time is zero until this node has run the schedule, which only a leader does.
#[derive(Default)]
pub struct BackupAge {
    newest_by_store: Mutex<BTreeMap<String, u64>>,
    newest: Gauge,
    interval: Gauge,
}

impl BackupAge {
    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Unix time of the newest scheduled backup in the store that is furthest behind";
        registry.register("last_backup_seconds", help, self.newest.clone());
        registry.register("backup_interval_seconds", "Interval of scheduled backups", self.interval.clone());
    }

    /// Notes that `store` has a backup from the Unix time `at_secs`, unless a newer one is known.
    pub fn observe(&self, store: String, at_secs: u64, interval_secs: u64) {
        let mut stores = self.newest_by_store.lock();
        let newest = stores.entry(store).or_default();
        *newest = at_secs.max(*newest);
        let signed = |seconds: u64| i64::try_from(seconds).unwrap_or(i64::MAX);
        self.newest.set(stores.values().copied().min().map_or(0, signed));
        self.interval.set(signed(interval_secs));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn working_store_does_not_hide_failing_one() {
        let age = BackupAge::default();
        for (store, at_secs, expected) in
            [("s3", 10, 10), ("directory", 20, 10), ("s3", 0, 10), ("s3", 30, 20)]
        {
            age.observe(store.to_owned(), at_secs, 5);
            assert_eq!(age.newest.get(), expected);
        }
    }
}
