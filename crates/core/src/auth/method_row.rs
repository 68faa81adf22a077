//! The rows of an auth method whose formats only the method knows, and what the host knows about any login role.

use minicbor::{Decode, Encode};

use super::{AuthSetting, GuardedBytes, JwtRole, TokenSettings};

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

impl AuthSetting {
    /// Whether this is a user, or a login role for people.
    #[must_use]
    pub const fn is_for_people(&self) -> bool {
        matches!(
            self,
            AuthSetting::User(_)
                | AuthSetting::JwtRole(JwtRole { is_interactive: true, .. })
                | AuthSetting::MethodRole(MethodRole { is_for_people: true, .. })
        )
    }

    /// Whether this is a login role to whose logins the group mappings apply.
    #[must_use]
    pub const fn has_groups(&self) -> bool {
        matches!(
            self,
            AuthSetting::JwtRole(JwtRole { groups_claim: Some(_), .. })
                | AuthSetting::MethodRole(MethodRole { has_groups: true, .. })
        )
    }
}
