//! Roles that were assigned as `role/NAME` in a list of policies.
//!
//! Such a role is stored with the other roles, so that every check, review and offboarding sees it. The record also notes
//! how it was written, because a client such as Terraform expects to read back the list that it wrote.

use super::Permissions;
use crate::auth::{ClusterSetting, Group, TokenSettings};
use crate::identity::Identity;
use crate::limits::{IDENTITY_ROLES_MAX, TOKEN_ROLES_MAX};
use crate::name::RoleName;
use crate::policy_name::{PolicyName, PolicyNames};

/// Marks a role in a list of policies.
pub const ROLE_PREFIX: &str = "role/";

/// Returns the name that a role has in a list of policies, unless that is too long.
#[must_use]
pub fn as_policy(role: &RoleName) -> Option<PolicyName> {
    PolicyName::parse(&format!("{ROLE_PREFIX}{role}")).ok()
}

/// The roles and policies of one record.
#[derive(Debug, Clone, Default)]
pub struct Assignment {
    pub policies: PolicyNames,
    /// Sorted, without duplicates.
    pub roles: Vec<RoleName>,
    /// The roles that were written as policies. It grants nothing, and may name roles that were removed since.
    pub policy_roles: Option<Vec<RoleName>>,
}

impl Assignment {
    /// Returns the assigned roles that were written as policies.
    pub fn roles_in_policies(&self) -> impl Iterator<Item = &RoleName> {
        self.policy_roles.iter().flatten().filter(|role| self.roles.contains(role))
    }
}

/// A record that is assigned roles and policies.
pub trait Assignee: Sized {
    const ROLES_MAX: usize = TOKEN_ROLES_MAX;

    fn assignment(&self) -> Assignment;

    fn assign(&mut self, assignment: Assignment);

    /// Returns the record as its client wrote it. Use it only to show or edit the record, never to decide access.
    #[must_use]
    fn into_written(mut self) -> Self {
        let stored = self.assignment();
        let listed = stored.roles_in_policies().filter_map(as_policy);
        if stored.policy_roles.is_some()
            && let Ok(policies) = PolicyNames::new(stored.policies.iter().cloned().chain(listed))
        {
            let others =
                stored.roles.iter().filter(|role| stored.roles_in_policies().all(|listed| listed != *role));
            self.assign(Assignment { policies, roles: others.cloned().collect(), policy_roles: None });
        }
        self
    }
}

impl Assignee for Permissions {
    fn assignment(&self) -> Assignment {
        Assignment { policies: self.policies.clone(), roles: self.roles.clone(), policy_roles: None }
    }

    fn assign(&mut self, assignment: Assignment) {
        Assignment { policies: self.policies, roles: self.roles, policy_roles: _ } = assignment;
    }
}

impl Assignee for TokenSettings {
    fn assignment(&self) -> Assignment {
        let TokenSettings { policies, roles, policy_roles, .. } = self.clone();
        Assignment { policies, roles, policy_roles }
    }

    fn assign(&mut self, assignment: Assignment) {
        Assignment { policies: self.policies, roles: self.roles, policy_roles: self.policy_roles } =
            assignment;
    }
}

impl Assignee for Group {
    fn assignment(&self) -> Assignment {
        let Group { policies, roles, policy_roles } = self.clone();
        Assignment { policies, roles, policy_roles }
    }

    fn assign(&mut self, Assignment { policies, roles, policy_roles }: Assignment) {
        *self = Group { policies, roles, policy_roles };
    }
}

impl Assignee for Identity {
    const ROLES_MAX: usize = IDENTITY_ROLES_MAX;

    fn assignment(&self) -> Assignment {
        let policy_roles = self.policy_roles.clone();
        Assignment { policies: self.policies.clone(), roles: self.roles().to_vec(), policy_roles }
    }

    fn assign(&mut self, assignment: Assignment) {
        self.policies = assignment.policies;
        self.roles = Some(assignment.roles).filter(|roles| !roles.is_empty());
        self.policy_roles = assignment.policy_roles;
    }
}

/// The policies of a token role are its `allowed_policies`.
impl Assignee for ClusterSetting {
    fn assignment(&self) -> Assignment {
        match self {
            ClusterSetting::Group(group) => group.assignment(),
            ClusterSetting::UserMapping(user) => user.rights.assignment(),
            ClusterSetting::TokenRole(role) => {
                Assignment { policies: role.allowed_policies.clone(), ..role.token.assignment() }
            }
            other => other.token_settings().map(TokenSettings::assignment).unwrap_or_default(),
        }
    }

    fn assign(&mut self, assignment: Assignment) {
        match self {
            ClusterSetting::Group(group) => group.assign(assignment),
            ClusterSetting::UserMapping(user) => user.rights.assign(assignment),
            ClusterSetting::TokenRole(role) => {
                Assignment {
                    policies: role.allowed_policies,
                    roles: role.token.roles,
                    policy_roles: role.token.policy_roles,
                } = assignment;
            }
            other => {
                if let Some(token) = other.token_settings_mut() {
                    token.assign(assignment);
                }
            }
        }
    }
}
