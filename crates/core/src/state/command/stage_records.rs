//! Writes a chunk of restore records to the inactive slot.

use minicbor::{Decode, Encode};

use crate::state::content::{self, ContentRecord};
use crate::state::slot::InSlot;
use crate::state::table::restore::{self, RestoreId};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StageRecords {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub id: RestoreId,
    /// Zero-based chunk index.
    #[n(1)]
    pub chunk: u64,
    /// At most `STAGED_RECORDS_MAX`.
    #[n(2)]
    pub records: Vec<ContentRecord>,
}

impl StageRecords {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let mut state = restore::get(rows)?;
        let Some(staging) = state.staging.as_mut().filter(|staging| staging.id == self.id) else {
            return Ok(Refusal::RestoreGone.outcome());
        };
        if self.chunk != staging.chunks {
            // The command may be retried after a lost response.
            let known = self.chunk < staging.chunks;
            return Ok(if known { Effect::Done.outcome() } else { Refusal::RestoreIncomplete.outcome() });
        }
        staging.chunks += 1;
        staging.last_chunk_at = now;
        let mut staged = InSlot::other(rows);
        for record in self.records.iter().filter(|record| is_staged(record)) {
            content::put(&mut staged, record.clone())?;
        }
        restore::put(rows, &state)?;
        Ok(Effect::Done.outcome())
    }
}

/// Filters out the built-in role, which a backup must not redefine.
fn is_staged(record: &ContentRecord) -> bool {
    !matches!(record, ContentRecord::Role(role) if role.is_built_in())
}
