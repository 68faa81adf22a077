//! Revokes an `AppRole` secret ID. Tokens already issued with it remain valid.

use minicbor::{Decode, Encode};

use crate::auth::{AppRoleId, AppRoleSecretId};
use crate::rotation::expired;
use crate::service_token::Accessor;
use crate::state::table::{meta, revocation_list, secret_ids};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RemoveSecretId {
    #[n(0)]
    pub role: AppRoleId,
    #[n(1)]
    pub accessor: Accessor,
}

impl RemoveSecretId {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(secret_id) = secret_ids::get(rows, self.role, &self.accessor)? else {
            return Ok(Refusal::SecretIdGone.outcome());
        };
        end(&secret_id, now, rows)?;
        Ok(Effect::Done.outcome())
    }
}

/// Removes an existing secret ID. If a restore could revive it, adds it to the revocation list until it expires.
pub(super) fn end(
    secret_id: &AppRoleSecretId,
    now: Timestamp,
    rows: &mut dyn RowsMut,
) -> Result<(), StateFault> {
    let expires_at = secret_id.grant.expires_at;
    if secret_id.is_in_backups() && !expired(expires_at, now) {
        let seals = meta::key_ring(rows)?.is_some();
        let entry = if seals { secret_id.revocation_id() } else { secret_id.grant.fingerprint };
        revocation_list::add(rows, entry, expires_at)?;
    }
    secret_ids::remove(rows, secret_id)
}
