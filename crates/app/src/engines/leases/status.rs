//! Reports overdue work and the pause after a restore, and ends that pause.

use std::collections::BTreeMap;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::{Capability, Principal, Requirement};
use hyperion_vault_core::state::table::leases;
use hyperion_vault_core::time::Seconds;

use crate::engines::Engines;
use crate::engines::overdue::{OVERDUE_AFTER, REPORTED_ROWS_MAX, scan_due};
use crate::engines::store::LEASES;
use crate::error::AppError;
use crate::state::pause::Pause;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LeaseStatus {
    pub leases: u64,
    pub overdue_revocations: u64,
    /// Other scheduled work of engines, such as rotating a key or the password of a static role.
    pub overdue_deadlines: u64,
    /// How long the oldest overdue item has been due.
    pub overdue_for: Seconds,
    /// Whether work on external systems is paused. [`Engines::pause`] says why.
    pub is_paused: bool,
}

impl Engines {
    /// Needs no permission, because it names no lease or mount.
    pub fn status(&self) -> Result<LeaseStatus, AppError> {
        Ok(self.status_by_mount()?.0)
    }

    /// Also returns the number of overdue revocations in each mount that has any.
    pub fn status_by_mount(&self) -> Result<(LeaseStatus, BTreeMap<[u8; 16], u64>), AppError> {
        let view = self.replica.view();
        let now = self.now()?;
        let mut status = LeaseStatus {
            leases: leases::count(&*view)?,
            is_paused: self.is_paused()?,
            ..LeaseStatus::default()
        };
        let mut by_mount = BTreeMap::new();
        let mut enabled = BTreeMap::new();
        let extent = scan_due(|| view.clone(), OVERDUE_AFTER, now).visit_up_to(REPORTED_ROWS_MAX, |due| {
            if due.table == LEASES.id {
                status.overdue_revocations += 1;
                *by_mount.entry(due.mount).or_default() += 1;
            } else if *enabled.entry(due.mount).or_insert_with(|| self.is_enabled(&due.mount) != Ok(false))
                && !self.is_early(&due)
            {
                status.overdue_deadlines += 1;
            } else {
                return Ok(());
            }
            status.overdue_for = status.overdue_for.max(now.since(due.at));
            Ok(())
        })?;
        extent.warn_if_truncated("overdue engine deadlines", REPORTED_ROWS_MAX);
        Ok((status, by_mount))
    }

    /// Lets revocations and rotations in external systems continue after a restore.
    pub async fn resume(&self, caller: &Principal, audit: &mut AuditContext) -> Result<(), AppError> {
        Requirement::WithSudo(Capability::Update).check(&caller.acl, "sys/leases/resume")?;
        if !self.changes_outside {
            return Err(Pause::Configured.refusal("changes to outside systems"));
        }
        self.store.resume(audit).await
    }
}
