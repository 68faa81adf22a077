//! Roles of `auth/token/roles`: what tokens can be made by those who may use one, whatever their own can do.

use minicbor::{Decode, Encode};

use super::TokenSettings;
use crate::policy_name::PolicyNames;
use crate::service_token::TokenText;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct TokenRole {
    #[n(0)]
    pub allowed_policies: PolicyNames,
    /// With `*` for any letters.
    #[n(1)]
    pub allowed_policies_glob: PolicyNames,
    #[n(2)]
    pub disallowed_policies: PolicyNames,
    #[n(3)]
    pub disallowed_policies_glob: PolicyNames,
    /// Its tokens have no parent.
    #[n(4)]
    pub is_orphan: bool,
    #[n(5)]
    pub is_renewable: bool,
    #[n(6)]
    pub path_suffix: Option<TokenText>,
    #[n(7)]
    pub token: TokenSettings,
}

impl TokenRole {
    /// A role that restricts nothing: the starting point of a new role, and the stand-in where a token is created without one.
    #[must_use]
    pub fn unrestricted() -> TokenRole {
        TokenRole { is_renewable: true, ..TokenRole::default() }
    }
}
