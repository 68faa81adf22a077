//! Atomically consumes one use of a secret ID and issues a token.

use minicbor::{Decode, Encode};

use super::IssueServiceToken;
use super::add_secret_id::is_role;
use super::remove_secret_id::end;
use crate::auth::{AppRoleId, AuthName};
use crate::service_token::Accessor;
use crate::state::sealed::AsStored;
use crate::state::table::secret_ids;
use crate::state::{Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LoginWithSecretId {
    #[n(0)]
    pub mount: AuthName,
    /// The role's name.
    #[n(1)]
    pub role: AuthName,
    #[n(2)]
    pub role_id: AppRoleId,
    /// The secret ID's accessor.
    #[n(3)]
    pub accessor: Accessor,
    #[n(4)]
    pub issue: IssueServiceToken,
}

impl LoginWithSecretId {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        // A preview has keys, but needs none of the sealed fields.
        let stored = &AsStored(rows);
        let found = secret_ids::get(stored, self.role_id, &self.accessor)?.filter(|found| found.is_live(now));
        let Some(mut secret_id) = found else { return Ok(Refusal::SecretIdGone.outcome()) };
        if !is_role(stored, &self.mount, &self.role, self.role_id)? {
            return Ok(Refusal::SecretIdGone.outcome());
        }
        let outcome = self.issue.apply(now, rows)?;
        if matches!(outcome, Outcome::Applied(_)) && secret_id.grant.uses_max.is_some() {
            secret_id.uses += 1;
            match secret_id.uses_left() {
                Some(0) => end(&secret_id, now, rows)?,
                _ => secret_ids::put(rows, &secret_id)?,
            }
        }
        Ok(outcome)
    }
}
