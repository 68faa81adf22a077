//! Finds credentials that still work although their lease has ended, for offboarding.

use std::ops::RangeInclusive;
use std::time::Duration;

use hyperion_vault_core::state::table::deadlines::{self, ExpiringItem};
use hyperion_vault_core::state::table::engine_due::DueRow;
use hyperion_vault_core::time::{Seconds, Timestamp};
use tokio::time::{Instant, sleep};

use super::record::StoredLease;
use crate::engines::Engines;
use crate::engines::overdue::scan_due;
use crate::error::AppError;
use crate::state::scan::PAGE_ROWS;

/// The worker normally finishes a revocation within this time.
const LATE_AFTER: Seconds = Seconds::new(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Engines {
    /// Returns, for each mount, role and period, whether the revocation is late of any lease that the role issued in
    /// that period. The mount is given by the path that it had then. Waits until each lease that has just ended
    /// is either revoked or late.
    pub async fn have_late_leases(
        &self,
        issuers: &[(&str, &str, RangeInclusive<Timestamp>)],
    ) -> Result<Vec<bool>, AppError> {
        let started_at = self.now()?;
        let deadline = Instant::now() + Duration::from_secs(LATE_AFTER.get());
        while !issuers.is_empty() && self.may_have_unreleased_leases(started_at)? {
            if Instant::now() >= deadline {
                return Ok(vec![true; issuers.len()]);
            }
            sleep(POLL_INTERVAL).await;
        }
        let now = self.now()?;
        let late = self.have_unrevoked_leases(issuers, LATE_AFTER, now).await?;
        loop {
            let unrevoked = self.have_unrevoked_leases(issuers, Seconds::new(0), now).await?;
            let is_undecided = unrevoked.iter().zip(&late).any(|(is_left, is_late)| *is_left && !*is_late);
            if !is_undecided || Instant::now() >= deadline {
                return Ok(unrevoked);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The leases of a token that ended by `now` become due only when the sweep has released them.
    fn may_have_unreleased_leases(&self, now: Timestamp) -> Result<bool, AppError> {
        let due = deadlines::due(&*self.replica.view(), now, PAGE_ROWS)?;
        Ok(due.len() >= PAGE_ROWS || due.iter().any(|due| matches!(due.item, ExpiringItem::LeasesOf(_))))
    }

    /// Considers the leases that ended at least `delay` before `now`.
    async fn have_unrevoked_leases(
        &self,
        issuers: &[(&str, &str, RangeInclusive<Timestamp>)],
        delay: Seconds,
        now: Timestamp,
    ) -> Result<Vec<bool>, AppError> {
        let mut found = vec![false; issuers.len()];
        let mut index = scan_due(|| self.replica.view(), delay, now);
        while found.contains(&false) {
            let Some(due) = index.next_yielding().await? else { break };
            for ((mount, role, period), is_left) in issuers.iter().zip(&mut found) {
                if !*is_left && is_lease_of(&due, mount, role) {
                    *is_left = self.is_unrevoked_from(&due, period).await?;
                }
            }
        }
        Ok(found)
    }

    async fn is_unrevoked_from(
        &self,
        due: &DueRow,
        period: &RangeInclusive<Timestamp>,
    ) -> Result<bool, AppError> {
        // Without the mount's key, nobody can revoke the lease or tell when it was issued.
        let Ok(rows) = self.store.open(&due.mount).await else { return Ok(true) };
        let record = StoredLease::read(&rows, &self.replica.view(), &due.key)?.map(|lease| lease.record);
        Ok(record.is_some_and(|record| record.valid_until.is_none() && period.contains(&record.issued_at)))
    }
}

fn is_lease_of(due: &DueRow, mount: &str, role: &str) -> bool {
    due.resource.is_some()
        && due.key.strip_prefix(mount.trim_matches('/')).is_some_and(|rest| rest.starts_with('/'))
        && due.key.rsplit('/').nth(1) == Some(role)
}
