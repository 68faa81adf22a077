//! Replaces the rules of a role.

use minicbor::{Decode, Encode};

use crate::grant::{self, GrantMac};
use crate::name::RoleName;
use crate::policy::{Role, Rule};
use crate::state::table::roles;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetRules {
    #[n(0)]
    pub name: RoleName,
    /// At most `ROLE_RULES_MAX`.
    #[n(1)]
    pub rules: Vec<Rule>,
    /// MAC over [`SetRules::mac_input`].
    #[n(2)]
    pub mac: Option<GrantMac>,
    /// Creation time of the role that the MAC was computed for. Guards against the role being recreated.
    #[n(3)]
    pub created_at: Option<Timestamp>,
}

impl SetRules {
    /// Returns the MAC input for `role` with the new rules.
    #[must_use]
    pub fn mac_input(&self, role: &Role) -> Vec<u8> {
        grant::role_mac_input(&role.name, role.description.as_ref(), role.is_admin, &self.rules)
    }

    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let Some(mut role) = roles::get(rows, &self.name)? else {
            return Ok(Refusal::RoleNotFound.outcome());
        };
        if role.is_built_in() {
            return Ok(Refusal::RoleBuiltIn.outcome());
        }
        if self.created_at.is_some_and(|created_at| created_at != role.created_at) {
            return Ok(Refusal::RoleNotFound.outcome());
        }
        role.rules = self.rules.clone();
        role.mac = self.mac;
        roles::put(rows, &role)?;
        Ok(Effect::Role(Box::new(role)).outcome())
    }
}
