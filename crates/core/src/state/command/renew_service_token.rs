//! Extends or shortens a service token's lifetime.

use minicbor::{Decode, Encode};

use crate::grant::GrantMac;
use crate::service_token::{Accessor, ServiceToken};
use crate::state::table::service_tokens;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault, bearer};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RenewServiceToken {
    #[n(0)]
    pub accessor: Accessor,
    /// Set by the proposer because the MAC covers it.
    #[n(1)]
    pub expires_at: Timestamp,
    /// MAC over the grant returned by [`TokenGrant::renewed`](crate::service_token::TokenGrant::renewed).
    #[n(2)]
    pub mac: GrantMac,
}

impl RenewServiceToken {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let found = service_tokens::get(rows, &self.accessor)?.filter(|token| token.is_live(now));
        let Some(token) = found else { return Ok(Refusal::TokenNotFound.outcome()) };
        if !bearer::is_live(rows, token.grant.parent, now)? {
            return Ok(Refusal::TokenNotFound.outcome());
        }
        let Some(expired_before_at) = token.latest_expiry().filter(|_| token.grant.is_renewable) else {
            return Ok(Refusal::TokenNotRenewable.outcome());
        };
        if token.grant.expires_at_max().is_some_and(|max| self.expires_at > max) {
            return Ok(Refusal::RenewalTooLong.outcome());
        }
        let renewed = ServiceToken {
            grant: token.grant.renewed(self.expires_at),
            mac: self.mac,
            renewed_at: Some(now),
            latest_previous_expiry: Some(expired_before_at).filter(|before| *before > self.expires_at),
            ..token
        };
        service_tokens::put(rows, &renewed)?;
        Ok(Effect::ServiceToken(Box::new(renewed)).outcome())
    }
}
