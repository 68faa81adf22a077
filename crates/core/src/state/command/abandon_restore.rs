//! Aborts a staged restore, leaving live data unchanged.

use minicbor::{Decode, Encode};

use crate::state::table::restore::{self, RestoreId};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AbandonRestore {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub id: RestoreId,
}

impl AbandonRestore {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let mut state = restore::get(rows)?;
        if state.staging.as_ref().is_none_or(|staging| staging.id != self.id) {
            return Ok(Refusal::RestoreGone.outcome());
        }
        state.staging = None;
        state.sweeping = true;
        restore::put(rows, &state)?;
        Ok(Effect::Done.outcome())
    }
}
