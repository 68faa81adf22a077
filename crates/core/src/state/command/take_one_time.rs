//! Returns and deletes a one-time response in a single log entry, so it can't be opened twice even if nodes fail.

use minicbor::{Decode, Encode};

use crate::state::table::one_time;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;
use crate::token::TokenFingerprint;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TakeOneTime {
    #[n(0)]
    pub fingerprint: TokenFingerprint,
}

impl TakeOneTime {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(response) = one_time::get(rows, &self.fingerprint)? else {
            return Ok(Refusal::OneTimeGone.outcome());
        };
        one_time::remove(rows, &response)?;
        if response.expires_at <= now {
            return Ok(Refusal::OneTimeGone.outcome());
        }
        Ok(Effect::OneTime(Box::new(response)).outcome())
    }
}
