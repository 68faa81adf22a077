//! Creates or replaces a policy. The change applies to existing tokens immediately.

use minicbor::{Decode, Encode};

use crate::auth::GuardedBytes;
use crate::grant::{self, GrantMac};
use crate::limits::{POLICIES_BYTES_MAX, POLICIES_MAX};
use crate::policy_name::PolicyName;
use crate::state::table::access_counts;
use crate::state::table::policies::{self, StoredPolicy};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutPolicy {
    #[n(0)]
    pub name: PolicyName,
    /// At most [`POLICY_BYTES_MAX`](crate::policy::POLICY_BYTES_MAX) bytes. The proposer validates the document, so
    /// unenforceable policies are never stored.
    #[n(1)]
    pub text: String,
    /// MAC over [`PutPolicy::mac_input`].
    #[n(2)]
    pub mac: GrantMac,
    /// In the [sealed](crate::state::sealed) form, the ciphertext of the text.
    #[n(3)]
    pub sealed: Option<GuardedBytes>,
    /// See [`Policy::allowing_slashes`](crate::policy::Policy::allowing_slashes). `None` means false.
    #[n(4)]
    pub allows_slashes: Option<bool>,
}

impl PutPolicy {
    /// Returns the MAC input for the policy.
    #[must_use]
    pub fn mac_input(&self) -> Vec<u8> {
        grant::policy_mac_input(&self.name, &self.text, self.allows_slashes)
    }

    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if !self.name.can_be_written() {
            return Ok(Refusal::PolicyBuiltIn.outcome());
        }
        let old = policies::get(rows, &self.name)?;
        let policy = StoredPolicy {
            name: self.name.clone(),
            text: self.text.clone(),
            created_at: old.as_ref().map_or(now, |old| old.created_at),
            updated_at: now,
            mac: self.mac,
            sealed: self.sealed.clone(),
            allows_slashes: self.allows_slashes,
        };
        if !PutPolicy::fits(&policy, old.as_ref(), rows)? {
            return Ok(Refusal::TooManyPolicies.outcome());
        }
        policies::put(rows, &policy)?;
        Ok(Effect::Policy(Box::new(policy)).outcome())
    }

    /// Whether the policy fits the cluster limits. An update that doesn't grow the policy always fits.
    fn fits(new: &StoredPolicy, old: Option<&StoredPolicy>, rows: &dyn Rows) -> Result<bool, StateFault> {
        let counts = access_counts::get(rows)?;
        let grows_by = new.text_bytes().saturating_sub(old.map_or(0, StoredPolicy::text_bytes)) as u64;
        let has_bytes = grows_by == 0 || counts.policy_bytes.saturating_add(grows_by) <= POLICIES_BYTES_MAX;
        Ok(has_bytes && (old.is_some() || counts.policies < POLICIES_MAX))
    }
}
