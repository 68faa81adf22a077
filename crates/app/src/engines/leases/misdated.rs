//! Finds the leases that a rewind of cluster time would prolong.

use hyperion_vault_core::engine_row::LEASE_TABLE;
use hyperion_vault_core::state::command::Rewind;
use hyperion_vault_core::state::table::{engine_rows, leases};

use super::record::StoredLease;
use crate::engines::Engines;
use crate::error::AppError;

impl Engines {
    /// Returns each mount's leases that were issued or renewed under a wrong clock, and are not due yet.
    pub async fn misdated_leases(&self, rewind: Rewind) -> Result<Vec<([u8; 16], Vec<String>)>, AppError> {
        let mut found = Vec::new();
        let mounts = leases::mounts(&*self.replica.view())?;
        for mount in mounts {
            let rows = self.store.open(&mount).await?;
            let view = self.replica.view();
            let now = self.replica.now(&view)?;
            let mut ids = Vec::new();
            for id in engine_rows::keys(&*view, (&mount, LEASE_TABLE), "", None, usize::MAX)? {
                let Some(StoredLease { record, due_at, .. }) = StoredLease::read(&rows, &view, &id)? else {
                    continue;
                };
                if due_at > now && rewind.ends(record.renewed_at.unwrap_or(record.issued_at), Some(due_at)) {
                    ids.push(id);
                }
            }
            found.push((mount, ids));
        }
        Ok(found)
    }
}
