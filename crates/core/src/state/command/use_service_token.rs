//! Consumes one use of a use-limited service token. The last use succeeds and removes the token.

use minicbor::{Decode, Encode};

use super::service_token_end::end;
use crate::service_token::Accessor;
use crate::state::table::service_tokens;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UseServiceToken {
    #[n(0)]
    pub accessor: Accessor,
}

impl UseServiceToken {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let found = service_tokens::get(rows, &self.accessor)?.filter(|token| token.is_live(now));
        let Some(mut token) = found else { return Ok(Refusal::TokenNotFound.outcome()) };
        if token.grant.uses_max.is_some() {
            token.uses += 1;
            match token.uses_left() {
                Some(0) => end(&token, now, rows)?,
                _ => service_tokens::put(rows, &token)?,
            }
        }
        Ok(Effect::ServiceToken(Box::new(token)).outcome())
    }
}
