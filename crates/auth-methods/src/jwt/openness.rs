//! Recognizes roles that admit every account of their issuer.

use hyperion_vault_auth::{AuthError, Host, token_fields};
use hyperion_vault_core::auth::{AuthName, ClusterSetting, JwtConfig, JwtKeys, JwtRole};
use hyperion_vault_core::server_url::{self, Url};

use crate::identity_provider::checked_url;

/// Hosts and paths of well-known issuers at which anyone can create an account.
const PUBLIC_ISSUERS: [&str; 12] = [
    "accounts.google.com",
    "agent.buildkite.com",
    "app.terraform.io",
    "appleid.apple.com",
    "codeberg.org",
    "gitlab.com",
    // The tenant of all personal Microsoft accounts.
    "login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad",
    "login.microsoftonline.com/common",
    "login.microsoftonline.com/consumers",
    "login.microsoftonline.com/organizations",
    "token.actions.githubusercontent.com",
    "www.googleapis.com/oauth2",
];
const OPEN: &str =
    "gives its policies to every account that the issuer admits; set bound_claims to restrict it";
const PLAIN_REDIRECT: &str =
    "has a redirect URI without HTTPS, at which an eavesdropper can take over a sign-in";
const INTERNAL_CLIENT: &str =
    ", or set bound_audiences to the client ID if only your organization can use that client";
/// Claims and globs that strangers satisfy too.
const COMMON_CLAIMS: [&str; 4] = ["aud", "azp", "email_verified", "iss"];
const COMMON_GLOBS: [&str; 5] = ["*", "*/*", "*@*", "project_path:*", "repo:*"];

/// Refuses a role that would let strangers in.
pub(super) fn check(name: &str, role: &JwtRole, config: &JwtConfig) -> Result<(), AuthError> {
    let Some(issuer) = public_issuer(config) else { return Ok(()) };
    let has_audience = !role.bound_audiences.is_empty();
    let relies_on_groups = (role.is_interactive || has_audience)
        && role.groups_claim.is_some()
        && !token_fields::grants_rights(&role.token);
    // Only Google can restrict a client to one organization. A CI job or service account chooses its own audience.
    let can_rely_on_client = role.is_interactive && issuer.contains("google");
    let relies_on_client = can_rely_on_client && has_audience && role.bound_claims.is_empty();
    if is_restricted(role) || relies_on_groups || relies_on_client {
        return Ok(());
    }
    let alternative = if can_rely_on_client { INTERNAL_CLIENT } else { "" };
    Err(AuthError::Invalid(format!(
        "the role {name} would admit anyone with an account at {issuer}; give it bound_claims or \
         bound_subject{alternative}"
    )))
}

/// Implements [`Declaration::risk`](hyperion_vault_auth::Declaration::risk).
pub(super) fn risk(host: &dyn Host, role: &ClusterSetting) -> Result<Option<&'static str>, AuthError> {
    let ClusterSetting::JwtRole(role) = role else { return Ok(None) };
    let config = host.setting::<JwtConfig>(&AuthName::default())?;
    Ok(risks(role, config.as_ref()).next())
}

/// What a write of the role warns about, the gravest first.
pub(super) fn risks(role: &JwtRole, config: Option<&JwtConfig>) -> impl Iterator<Item = &'static str> {
    let admits_all = (is_open(role) || has_only_common_bounds(role))
        && (role.is_interactive
            || role.bound_audiences.is_empty()
            || config.and_then(public_issuer).is_some());
    admits_all.then_some(OPEN).into_iter().chain(has_plain_redirect(role).then_some(PLAIN_REDIRECT))
}

fn is_open(role: &JwtRole) -> bool {
    !is_restricted(role) && token_fields::grants_rights(&role.token)
}

fn is_restricted(role: &JwtRole) -> bool {
    let matches_all = |value: &String| role.bound_claims_are_globs && value.chars().all(|ch| ch == '*');
    role.bound_subject.is_some() || role.bound_claims.values().any(|values| !values.iter().any(matches_all))
}

fn has_only_common_bounds(role: &JwtRole) -> bool {
    let is_common = |value: &String| role.bound_claims_are_globs && COMMON_GLOBS.contains(&value.as_str());
    let mut claims = role.bound_claims.iter();
    role.bound_subject.is_none()
        && token_fields::grants_rights(&role.token)
        && claims.all(|(name, values)| COMMON_CLAIMS.contains(&name.as_str()) || values.iter().any(is_common))
}

fn has_plain_redirect(role: &JwtRole) -> bool {
    role.is_interactive
        && role.allowed_redirect_uris.iter().flatten().any(|uri| checked_url("", uri).is_err())
}

fn public_issuer(config: &JwtConfig) -> Option<&'static str> {
    let source = match &config.keys {
        JwtKeys::Discovery(url) | JwtKeys::Jwks(url) => Some(url),
        JwtKeys::Public(_) => None,
    };
    source.into_iter().chain(&config.bound_issuer).find_map(|text| public_issuer_at(text))
}

/// Reads the URL as a connection does. Google's issuer may lack the scheme.
fn public_issuer_at(text: &str) -> Option<&'static str> {
    let scheme = if text.contains("://") { "" } else { "https://" };
    let url = Url::parse(&format!("{scheme}{text}")).ok()?;
    let place = [server_url::host(&url).trim_end_matches('.'), url.path()].concat().to_ascii_lowercase();
    PUBLIC_ISSUERS.into_iter().find(|issuer| {
        place.strip_prefix(issuer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    })
}

#[cfg(test)]
mod tests {
    use hyperion_vault_engine::fields::Fields;
    use serde_json::json;

    use super::*;

    #[test]
    fn recognizes_every_spelling_of_a_public_issuer() {
        for url in [
            "accounts.google.com",
            "https://GitLab.com./",
            "https://login.microsoftonline.com:443/common/v2.0",
        ] {
            assert!(public_issuer_at(url).is_some(), "{url}");
        }
        for url in ["https://gitlab.com.example", "https://login.microsoftonline.com/commons", "kubernetes"] {
            assert_eq!(public_issuer_at(url), None, "{url}");
        }
    }

    #[test]
    fn recognizes_bounds_that_strangers_satisfy() {
        for (subject, is_common) in [("repo:*", true), ("repo:org/*", false)] {
            let body = json!({"user_claim": "sub", "policies": "shop", "bound_claims_type": "glob",
                "bound_claims": {"email_verified": "true", "sub": subject}});
            let role = crate::jwt::role::apply(None, &Fields::parse(body.to_string().as_bytes()).unwrap());
            assert_eq!(has_only_common_bounds(&role.unwrap()), is_common);
        }
    }
}
