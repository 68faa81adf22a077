//! Revokes a service token and all its descendants.

use minicbor::{Decode, Encode};

use super::service_token_end::end;
use crate::service_token::Accessor;
use crate::state::table::service_tokens;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RevokeServiceToken {
    #[n(0)]
    pub accessor: Accessor,
}

impl RevokeServiceToken {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(token) = service_tokens::get(rows, &self.accessor)? else {
            return Ok(Refusal::TokenNotFound.outcome());
        };
        end(&token, now, rows)?;
        Ok(Effect::ServiceToken(Box::new(token)).outcome())
    }
}
