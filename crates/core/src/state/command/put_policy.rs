//! Creates or replaces a policy. The change applies to existing tokens immediately.

use minicbor::{Decode, Encode};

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
}

impl PutPolicy {
    /// Returns the MAC input for the policy.
    #[must_use]
    pub fn mac_input(&self) -> Vec<u8> {
        grant::policy_mac_input(&self.name, &self.text)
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
        if !self.fits(old.as_ref(), rows)? {
            return Ok(Refusal::TooManyPolicies.outcome());
        }
        let policy = StoredPolicy {
            name: self.name.clone(),
            text: self.text.clone(),
            created_at: old.map_or(now, |old| old.created_at),
            updated_at: now,
            mac: self.mac,
        };
        policies::put(rows, &policy)?;
        Ok(Effect::Policy(Box::new(policy)).outcome())
    }

    /// Whether the policy fits the cluster limits. An update that doesn't grow the policy always fits.
    fn fits(&self, old: Option<&StoredPolicy>, rows: &dyn Rows) -> Result<bool, StateFault> {
        let counts = access_counts::get(rows)?;
        let grows_by = self.text.len().saturating_sub(old.map_or(0, |old| old.text.len())) as u64;
        let has_bytes = grows_by == 0 || counts.policy_bytes.saturating_add(grows_by) <= POLICIES_BYTES_MAX;
        Ok(has_bytes && (old.is_some() || counts.policies < POLICIES_MAX))
    }
}
