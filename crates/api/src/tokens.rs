//! Wire types for tokens.

use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::state::Bearer;
use hyperion_vault_core::state::table::one_time::OneTimeResponse;
use hyperion_vault_core::token::Token;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::text::SecretText;
use crate::time::rfc3339;

/// A new token, which is returned only once.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
pub struct IssuedToken {
    pub name: String,
    pub role: String,
    pub token: SecretText,
}

impl IssuedToken {
    /// Serializes into a buffer that is wiped on drop. Names and tokens need no JSON escaping.
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        let name = &self.name;
        let role = &self.role;
        let token = self.token.expose();
        let parts = [r#"{"name":""#, name, r#"","role":""#, role, r#"","token":""#, token, r#""}"#];
        // Preallocate, because reallocation would leave an unwiped copy of the token.
        let mut json = Zeroizing::new(Vec::with_capacity(parts.iter().map(|part| part.len()).sum()));
        for part in parts {
            json.extend_from_slice(part.as_bytes());
        }
        json
    }
}

/// A token's metadata, without its secret.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenInfo {
    pub name: String,
    /// The first role, or empty if the token has only policies.
    pub role: String,
    pub created_at: String,
    pub last_used_at: Option<String>,
    pub revoked_at: Option<String>,
    pub expires_at: Option<String>,
    pub allowed_ips: Option<Vec<String>>,
}

impl From<&Token> for TokenInfo {
    fn from(token: &Token) -> TokenInfo {
        TokenInfo {
            name: token.name.to_string(),
            role: token.permissions.roles.first().map(ToString::to_string).unwrap_or_default(),
            created_at: rfc3339(token.created_at),
            last_used_at: token.last_used_at.map(rfc3339),
            revoked_at: token.revoked_at.map(rfc3339),
            expires_at: token.expires_at.map(rfc3339),
            allowed_ips: token.allowed_ips.clone(),
        }
    }
}

/// A service token, as listed by `GET /v1/tokens?given=true`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenTokenInfo {
    /// A non-secret identifier, accepted by `DELETE /v1/tokens/{name}`.
    pub accessor: String,
    /// The token's owner, as recorded in the audit log.
    pub identity: String,
    /// The endpoint that issued the token, such as `auth/github/login`.
    pub path: String,
    pub policies: Vec<String>,
    pub roles: Vec<String>,
    pub created_at: String,
    pub expires_at: Option<String>,
}

impl From<&ServiceToken> for GivenTokenInfo {
    fn from(token: &ServiceToken) -> GivenTokenInfo {
        let grant = &token.grant;
        GivenTokenInfo {
            accessor: grant.accessor.to_string(),
            identity: grant.identity.to_string(),
            path: grant.path.to_string(),
            policies: grant.policies.iter().map(ToString::to_string).collect(),
            roles: grant.roles.iter().map(ToString::to_string).collect(),
            created_at: rfc3339(grant.created_at),
            expires_at: grant.expires_at.map(rfc3339),
        }
    }
}

/// The body of `POST /v1/tokens`. It needs at least one role or policy.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssueTokenRequest {
    pub name: String,
    /// Added to `roles`.
    pub role: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<String>,
    pub expires_in_secs: Option<u64>,
    pub allowed_ips: Option<Vec<String>>,
}

/// The body of `POST /v1/admin/tokens/lookup` and `POST /v1/admin/tokens/revoke`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenValueRequest {
    /// A token of any kind, a wrapping token, or the code or link of a share or invitation.
    pub token: SecretText,
}

/// A named or service token, as returned by `GET /v1/tokens?kind=` and `GET /v1/tokens/{name}`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenDetails {
    /// The name of a named token, or the accessor of a service token.
    pub name: String,
    /// `named` or `service`. A lookup by value can also find a `one_time` code or wrapping token.
    pub kind: String,
    /// The owner of a service token, as recorded in the audit log.
    pub identity: Option<String>,
    /// The endpoint that issued a service token.
    pub path: Option<String>,
    /// Like `policies`, without those of the token's entity and groups.
    pub roles: Vec<String>,
    pub policies: Vec<String>,
    pub created_at: String,
    /// Recorded only for named tokens.
    pub last_used_at: Option<String>,
    pub revoked_at: Option<String>,
    pub expires_at: Option<String>,
    pub allowed_ips: Option<Vec<String>>,
}

impl From<&OneTimeResponse> for TokenDetails {
    fn from(row: &OneTimeResponse) -> TokenDetails {
        TokenDetails {
            name: row.accessor.to_string(),
            kind: "one_time".to_owned(),
            identity: Some(row.created_by.to_string()),
            path: Some(row.path.to_string()),
            created_at: rfc3339(row.created_at),
            expires_at: Some(rfc3339(row.expires_at)),
            ..TokenDetails::default()
        }
    }
}

impl From<&Bearer> for TokenDetails {
    fn from(bearer: &Bearer) -> TokenDetails {
        let details = match bearer {
            Bearer::Named(token) => TokenDetails {
                name: token.name.to_string(),
                kind: "named".to_owned(),
                created_at: rfc3339(token.created_at),
                last_used_at: token.last_used_at.map(rfc3339),
                revoked_at: token.revoked_at.map(rfc3339),
                expires_at: token.expires_at.map(rfc3339),
                allowed_ips: token.allowed_ips.clone(),
                ..TokenDetails::default()
            },
            Bearer::Service(token) => TokenDetails {
                name: token.grant.accessor.to_string(),
                kind: "service".to_owned(),
                identity: Some(token.grant.identity.to_string()),
                path: Some(token.grant.path.to_string()),
                created_at: rfc3339(token.grant.created_at),
                expires_at: token.grant.expires_at.map(rfc3339),
                allowed_ips: token.grant.allowed_ips.clone(),
                ..TokenDetails::default()
            },
        };
        TokenDetails {
            roles: bearer.roles().iter().map(ToString::to_string).collect(),
            policies: bearer.policies().iter().map(ToString::to_string).collect(),
            ..details
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serializes_token_without_reallocating() {
        let token = SecretText::new(Zeroizing::new("hvt_0123456789abcdef".to_owned()));
        let json = IssuedToken { name: "deploy".to_owned(), role: "ops".to_owned(), token }.to_json();
        assert_eq!(*json, br#"{"name":"deploy","role":"ops","token":"hvt_0123456789abcdef"}"#);
        assert_eq!(json.capacity(), json.len());
    }
}
