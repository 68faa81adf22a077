//! Detaches service tokens from their parent, so that they outlive its revocation.

use minicbor::{Decode, Encode};

use crate::grant::GrantMac;
use crate::service_token::Accessor;
use crate::state::table::service_tokens;
use crate::state::{Effect, Outcome, RowsMut, StateFault, bearer};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OrphanTokens {
    /// At most `COMMAND_ITEMS_MAX`.
    #[n(0)]
    pub tokens: Vec<OrphanedToken>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OrphanedToken {
    #[n(0)]
    pub accessor: Accessor,
    /// The MAC that the proposer verified.
    #[n(1)]
    pub replaces: GrantMac,
    /// MAC over the grant without its parent.
    #[n(2)]
    pub mac: GrantMac,
}

impl OrphanTokens {
    /// Skips a token that has changed, or whose parent has ended: detaching that one would revive it.
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        for orphaned in &self.tokens {
            let found = bearer::service_token_live(rows, &orphaned.accessor, now)?;
            let Some(mut token) = found.filter(|token| token.mac == orphaned.replaces) else { continue };
            (token.grant.parent, token.mac) = (None, orphaned.mac);
            service_tokens::put(rows, &token)?;
        }
        Ok(Effect::Done.outcome())
    }
}
