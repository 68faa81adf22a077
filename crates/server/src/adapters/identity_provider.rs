//! HTTPS client for token issuers and the Kubernetes API.

use std::path::Path;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_auth::OAuthError;
use hyperion_vault_auth_methods::{IdentityProvider, KubernetesApi, ProviderError, ProviderRequest};
use hyperion_vault_outbound::{Client, Reply, Settings, Trusted};
use hyperion_vault_trust::parse_certificates;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use reqwest::Method;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use serde::Deserialize;
use tokio::fs;
use zeroize::Zeroizing;

/// Kubernetes serves its key set only as the second type.
const DOCUMENT_TYPES: &str = "application/json, application/jwk-set+json";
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
pub struct HttpsIdentityProvider {
    /// Keyed by CA bundle, most recently used last.
    clients: Mutex<Vec<(Option<String>, Client)>>,
    refusals: Counter,
}

impl HttpsIdentityProvider {
    /// `refusals` counts those of the vault's own credential.
    #[must_use]
    pub fn new(refusals: Counter) -> HttpsIdentityProvider {
        HttpsIdentityProvider { clients: Mutex::default(), refusals }
    }

    fn client(&self, ca_pem: Option<&str>) -> Result<Client, ProviderError> {
        let mut clients = self.clients.lock();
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
    let trusted = ca_pem.map(|pem| parse_certificates(pem.as_bytes())).transpose().map_err(|_| {
        ProviderError::Unavailable("the configured CA certificate is not valid PEM".to_owned())
    })?;
    let trusted = trusted.map_or(Trusted::System, Trusted::Only);
    Ok(Client::new(Settings { trusted, ..Settings::new(Some(REQUEST_TIMEOUT)) }))
}

impl IdentityProvider for HttpsIdentityProvider {
    fn document<'a>(
        &'a self,
        url: &'a str,
        ca_pem: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>> {
        Box::pin(async move {
            let client = self.client(ca_pem)?;
            let request =
                client.request(Method::GET, url).map_err(unavailable)?.header(ACCEPT, DOCUMENT_TYPES);
            Ok(body(client.fetch(request, RESPONSE_BYTES_MAX).await.map_err(unavailable)?)?.to_vec())
        })
    }

    fn request<'a>(
        &'a self,
        params: ProviderRequest<'a>,
    ) -> BoxFuture<'a, Result<Zeroizing<Vec<u8>>, ProviderError>> {
        Box::pin(async move {
            let client = self.client(params.ca_pem)?;
            let method = if params.form.is_some() { Method::POST } else { Method::GET };
            let mut request =
                client.request(method, params.url).map_err(unavailable)?.header(ACCEPT, "application/json");
            if let Some(form) = &params.form {
                request = request
                    .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                    .body(form.as_bytes().to_vec());
            }
            if let Some(authorization) = &params.authorization {
                request =
                    request.header(AUTHORIZATION, sensitive(authorization).ok_or(ProviderError::Refused)?);
            }
            let reply = client
                .fetch(request, SECRET_RESPONSE_BYTES_MAX)
                .await
                .and_then(Reply::unless_gateway_page)
                .map_err(unavailable)?;
            if matches!(reply.status, 400 | 401 | 403) {
                return Err(oauth_failure(reply.status, &reply.body));
            }
            body(reply)
        })
    }

    fn review_token<'a>(
        &'a self,
        api: KubernetesApi<'a>,
        review: Zeroizing<Vec<u8>>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>> {
        Box::pin(async move { self.kubernetes(api, REVIEWS_PATH, Some(review.as_slice())).await })
    }

    fn namespace<'a>(
        &'a self,
        api: KubernetesApi<'a>,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>> {
        Box::pin(async move { self.kubernetes(api, &format!("/api/v1/namespaces/{name}"), None).await })
    }

    fn count_refusal(&self) {
        self.refusals.inc();
    }
}

impl HttpsIdentityProvider {
    /// Sends a `POST` if there is `json`, or else a `GET`.
    async fn kubernetes(
        &self,
        api: KubernetesApi<'_>,
        path: &str,
        json: Option<&[u8]>,
    ) -> Result<Vec<u8>, ProviderError> {
        let pod_ca = match api.ca_pem {
            None if api.uses_pod => read(POD_CA).await,
            _ => None,
        };
        let pod_token = match api.reviewer {
            None if api.uses_pod => read(POD_TOKEN).await,
            _ => None,
        };
        let client = self.client(api.ca_pem.or(pod_ca.as_ref().map(|pem| pem.as_str())))?;
        let reviewer = api.reviewer.or(pod_token.as_ref().map(|token| token.as_str()));
        // The status is about the token in the header. The verdict on a reviewed token comes with status 201.
        let refusal = |cause: &str| match reviewer {
            Some(_) => ProviderError::VaultRefused(cause.to_owned()),
            None => ProviderError::Refused,
        };
        let bearer = Zeroizing::new(format!("Bearer {}", reviewer.unwrap_or(api.own).trim()));
        let bearer = sensitive(&bearer).ok_or_else(|| refusal("it has invalid characters"))?;
        let method = if json.is_some() { Method::POST } else { Method::GET };
        let request = client.request(method, &format!("{}{path}", api.host)).map_err(unavailable)?;
        let mut request = request.header(AUTHORIZATION, bearer).header(ACCEPT, "application/json");
        if let Some(json) = json {
            request = request.header(CONTENT_TYPE, "application/json").body(json.to_vec());
        }
        let reply = client
            .fetch(request, RESPONSE_BYTES_MAX)
            .await
            .and_then(Reply::unless_gateway_page)
            .map_err(unavailable)?;
        match reply.status {
            401 => Err(refusal("it is expired or invalid (status 401)")),
            403 => Err(refusal("it lacks permission (status 403)")),
            _ => Ok(body(reply)?.to_vec()),
        }
    }
}

/// Classifies an OAuth error response (RFC 6749, section 5.2), in which status 401 is about the client.
fn oauth_failure(status: u16, body: &[u8]) -> ProviderError {
    #[derive(Deserialize)]
    struct ErrorBody<'a> {
        error: &'a str,
    }
    let error =
        serde_json::from_slice::<ErrorBody<'_>>(body).ok().and_then(|body| OAuthError::parse(body.error));
    match error.map(|error| (error.code, error)) {
        Some(("invalid_client" | "unauthorized_client", error)) => {
            ProviderError::VaultRefused(error.to_string())
        }
        Some(("server_error" | "temporarily_unavailable", error)) => unavailable(error),
        Some(("invalid_grant", error)) => ProviderError::OAuth(error),
        _ if status == 401 => {
            ProviderError::VaultRefused("the identity provider responded with status 401".to_owned())
        }
        Some((_, error)) => ProviderError::OAuth(error),
        None => ProviderError::Refused,
    }
}

/// Reads a service account file on each use, because Kubernetes rotates it. Returns `None` outside a pod.
async fn read(path: &str) -> Option<Zeroizing<String>> {
    fs::read_to_string(Path::new(path)).await.ok().map(Zeroizing::new)
}

/// Builds a header value that is redacted in debug output.
fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn body(reply: Reply) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
    match reply.status {
        200..=299 => Ok(reply.body),
        status => Err(unavailable(format!("the server responded with status {status}"))),
    }
}

fn unavailable(cause: impl ToString) -> ProviderError {
    ProviderError::Unavailable(cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_a_refused_client_from_a_refused_code() {
        let failure =
            |status, code: &str| oauth_failure(status, format!(r#"{{"error": "{code}"}}"#).as_bytes());
        for (status, code) in [(400, "invalid_client"), (400, "unauthorized_client"), (401, "access_denied")]
        {
            assert!(matches!(failure(status, code), ProviderError::VaultRefused(_)), "{code}");
        }
        for status in [400, 401, 403] {
            assert!(matches!(failure(status, "invalid_grant"), ProviderError::OAuth(_)), "{status}");
        }
        assert!(matches!(failure(400, "temporarily_unavailable"), ProviderError::Unavailable(_)));
    }
}
