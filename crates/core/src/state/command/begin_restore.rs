//! Starts a restore. Records are staged in the inactive slot, leaving live data unchanged.

use minicbor::{Decode, Encode};

use crate::policy::Role;
use crate::state::slot::InSlot;
use crate::state::table::compaction;
use crate::state::table::restore::{self, RestoreId, Staging};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault, content};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BeginRestore {
    /// 16 random bytes.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub id: RestoreId,
    /// See [`Staging::prefix`].
    #[n(1)]
    pub prefix: Option<String>,
    #[n(2)]
    pub revive_tokens: bool,
    /// See [`Staging::is_exact`].
    #[n(3)]
    pub is_exact: Option<bool>,
}

impl BeginRestore {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let mut state = restore::get(rows)?;
        match &state.staging {
            Some(staging) if staging.id == self.id => return Ok(Effect::Done.outcome()),
            Some(_) => return Ok(Refusal::RestoreRunning.outcome()),
            None if state.sweeping => return Ok(Refusal::RestoreSweeping.outcome()),
            None => {}
        }
        // The built-in role is defined in code and is never taken from a backup.
        if let Some(admin) = Role::built_in(now).filter(|_| self.prefix.is_none()) {
            content::put_role(&mut InSlot::other(rows), &admin)?;
        }
        state.staging = Some(self.staging(now));
        restore::put(rows, &state)?;
        compaction::before_key_change(rows)?;
        Ok(Effect::Done.outcome())
    }

    fn staging(&self, now: Timestamp) -> Staging {
        Staging {
            id: self.id,
            prefix: self.prefix.clone(),
            revive_tokens: self.revive_tokens,
            chunks: 0,
            last_chunk_at: now,
            is_exact: self.is_exact,
        }
    }
}
