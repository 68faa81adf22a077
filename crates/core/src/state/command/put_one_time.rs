//! Stores a one-time response.

use minicbor::{Decode, Encode};

use crate::limits::{
    CHARGED_BYTES_MIN, ONE_TIME_BYTES_MAX, ONE_TIME_RESPONSES_BYTES_MAX, ONE_TIME_RESPONSES_MAX,
};
use crate::state::table::holdings;
use crate::state::table::one_time::{self, OneTimeResponse};
use crate::state::table::share_makers::Maker;
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault, bearer};
use crate::time::Timestamp;
use crate::token::TokenFingerprint;
use crate::usage::{Owner, Resource};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutOneTime {
    #[n(0)]
    pub response: OneTimeResponse,
    /// When rewrapping, the fingerprint of the previous code. The replacement is atomic.
    #[n(1)]
    pub replaces: Option<TokenFingerprint>,
}

impl PutOneTime {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if self.response.sealed.len() > ONE_TIME_BYTES_MAX {
            return Ok(Refusal::TooManyOneTime.outcome());
        }
        if one_time::get(rows, &self.response.fingerprint)?.is_some() {
            return Ok(Refusal::OneTimeExists.outcome());
        }
        if let Some([Maker::Token(token), ..]) = self.response.makers.as_deref()
            && !bearer::is_live(rows, Some(*token), now)?
        {
            return Ok(Refusal::TokenParentGone.outcome());
        }
        if let Some(replaced) = &self.replaces {
            let found = one_time::get(rows, replaced)?.filter(|response| response.expires_at > now);
            let Some(replaced) = found else { return Ok(Refusal::OneTimeGone.outcome()) };
            one_time::remove(rows, &replaced)?;
        } else if let Some(refusal) = self.limit_refusal(rows)? {
            return Ok(refusal.outcome());
        }
        one_time::add(rows, &self.response)?;
        Ok(Effect::Done.outcome())
    }

    /// Checks an additional response against its owner's quota and the cluster's limits.
    pub fn limit_refusal(&self, rows: &dyn Rows) -> Result<Option<Refusal>, StateFault> {
        PutOneTime::room_refusal(rows, self.response.owner.as_ref(), self.response.sealed.len() as u64)
    }

    /// Like [`PutOneTime::limit_refusal`], for a response of which only the size is known.
    pub fn room_refusal(
        rows: &dyn Rows,
        owner: Option<&Owner>,
        bytes: u64,
    ) -> Result<Option<Refusal>, StateFault> {
        let charge = bytes.max(CHARGED_BYTES_MIN);
        if let Some(owner) = owner
            && let Some(refusal) = holdings::refusal(rows, Resource::OneTime, owner, charge, 0)?
        {
            return Ok(Some(refusal));
        }
        let totals = one_time::totals(rows)?;
        let bytes = totals.bytes.saturating_add(bytes);
        let fits = bytes <= ONE_TIME_RESPONSES_BYTES_MAX && totals.responses < ONE_TIME_RESPONSES_MAX;
        Ok((!fits).then_some(Refusal::TooManyOneTime))
    }
}
