//! Revokes a named token. The row is kept so that listings show the revocation time.

use minicbor::{Decode, Encode};

use crate::name::TokenName;
use crate::service_token::TokenParent;
use crate::state::feature_level::REVOCATIONS_SINCE;
use crate::state::table::share_makers::{Maker, end_shares};
use crate::state::table::{meta, revocations, role_tokens, service_token_children, tokens};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RevokeToken {
    #[n(0)]
    pub name: TokenName,
}

impl RevokeToken {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(mut token) = tokens::get(rows, &self.name)?.filter(|token| token.revoked_at.is_none())
        else {
            return Ok(Refusal::TokenNotFound.outcome());
        };
        token.revoked_at = Some(now);
        // Without a MAC, the token stays invalid even if an attacker clears `revoked_at`.
        token.mac = None;
        tokens::put(rows, &token)?;
        role_tokens::remove(rows, &token)?;
        end_shares(rows, &Maker::Token(TokenParent::Named(token.fingerprint)))?;
        service_token_children::orphan(rows, TokenParent::Named(token.fingerprint), now)?;
        if meta::feature_level(rows)? >= REVOCATIONS_SINCE {
            revocations::put(rows, &token.fingerprint, now)?;
        }
        Ok(Effect::Token(Box::new(token)).outcome())
    }
}
