//! Deletes a policy. Tokens keep the policy name, but it no longer grants anything.

use minicbor::{Decode, Encode};

use crate::policy_name::PolicyName;
use crate::state::table::policies;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeletePolicy {
    #[n(0)]
    pub name: PolicyName,
}

impl DeletePolicy {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        if !self.name.can_be_deleted() {
            return Ok(Refusal::PolicyBuiltIn.outcome());
        }
        let Some(policy) = policies::get(rows, &self.name)? else {
            return Ok(Refusal::PolicyNotFound.outcome());
        };
        policies::remove(rows, &self.name)?;
        Ok(Effect::Policy(Box::new(policy)).outcome())
    }
}
