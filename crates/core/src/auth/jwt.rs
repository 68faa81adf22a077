//! Settings for the JWT and OpenID Connect auth method, in which a trusted issuer identifies the client.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::{AuthName, GuardedBytes, InertFields, TokenSettings};
use crate::name::RoleName;
use crate::policy_name::PolicyNames;
use crate::time::Seconds;

/// Source of the keys used to verify JWT signatures.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum JwtKeys {
    /// PEM-encoded public keys.
    #[n(0)]
    Public(#[n(0)] Vec<String>),
    /// A JWKS URL.
    #[n(1)]
    Jwks(#[n(0)] String),
    /// An issuer URL for OpenID Connect Discovery.
    #[n(2)]
    Discovery(#[n(0)] String),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JwtConfig {
    #[n(0)]
    pub keys: JwtKeys,
    /// Accepted signature algorithms.
    #[n(1)]
    pub algorithms: Vec<String>,
    /// PEM-encoded CA certificate used to verify the JWKS or discovery server. Defaults to the system roots.
    #[n(2)]
    pub ca_pem: Option<String>,
    #[n(3)]
    pub bound_issuer: Option<String>,
    #[n(4)]
    pub default_role: Option<AuthName>,
    /// OAuth client ID used for interactive sign-in.
    #[n(5)]
    pub client_id: Option<String>,
    #[n(6)]
    pub client_secret: Option<GuardedBytes>,
    #[n(7)]
    pub inert: Option<InertFields>,
}

impl JwtConfig {
    /// The name of the field, under which `inert` holds it.
    pub const TRUST_FIELD: &str = "trust_unverified_emails";

    /// Whether an admin has declared the issuer's addresses to be verified, whatever its tokens say.
    #[must_use]
    pub fn trusts_unverified_emails(&self) -> bool {
        self.inert
            .as_ref()
            .and_then(|fields| fields.get(Self::TRUST_FIELD))
            .is_some_and(|json| json == "true")
    }
}

/// A role that restricts login based on JWT claims.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct JwtRole {
    /// Whether the role is for browser sign-in rather than direct JWT login.
    #[n(0)]
    pub is_interactive: bool,
    /// The claim that identifies the user.
    #[n(1)]
    pub user_claim: String,
    #[n(2)]
    pub bound_audiences: Vec<String>,
    /// Required claims, each of which must match one of the listed values.
    #[n(3)]
    pub bound_claims: BTreeMap<String, Vec<String>>,
    /// Whether `*` in `bound_claims` is a wildcard.
    #[n(4)]
    pub bound_claims_are_globs: bool,
    /// Maps claim names to token metadata keys.
    #[n(5)]
    pub claim_mappings: BTreeMap<String, String>,
    #[n(6)]
    pub token: TokenSettings,
    #[n(7)]
    pub bound_subject: Option<String>,
    /// The claim that lists the user's [`Group`]s.
    #[n(8)]
    pub groups_claim: Option<String>,
    #[n(9)]
    pub allowed_redirect_uris: Option<Vec<String>>,
    #[n(10)]
    pub scopes: Option<Vec<String>>,
    /// Allowed difference between the issuer's clock and the vault's. `None` selects the default.
    #[n(11)]
    pub clock_skew: Option<Seconds>,
    #[n(12)]
    pub inert: Option<InertFields>,
}

impl JwtRole {
    /// The field, among the token's inert ones, that turns [`JwtRole::refuses_merge_requests`] on or off.
    pub const MERGE_REQUESTS_FIELD: &str = "refuse_merge_requests";

    /// Whether the role refuses the jobs of GitLab's merge requests.
    #[must_use]
    pub fn refuses_merge_requests(&self) -> bool {
        self.merge_requests_field().unwrap_or_else(|| self.is_for_gitlab_ref())
    }

    /// Returns `None` if the role's claims decide.
    #[must_use]
    pub fn merge_requests_field(&self) -> Option<bool> {
        Some(self.token.inert.as_ref()?.get(Self::MERGE_REQUESTS_FIELD)? == "true")
    }

    /// Whether the role is as guided setup writes it for a branch or tag at GitLab, also in earlier releases. A merge
    /// request from that branch has the same four claims, and `bound_claims` cannot exclude a value.
    #[must_use]
    pub fn is_for_gitlab_ref(&self) -> bool {
        let bound = self.bound_claims.keys().map(String::as_str);
        self.user_claim == "sub" && bound.eq(["project_path", "ref", "ref_protected", "ref_type"])
    }

    /// Whether the role binds a subject, audience or claim. An unbound role would accept any JWT from the issuer.
    #[must_use]
    pub fn has_bindings(&self) -> bool {
        self.bound_subject.is_some() || !self.bound_audiences.is_empty() || !self.bound_claims.is_empty()
    }
}

/// Additional permissions for members of an identity provider group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Group {
    #[n(0)]
    pub policies: PolicyNames,
    /// Native API roles, at most `TOKEN_ROLES_MAX`.
    #[n(1)]
    pub roles: Vec<RoleName>,
    /// See [`Assignment::policy_roles`](crate::permissions::Assignment::policy_roles).
    #[n(2)]
    pub policy_roles: Option<Vec<RoleName>>,
}
