//! Sets the length of the change log and removes one batch of surplus entries. The length is replicated, because nodes
//! with different settings must still store the same rows.

use minicbor::{Decode, Encode};

use crate::state::table::changes::{self, Bounds};
use crate::state::{Effect, Outcome, RowsMut, StateFault};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeepChanges {
    #[n(0)]
    pub keep: u64,
}

impl KeepChanges {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let bounds = Bounds { keep: self.keep, ..changes::bounds(rows)? };
        changes::trim_and_put(rows, bounds)?;
        Ok(Effect::Done.outcome())
    }
}
