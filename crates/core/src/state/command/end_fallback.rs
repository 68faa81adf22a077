//! Stops a migrated credential from being checked at its source, also after a restore.

use minicbor::{Decode, Encode};

use crate::state::table::revocation_list::{self, Revocation};
use crate::state::{Effect, Outcome, RowsMut, StateFault};
use crate::token::TokenFingerprint;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EndFallback {
    /// From [`FallbackId::entry`](crate::auth::FallbackId::entry).
    #[n(0)]
    pub entry: TokenFingerprint,
}

impl EndFallback {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        revocation_list::put(rows, &Revocation::unguessable(self.entry, None))?;
        Ok(Effect::Done.outcome())
    }
}
