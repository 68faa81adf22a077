//! The port through which auth methods call external identity providers.

use futures::future::BoxFuture;
use hyperion_vault_auth::{AuthError, OAuthError, invalid};
use hyperion_vault_core::host_port::is_loopback;
use hyperion_vault_core::server_url::{self, HTTP_SCHEMES};
use zeroize::Zeroizing;

/// Maximum JWT size. GitHub and GitLab tokens are about 2 KiB.
pub(crate) const JWT_BYTES_MAX: usize = 16 * 1024;
const URL_BYTES_MAX: usize = 2_048;

/// A client for token issuers and Kubernetes. Implementations limit time and response size, follow no redirects, and
/// require TLS except on loopback.
pub trait IdentityProvider: Send + Sync + 'static {
    /// Fetches a public JSON document, such as a JWKS. Verifies the server with `ca_pem`, or with the system CAs if it
    /// is `None`.
    fn document<'a>(
        &'a self,
        url: &'a str,
        ca_pem: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>>;

    /// Calls an issuer's token or userinfo endpoint. The JSON response may contain secrets.
    ///
    /// # Errors
    /// [`ProviderError::VaultRefused`] if the issuer rejects the `Authorization` header or the client's secret, and
    /// [`ProviderError::OAuth`] or [`ProviderError::Refused`] if it rejects other form parameters.
    fn request<'a>(
        &'a self,
        request: ProviderRequest<'a>,
    ) -> BoxFuture<'a, Result<Zeroizing<Vec<u8>>, ProviderError>>;

    /// Returns the JSON of a Kubernetes namespace.
    fn namespace<'a>(
        &'a self,
        api: KubernetesApi<'a>,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>>;

    /// Submits a JSON `TokenReview` to Kubernetes and returns the JSON response.
    fn review_token<'a>(
        &'a self,
        api: KubernetesApi<'a>,
        review: Zeroizing<Vec<u8>>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>>;

    /// Counts a login that failed with [`ProviderError::VaultRefused`], for the operator's alert.
    fn count_refusal(&self) {}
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

/// A failed provider request. Never includes the request's contents.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The provider rejected the credential of the client that logs in.
    #[error("the identity provider rejected the request")]
    Refused,
    /// The provider rejected the vault's own credential, which says nothing about the client's.
    #[error("{0}")]
    VaultRefused(String),
    #[error(transparent)]
    OAuth(OAuthError),
    #[error("{0}")]
    Unavailable(String),
}

/// Requires HTTPS except on loopback, so that a network attacker cannot substitute keys.
pub(crate) fn checked_url(field: &str, url: &str) -> Result<String, AuthError> {
    let is_private = server_url::parse(url, HTTP_SCHEMES)
        .is_some_and(|parsed| parsed.scheme() == "https" || is_loopback(server_url::host(&parsed)));
    if is_private && url.is_ascii() && url.len() <= URL_BYTES_MAX {
        return Ok(url.to_owned());
    }
    Err(invalid(field, "must be a valid URL that begins with https://"))
}
