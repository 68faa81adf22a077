//! Makes leases due without rewriting them, which would need the key of their mount and so the KMS.

use minicbor::{Decode, Encode};

use crate::engine_row::{EngineRow, LEASE_TABLE};
use crate::state::table::{engine_rows, engine_state};
use crate::state::{Effect, Outcome, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QueueRevocations {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub mount: [u8; 16],
    /// At most `COMMAND_ITEMS_MAX`. Unknown and released leases are skipped.
    #[n(1)]
    pub leases: Vec<String>,
}

impl QueueRevocations {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        for id in &self.leases {
            queue(&self.mount, id, now, rows)?;
        }
        Ok(Effect::Done.outcome())
    }
}

/// Returns `false` if the lease is unknown or already released.
pub(super) fn queue(
    mount: &[u8; 16],
    id: &str,
    now: Timestamp,
    rows: &mut dyn RowsMut,
) -> Result<bool, StateFault> {
    let found = engine_rows::get(rows, mount, LEASE_TABLE, id)?;
    let Some(lease) = found.filter(|lease| lease.released_at.is_none()) else { return Ok(false) };
    // The new revision stops a renewal in progress, which would clear the release.
    let revision = engine_state::next_revision(rows)?;
    engine_rows::put(rows, &EngineRow { revision, released_at: Some(now), ..lease })?;
    Ok(true)
}
