//! Token settings shared by the roles of all auth methods.

use minicbor::{Decode, Encode};

use super::InertFields;
use crate::name::RoleName;
use crate::policy_name::PolicyNames;
use crate::service_token::TokenText;
use crate::time::Seconds;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct TokenSettings {
    #[n(0)]
    pub policies: PolicyNames,
    /// Native API roles, at most `TOKEN_ROLES_MAX`.
    #[n(1)]
    pub roles: Vec<RoleName>,
    #[n(2)]
    pub no_default_policy: bool,
    #[n(3)]
    pub ttl: Option<Seconds>,
    #[n(4)]
    pub max_ttl: Option<Seconds>,
    #[n(5)]
    pub explicit_max_ttl: Option<Seconds>,
    #[n(6)]
    pub period: Option<Seconds>,
    #[n(7)]
    pub uses_max: Option<u64>,
    /// See [`Token::allowed_ips`](crate::token::Token::allowed_ips).
    #[n(8)]
    pub allowed_ips: Option<Vec<String>>,
    /// Stored and reported as submitted. See [`TokenType`](super::TokenType).
    #[n(9)]
    pub token_type: Option<TokenText>,
    /// Also records how the other fields were written. Requires feature level `MOUNTS_SINCE`.
    #[n(10)]
    pub inert: Option<InertFields>,
    /// The ID of the project whose owners created this user or login role. Such a login role has an entity of its own.
    #[n(11)]
    pub project: Option<[u8; 16]>,
    /// See [`Assignment::policy_roles`](crate::permissions::Assignment::policy_roles).
    #[n(12)]
    pub policy_roles: Option<Vec<RoleName>>,
}
