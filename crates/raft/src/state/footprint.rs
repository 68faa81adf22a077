//! Estimates the disk space that a proposal or a snapshot needs. Both are expensive, and used only on a nearly full disk.

use hyperion_vault_core::state::{self, Overlay, Proposal, StateFault};

use super::file::DurableState;
use super::view::StateView;
use crate::fault::Fault;

/// Changing or removing a row copies its page.
const PAGE_BYTES: u64 = 4_096;
/// The tag and the two lengths before each row of a snapshot.
const ROW_FRAMING_BYTES: u64 = 9;

impl StateView {
    /// The space needed to flush the proposal's changes. A soft delete is a small command, but rewrites every version.
    pub(crate) fn flush_bytes(&self, proposal: &Proposal) -> Result<u64, StateFault> {
        let stored = self.stored();
        let mut rows = Overlay::over(&stored);
        state::apply(proposal, &mut rows)?;
        let lengths = rows.into_changes().map(|(_, value)| value.map_or(0, |value| value.len() as u64));
        // redb rounds large allocations up to a power of two.
        Ok(lengths.map(|bytes| bytes.saturating_mul(2).max(PAGE_BYTES)).sum())
    }
}

impl DurableState {
    /// The size of a snapshot without its header. Blocks, and fails if any row is damaged.
    pub(crate) fn snapshot_bytes(&self) -> Result<u64, Fault> {
        let mut total = 0_u64;
        self.for_each_row(|key, value| {
            total = total.saturating_add(ROW_FRAMING_BYTES + (key.len() + value.len()) as u64);
            Ok::<(), Fault>(())
        })?;
        Ok(total)
    }
}
