//! Paces new leases while the revocations of their resource are behind.
//!
//! Every node creates credentials, but only the leader revokes them. The worker marks a lease when it begins to revoke
//! it, so each node sees the backlog and its progress in the replicated state. A lease whose revocation has failed is
//! already marked, and therefore delays nobody.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::table::engine_due::{self, DueRow};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::Host;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::record::StoredLease;
use crate::engines::host::MountHost;
use crate::error::AppError;

/// How long a due lease may wait for the worker before it counts as part of a backlog.
const LATE_AFTER: Seconds = Seconds::new(2);
/// Each node counts on its own, so a backlog shrinks as long as the cluster has fewer nodes than this.
const REVOCATIONS_PER_LEASE: usize = 8;
const WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const PAGE_ROWS: usize = 16;
/// Limits the work per request. The next request continues the scan.
const PAGES_MAX: usize = 64;
const RESOURCES_MAX: usize = 4_096;
const BEHIND: &str = "the revocation of expired accounts is behind, and goes before new accounts; their server is \
    overloaded or the leader can't use it, so try again later";

/// A mount, and one of its resources.
type Resource = ([u8; 16], String);
/// The last entry of the due index that a resource's requests have passed. They queue for it in order of arrival.
type Position = Arc<tokio::sync::Mutex<Option<DueRow>>>;

#[derive(Default)]
pub(in crate::engines) struct Backlogs(Mutex<BTreeMap<Resource, Position>>);

impl Backlogs {
    fn position(&self, resource: Resource) -> Position {
        let mut positions = self.0.lock();
        if positions.len() >= RESOURCES_MAX {
            positions.retain(|_, position| Arc::strong_count(position) > 1);
        }
        Arc::clone(positions.entry(resource).or_default())
    }
}

impl MountHost<'_> {
    /// Waits until the worker has begun the revocations that the previous new lease put before this one.
    pub(super) async fn yield_to_revocations(&self, resource: &str) -> Result<(), AppError> {
        if !self.engine.changes_outside() {
            return Ok(());
        }
        let resource = (self.mount().id, resource.to_owned());
        let position = self.engines.backlogs.position(resource.clone());
        let turn = async {
            let mut position = position.lock().await;
            let now = self.engines.now()?;
            // Cluster time may have been rewound.
            *position = position.take().filter(|due| due.at <= now);
            while position.as_ref().is_some_and(|due| self.is_in_backlog(due, &resource, now)) {
                sleep(POLL_INTERVAL).await;
            }
            self.advance_position(&mut position, &resource, now)
        };
        timeout(WAIT_MAX, turn).await.map_err(|_| AppError::unavailable(BEHIND, "revocation backlog"))?
    }

    /// Moves `position` [`REVOCATIONS_PER_LEASE`] leases into the backlog, or to just before it if it is shorter.
    fn advance_position(
        &self,
        position: &mut Option<DueRow>,
        resource: &Resource,
        now: Timestamp,
    ) -> Result<(), AppError> {
        let view = self.engines.replica.view();
        let mut after = position.clone();
        let mut waiting = 0;
        for _ in 0..PAGES_MAX {
            let mut page = engine_due::page(&*view, after.as_ref(), PAGE_ROWS)?;
            page.retain(|due| due.at.plus(LATE_AFTER) <= now);
            for due in &page {
                waiting += usize::from(self.is_in_backlog(due, resource, now));
                if waiting == 0 {
                    *position = Some(due.clone());
                } else if waiting == REVOCATIONS_PER_LEASE {
                    *position = Some(due.clone());
                    return Ok(());
                }
            }
            if page.len() < PAGE_ROWS {
                break;
            }
            after = page.pop();
        }
        Ok(())
    }

    /// The worker reports a row that can't be read. It never marks one, so nobody may wait for it.
    fn is_in_backlog(&self, due: &DueRow, (mount, resource): &Resource, now: Timestamp) -> bool {
        let is_late = |lease: StoredLease| !lease.is_begun() && lease.due_at.plus(LATE_AFTER) <= now;
        due.mount == *mount
            && due.resource.as_ref() == Some(resource)
            && StoredLease::read(&self.rows, &self.engines.replica.view(), &due.key)
                .is_ok_and(|lease| lease.is_some_and(is_late))
    }
}
