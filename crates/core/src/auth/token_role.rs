//! Token roles (`auth/token/roles`), which let a caller create tokens with policies that it does not hold itself.

use minicbor::{Decode, Encode};

use super::TokenSettings;
use crate::policy_name::PolicyNames;
use crate::service_token::TokenText;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct TokenRole {
    #[n(0)]
    pub allowed_policies: PolicyNames,
    /// Patterns in which `*` matches any sequence of characters.
    #[n(1)]
    pub allowed_policies_glob: PolicyNames,
    #[n(2)]
    pub disallowed_policies: PolicyNames,
    #[n(3)]
    pub disallowed_policies_glob: PolicyNames,
    /// Whether tokens are created without a parent.
    #[n(4)]
    pub is_orphan: bool,
    #[n(5)]
    pub is_renewable: bool,
    #[n(6)]
    pub path_suffix: Option<TokenText>,
    #[n(7)]
    pub token: TokenSettings,
    /// Patterns, in lower case, for the aliases whose entity a token may take. Never empty. A list that a release
    /// stored among the inert fields has no effect.
    #[n(8)]
    pub entity_aliases: Option<Vec<TokenText>>,
}

impl TokenRole {
    /// Returns a role without restrictions. Used as the default for new roles and for tokens created without a role.
    #[must_use]
    pub fn unrestricted() -> TokenRole {
        TokenRole { is_renewable: true, ..TokenRole::default() }
    }
}
