//! Revokes a service token and all its descendants, and ends their unopened shares.

use minicbor::{Decode, Encode};

use super::service_token_end::{end, revoke};
use crate::service_token::Accessor;
use crate::state::table::service_tokens;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RevokeServiceToken {
    #[n(0)]
    pub accessor: Accessor,
    /// `Some(true)` if the holder is only logging out.
    #[n(1)]
    pub keeps_shares: Option<bool>,
}

impl RevokeServiceToken {
    #[must_use]
    pub const fn new(accessor: Accessor) -> RevokeServiceToken {
        RevokeServiceToken { accessor, keeps_shares: None }
    }

    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(token) = service_tokens::get(rows, &self.accessor)? else {
            return Ok(Refusal::TokenNotFound.outcome());
        };
        if self.keeps_shares == Some(true) {
            end(&token, now, rows)?;
        } else {
            revoke(&token, now, rows)?;
        }
        Ok(Effect::ServiceToken(Box::new(token)).outcome())
    }
}
