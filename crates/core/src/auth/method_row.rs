//! The rows of an auth method whose formats only the method knows, and what the host knows about any login role.

use minicbor::{Decode, Encode};

use super::{AuthName, ClusterSetting, Group, GuardedBytes, JwtRole, TokenSettings};
use crate::identity::AccountId;

/// A login role. Deleting it invalidates its tokens.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MethodRole {
    #[n(0)]
    pub token: TokenSettings,
    /// Says who can log in with the role, for access reviews.
    #[n(1)]
    pub summary: String,
    #[n(2)]
    pub is_for_people: bool,
    /// Whether its logins report groups, to which the mount's group mappings apply.
    #[n(3)]
    pub has_groups: bool,
    #[n(4)]
    pub data: GuardedBytes,
}

/// Any other row, such as a configuration. Its name is its path below the mount.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MethodData {
    #[n(0)]
    pub data: GuardedBytes,
}

/// Further rights and groups for one user of a directory, who can also log in without it. Its name is in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserMapping {
    #[n(0)]
    pub rights: Group,
    #[n(1)]
    pub groups: Vec<AuthName>,
    /// The account that first used the mapping. A later account with the same name does not get it.
    #[n(2)]
    pub account: Option<AccountId>,
}

impl UserMapping {
    /// The key of the name that the user gave, in the metadata of tokens and aliases.
    pub const USERNAME: &str = "username";

    /// Returns the names under which a login's mapping is looked up, in order of precedence.
    #[must_use]
    pub fn names(username: Option<&str>, alias: &str) -> Vec<AuthName> {
        let names = username.into_iter().chain([alias]);
        names.filter_map(|name| AuthName::parse(&name.to_lowercase()).ok()).collect()
    }
}

impl MethodData {
    /// The mount under which the settings of login MFA are stored. No auth mount begins with a slash.
    pub const MFA_MOUNT: &str = "/mfa";
}

impl ClusterSetting {
    /// Whether this is a user, or a login role for people.
    #[must_use]
    pub const fn is_for_people(&self) -> bool {
        matches!(
            self,
            ClusterSetting::User(_)
                | ClusterSetting::JwtRole(JwtRole { is_interactive: true, .. })
                | ClusterSetting::MethodRole(MethodRole { is_for_people: true, .. })
        )
    }

    /// Whether this is a login role to whose logins the group mappings apply.
    #[must_use]
    pub const fn has_groups(&self) -> bool {
        matches!(
            self,
            ClusterSetting::JwtRole(JwtRole { groups_claim: Some(_), .. })
                | ClusterSetting::MethodRole(MethodRole { has_groups: true, .. })
        )
    }
}
