//! HTTPS client for token issuers and the Kubernetes API.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_auth::OAuthError;
use hyperion_vault_auth_methods::{IdentityProvider, KubernetesApi, ProviderError, ProviderRequest};
use hyperion_vault_telemetry::root_cause::root_cause;
use hyperion_vault_trust::{client_config, parse_certificates};
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use reqwest::{Client, RequestBuilder, Response};
use serde::Deserialize;
use tokio::fs;
use zeroize::Zeroizing;

/// Web application firewalls in front of some issuers block requests without one.
const USER_AGENT: &str = concat!("hyperion-vault/", env!("CARGO_PKG_VERSION"));
/// Kubernetes serves its key set only as the second type.
const DOCUMENT_TYPES: &str = "application/json, application/jwk-set+json";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Covers the entire request, including reading the response body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The key sets of the largest issuers are about 20 KiB.
const RESPONSE_BYTES_MAX: usize = 512 * 1024;
/// Maximum size of a token or userinfo response.
const SECRET_RESPONSE_BYTES_MAX: usize = 128 * 1024;
/// Maximum number of cached clients. Each CA bundle needs its own.
const CLIENTS_MAX: usize = 16;
/// Paths of the pod's service account token and CA certificate.
const POD_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";
const POD_CA: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
/// The TokenReview endpoint.
const REVIEWS_PATH: &str = "/apis/authentication.k8s.io/v1/tokenreviews";

/// Sends requests to identity providers and reuses connections.
#[derive(Default)]
pub struct HttpsIdentityProvider {
    /// Keyed by CA bundle, most recently used last.
    clients: Mutex<Vec<(Option<String>, Client)>>,
}

impl HttpsIdentityProvider {
    fn client(&self, ca_pem: Option<&str>) -> Result<Client, ProviderError> {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let index = clients.iter().position(|(pem, _)| pem.as_deref() == ca_pem);
        let entry = match index {
            Some(index) => clients.remove(index),
            None => (ca_pem.map(str::to_owned), new_client(ca_pem)?),
        };
        let client = entry.1.clone();
        if clients.len() >= CLIENTS_MAX {
            clients.remove(0);
        }
        clients.push(entry);
        Ok(client)
    }
}

fn new_client(ca_pem: Option<&str>) -> Result<Client, ProviderError> {
    let builder = Client::builder()
        .user_agent(USER_AGENT)
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT)
        // A redirect could lead to an untrusted host.
        .redirect(reqwest::redirect::Policy::none());
    let trusted = ca_pem.map(|pem| parse_certificates(pem.as_bytes())).transpose().map_err(|_| {
        ProviderError::Unavailable("the configured CA certificate is not valid PEM".to_owned())
    })?;
    let tls = client_config(trusted, None).map_err(|error| ProviderError::Unavailable(error.to_string()))?;
    builder.tls_backend_preconfigured(tls).build().map_err(|error| unavailable(&error))
}

#[async_trait]
impl IdentityProvider for HttpsIdentityProvider {
    async fn document(&self, url: &str, ca_pem: Option<&str>) -> Result<Vec<u8>, ProviderError> {
        fetch(self.client(ca_pem)?.get(url).header(ACCEPT, DOCUMENT_TYPES)).await
    }

    async fn request(&self, params: ProviderRequest<'_>) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
        let client = self.client(params.ca_pem)?;
        let request = match &params.form {
            None => client.get(params.url),
            Some(form) => client
                .post(params.url)
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(form.as_bytes().to_vec()),
        };
        let request = match &params.authorization {
            None => request,
            Some(authorization) => request.header(AUTHORIZATION, sensitive(authorization)?),
        };
        let result = request.header(ACCEPT, "application/json").send().await;
        let response = result.map_err(|error| unavailable(&error))?;
        if matches!(response.status().as_u16(), 400 | 401) {
            return Err(oauth_error(response).await.map_or(ProviderError::Refused, ProviderError::OAuth));
        }
        let response = check_status(response)?;
        // Preallocate, because reallocation would leave copies of tokens in memory.
        let mut body = Zeroizing::new(Vec::with_capacity(SECRET_RESPONSE_BYTES_MAX));
        read_body(response, &mut body, SECRET_RESPONSE_BYTES_MAX).await?;
        Ok(body)
    }

    async fn review_token(
        &self,
        api: KubernetesApi<'_>,
        review: Zeroizing<Vec<u8>>,
    ) -> Result<Vec<u8>, ProviderError> {
        let request = self.kubernetes(api, reqwest::Method::POST, REVIEWS_PATH).await?;
        fetch(request.header(CONTENT_TYPE, "application/json").body(review.to_vec())).await
    }

    async fn namespace(&self, api: KubernetesApi<'_>, name: &str) -> Result<Vec<u8>, ProviderError> {
        fetch(self.kubernetes(api, reqwest::Method::GET, &format!("/api/v1/namespaces/{name}")).await?).await
    }
}

impl HttpsIdentityProvider {
    async fn kubernetes(
        &self,
        api: KubernetesApi<'_>,
        method: reqwest::Method,
        path: &str,
    ) -> Result<RequestBuilder, ProviderError> {
        let pod_ca = match api.ca_pem {
            None if api.uses_pod => read(POD_CA).await,
            _ => None,
        };
        let pod_token = match api.reviewer {
            None if api.uses_pod => read(POD_TOKEN).await,
            _ => None,
        };
        let client = self.client(api.ca_pem.or(pod_ca.as_ref().map(|pem| pem.as_str())))?;
        let reviewer = api.reviewer.or(pod_token.as_ref().map(|token| token.trim())).unwrap_or(api.own);
        let bearer = sensitive(&Zeroizing::new(format!("Bearer {reviewer}")))?;
        Ok(client
            .request(method, format!("{}{path}", api.host))
            .header(AUTHORIZATION, bearer)
            .header(ACCEPT, "application/json"))
    }
}

/// Reads the code of an OAuth error response (RFC 6749, section 5.2).
async fn oauth_error(response: Response) -> Option<OAuthError> {
    #[derive(Deserialize)]
    struct ErrorBody<'a> {
        error: &'a str,
    }
    let mut body = Zeroizing::new(Vec::with_capacity(SECRET_RESPONSE_BYTES_MAX));
    read_body(response, &mut body, SECRET_RESPONSE_BYTES_MAX).await.ok()?;
    OAuthError::parse(serde_json::from_slice::<ErrorBody<'_>>(&body).ok()?.error)
}

/// Reads a service account file on each use, because Kubernetes rotates it. Returns `None` outside a pod.
async fn read(path: &str) -> Option<Zeroizing<String>> {
    fs::read_to_string(Path::new(path)).await.ok().map(Zeroizing::new)
}

/// Builds a header value that is redacted in debug output.
fn sensitive(text: &Zeroizing<String>) -> Result<HeaderValue, ProviderError> {
    let mut value = HeaderValue::from_str(text).map_err(|_| ProviderError::Refused)?;
    value.set_sensitive(true);
    Ok(value)
}

async fn fetch(request: RequestBuilder) -> Result<Vec<u8>, ProviderError> {
    let response = check_status(request.send().await.map_err(|error| unavailable(&error))?)?;
    let mut body = Vec::new();
    read_body(response, &mut body, RESPONSE_BYTES_MAX).await?;
    Ok(body)
}

fn check_status(response: Response) -> Result<Response, ProviderError> {
    match response.status().as_u16() {
        200..=299 => Ok(response),
        401 | 403 => Err(ProviderError::Refused),
        status => Err(ProviderError::Unavailable(format!("the server responded with status {status}"))),
    }
}

/// Appends the response body to `body`, failing if it exceeds `bytes_max`.
pub(super) async fn read_body(
    mut response: Response,
    body: &mut Vec<u8>,
    bytes_max: usize,
) -> Result<(), ProviderError> {
    while let Some(chunk) = response.chunk().await.map_err(|error| unavailable(&error))? {
        if body.len() + chunk.len() > bytes_max {
            return Err(ProviderError::Unavailable(format!("the response is larger than {bytes_max} bytes")));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(())
}

/// Reports the root cause, because the top-level `reqwest` message is generic.
pub(super) fn unavailable(error: &reqwest::Error) -> ProviderError {
    ProviderError::Unavailable(match error.is_timeout() {
        true => "the request timed out".to_owned(),
        false => root_cause(error).to_string(),
    })
}
