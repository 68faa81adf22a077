//! Issues an additional admin token to recover from lost credentials. Requesting recovery requires access to a node's
//! files and KMS permission to unwrap the integrity key.

use minicbor::{Decode, Encode};

use super::bootstrap::{admin_token, is_known};
use super::{IssueToken, RevokeToken};
use crate::grant::GrantMac;
use crate::state::table::{bootstraps, tokens};
use crate::state::{Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;
use crate::token::TokenFingerprint;

/// Name given to the recovery token.
pub const RECOVERED_TOKEN_NAME: &str = "recovered-admin";

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecoverAdmin {
    #[n(0)]
    pub fingerprint: TokenFingerprint,
    /// MAC over [`RecoverAdmin::mac_input`].
    #[n(1)]
    pub mac: Option<GrantMac>,
}

impl RecoverAdmin {
    /// Returns the MAC input for the token. `None` only if the built-in names fail to parse, which would be a bug.
    #[must_use]
    pub fn mac_input(&self) -> Option<Vec<u8>> {
        self.token().map(|token| token.mac_input())
    }

    fn token(&self) -> Option<IssueToken> {
        admin_token(RECOVERED_TOKEN_NAME, self.fingerprint, self.mac)
    }

    /// Each recovery request is single-use, so replaying one left on disk can't revive its token.
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if bootstraps::used_at(rows, &self.fingerprint)?.is_some() {
            return Ok(Refusal::BootstrapTokenUsed.outcome());
        }
        if is_known(rows, &self.fingerprint)? {
            return Ok(Refusal::TokenKnown.outcome());
        }
        let Some(token) = self.token() else { return Ok(Refusal::RoleNotFound.outcome()) };
        if tokens::get(rows, &token.name)?.is_some() {
            // Revoke the previous recovery token, which is also lost, so that a restore can't revive it.
            RevokeToken { name: token.name.clone() }.apply(now, rows)?;
        }
        bootstraps::put(rows, &self.fingerprint, now)?;
        token.replace(None, now, rows)
    }
}
