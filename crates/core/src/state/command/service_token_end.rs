//! Service token removal. Tokens that a restore could revive stay on the revocation list until they expire.

use crate::rotation::expired;
use crate::service_token::ServiceToken;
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
