//! Removes a batch of rows left over from a restore.

use minicbor::{Decode, Encode};

use crate::limits::SWEPT_ROWS_MAX;
use crate::state::table::{inactive_slot_ranges, restore};
use crate::state::{Effect, Outcome, RowsMut, StateFault};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SweepRestore {}

impl SweepRestore {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let mut state = restore::get(rows)?;
        if !state.sweeping {
            return Ok(Effect::Done.outcome());
        }
        if sweep(rows)? < SWEPT_ROWS_MAX {
            state.sweeping = false;
            restore::put(rows, &state)?;
        }
        Ok(Effect::Done.outcome())
    }
}

/// Removes up to [`SWEPT_ROWS_MAX`] rows and returns the count.
fn sweep(rows: &mut dyn RowsMut) -> Result<usize, StateFault> {
    let mut swept = 0;
    for (from, to) in inactive_slot_ranges() {
        let found = rows.scan(&from, Some(&to), SWEPT_ROWS_MAX - swept)?;
        swept += found.len();
        for (key, _) in found {
            rows.remove(&key)?;
        }
    }
    Ok(swept)
}
