//! The errors that an identity provider reports to a callback.

/// The error codes of OAuth (RFC 6749, sections 4.1.2.1 and 5.2) and OpenID Connect (section 3.1.2.6), with advice.
const OAUTH_ERRORS: [(&str, &str); 14] = [
    ("access_denied", "sign-in was cancelled or denied"),
    ("account_selection_required", "choose an account at the identity provider first"),
    ("consent_required", "an administrator of the identity provider must approve the application"),
    ("interaction_required", "sign in at the identity provider first"),
    ("invalid_client", "check oidc_client_id and oidc_client_secret"),
    ("invalid_grant", "the authorization code is expired or already used"),
    ("invalid_request", "check the application's settings at the identity provider"),
    ("invalid_scope", "the role's oidc_scopes has a scope that the identity provider does not offer"),
    ("login_required", "sign in at the identity provider first"),
    ("server_error", "try again in a minute"),
    ("temporarily_unavailable", "try again in a minute"),
    (
        "unauthorized_client",
        "check the client secret, and allow the authorization code flow for the application",
    ),
    ("unsupported_grant_type", "allow the authorization code flow for the application"),
    ("unsupported_response_type", "allow the authorization code flow for the application"),
];

/// A standard error code from an identity provider. Other text from a provider is never shown, because it may repeat a
/// credential, and anyone can put it in a callback link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the identity provider returned {code}: {advice}")]
pub struct OAuthError {
    pub code: &'static str,
    advice: &'static str,
}

impl OAuthError {
    /// Returns `None` for a nonstandard code.
    #[must_use]
    pub fn parse(code: &str) -> Option<OAuthError> {
        OAUTH_ERRORS
            .iter()
            .find(|(known, _)| *known == code)
            .map(|(code, advice)| OAuthError { code, advice })
    }

    /// Returns the message for the `error` parameter of a callback.
    #[must_use]
    pub fn describe(code: &str) -> String {
        let unknown = || "the identity provider returned an error: check its log".to_owned();
        OAuthError::parse(code).map_or_else(unknown, |error| error.to_string())
    }
}
