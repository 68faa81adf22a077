//! Issues a service token, either for a login or at the request of another token.

use minicbor::{Decode, Encode};

use crate::grant::GrantMac;
use crate::limits::SERVICE_TOKENS_MAX;
use crate::service_token::{ServiceToken, TokenGrant};
use crate::state::table::{access_counts, service_tokens};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault, bearer};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IssueServiceToken {
    #[n(0)]
    pub grant: TokenGrant,
    /// MAC over [`TokenGrant::mac_input`].
    #[n(1)]
    pub mac: GrantMac,
}

impl IssueServiceToken {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if let Some(refusal) = self.refusal(now, rows)? {
            return Ok(refusal.outcome());
        }
        let token = ServiceToken {
            grant: self.grant.clone(),
            mac: self.mac,
            uses: 0,
            renewed_at: None,
            latest_previous_expiry: None,
        };
        service_tokens::put(rows, &token)?;
        Ok(Effect::ServiceToken(Box::new(token)).outcome())
    }

    fn refusal(&self, now: Timestamp, rows: &dyn Rows) -> Result<Option<Refusal>, StateFault> {
        let is_taken = service_tokens::get(rows, &self.grant.accessor)?.is_some()
            || bearer::find(rows, &self.grant.fingerprint)?.is_some();
        Ok(if is_taken {
            Some(Refusal::TokenKnown)
        } else if self.grant.is_too_large() {
            Some(Refusal::TokenTooLarge)
        } else if access_counts::get(rows)?.service_tokens >= SERVICE_TOKENS_MAX {
            Some(Refusal::TooManyServiceTokens)
        } else if !bearer::is_live(rows, self.grant.parent, now)? {
            Some(Refusal::TokenParentGone)
        } else {
            None
        })
    }
}
