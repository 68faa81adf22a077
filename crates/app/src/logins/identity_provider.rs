//! The port through which auth methods call external identity providers.

use async_trait::async_trait;
use zeroize::Zeroizing;

/// A client for token issuers and Kubernetes. Implementations limit time and response size, follow no redirects, and
/// require TLS except on loopback.
#[async_trait]
pub trait IdentityProvider: Send + Sync + 'static {
    /// Fetches a public JSON document, such as a JWKS. Verifies the server with `ca_pem`, or with the system CAs if it
    /// is `None`.
    async fn document(&self, url: &str, ca_pem: Option<&str>) -> Result<Vec<u8>, ProviderError>;

    /// Calls an issuer's token or userinfo endpoint. The JSON response may contain secrets.
    ///
    /// # Errors
    /// [`ProviderError::OAuth`] or [`ProviderError::Refused`] if the issuer rejects the credentials or form parameters.
    async fn request(&self, request: ProviderRequest<'_>) -> Result<Zeroizing<Vec<u8>>, ProviderError>;

    /// Submits a JSON `TokenReview` to Kubernetes and returns the JSON response.
    async fn review_token(
        &self,
        api: KubernetesApi<'_>,
        review: Zeroizing<Vec<u8>>,
    ) -> Result<Vec<u8>, ProviderError>;
}

/// An authenticated request to an issuer.
pub struct ProviderRequest<'a> {
    pub url: &'a str,
    pub ca_pem: Option<&'a str>,
    /// The value of the `Authorization` header.
    pub authorization: Option<Zeroizing<String>>,
    /// The form body of a `POST`. `None` sends a `GET`.
    pub form: Option<Zeroizing<String>>,
}

/// Connection settings for a Kubernetes API server.
#[derive(Clone, Copy)]
pub struct KubernetesApi<'a> {
    /// `https://host:port`.
    pub host: &'a str,
    pub ca_pem: Option<&'a str>,
    /// The JWT that authenticates the review request.
    pub reviewer: Option<&'a str>,
    /// Whether to default to the CA and service account token of the vault's pod.
    pub uses_pod: bool,
    /// The client's JWT, which authenticates the review if no other token is available.
    pub own: &'a str,
}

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

/// A failed provider request. Never includes the request's contents.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The provider rejected the credentials.
    #[error("the identity provider rejected the request")]
    Refused,
    #[error(transparent)]
    OAuth(OAuthError),
    #[error("{0}")]
    Unavailable(String),
}
