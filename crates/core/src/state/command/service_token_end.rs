//! Service token removal. Tokens that a restore could revive stay on the revocation list until they expire.

use crate::rotation::expired;
use crate::service_token::{ServiceToken, TokenParent};
use crate::state::table::share_makers::{Maker, end_shares};
use crate::state::table::{revocation_list, service_tokens};
use crate::state::{RowsMut, StateFault, bearer};
use crate::time::Timestamp;

/// Removes an existing token, whether or not it has expired.
pub(super) fn end(token: &ServiceToken, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let latest_expiry = token.latest_expiry();
    if !expired(latest_expiry, now) && bearer::is_in_backups(rows, token)? {
        revocation_list::add(rows, token.grant.fingerprint, latest_expiry)?;
    }
    service_tokens::remove(rows, token, now)
}

/// Like [`end`], and also ends the unopened shares that the token and its descendants have made.
pub(super) fn revoke(token: &ServiceToken, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    end_shares(rows, &Maker::Token(TokenParent::Service(token.grant.accessor)))?;
    end(token, now, rows)
}
