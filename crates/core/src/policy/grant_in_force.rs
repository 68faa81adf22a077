//! What a temporary grant reaches at the moment of a request, so that the audit log can attribute reads and changes to it.

use super::{Action, Role, Rule};
use crate::identity::IdentityId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantInForce {
    pub id: IdentityId,
    rules: Vec<Rule>,
}

impl GrantInForce {
    #[must_use]
    pub fn new(id: IdentityId, role: &Role) -> GrantInForce {
        GrantInForce { id, rules: role.rules.to_vec() }
    }

    /// Whether a rule of its role names the secret with this full path. For a change, it must allow more than reading.
    #[must_use]
    pub fn covers(&self, path: &str, is_change: bool) -> bool {
        // A full pattern matches wherever the mount ends.
        let Some((mount, name)) = path.strip_prefix('/').and_then(|path| path.split_once('/')) else {
            return false;
        };
        let mut rules = self.rules.iter().filter(|rule| !is_change || rule.action != Action::Read);
        rules.any(|rule| rule.path.covers(mount, name))
    }
}
