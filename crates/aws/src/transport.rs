//! Sends requests, with limits on time and size and without following redirects.

use std::error::Error;
use std::time::Duration;

use reqwest::header::HeaderValue;
use reqwest::redirect::Policy;
use reqwest::{Client, Method};
use tokio::sync::OnceCell;
use zeroize::Zeroizing;

use crate::{CallError, Reply, Request};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// The largest response describes a role with its trust policy and tags.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Reuses connections.
#[derive(Default)]
pub struct Transport {
    https: OnceCell<Client>,
    /// For loopback and metadata services, which need no CA certificates and must not be reached through a proxy.
    plain: OnceCell<Client>,
}

impl Transport {
    pub async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        let is_plain = request.url.starts_with("http://");
        let client = if is_plain { &self.plain } else { &self.https };
        let client = client.get_or_try_init(|| async { new_client(is_plain) }).await?;
        let method = Method::from_bytes(request.method.as_bytes()).map_err(root_cause)?;
        let mut builder = client.request(method, request.url.as_str());
        for (name, value) in &request.headers {
            let mut value = HeaderValue::from_str(value).map_err(root_cause)?;
            value.set_sensitive(true);
            builder = builder.header(name.as_str(), value);
        }
        if request.method != "GET" {
            builder =
                builder.header("content-length", request.body.len()).body(request.body.as_bytes().to_vec());
        }
        let mut response = builder.send().await.map_err(failure)?;
        // Reallocation would leave copies of credentials in memory.
        let mut body = Zeroizing::new(Vec::with_capacity(RESPONSE_BYTES_MAX));
        while let Some(chunk) = response.chunk().await.map_err(failure)? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(CallError::Unavailable(format!(
                    "its response exceeds {RESPONSE_BYTES_MAX} bytes"
                )));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Reply { status: response.status().as_u16(), body })
    }
}

fn new_client(is_plain: bool) -> Result<Client, CallError> {
    // Only HTTP/1 lets the signed `Host` header differ from the endpoint.
    let builder = Client::builder()
        .http1_only()
        .redirect(Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT);
    let builder = match is_plain {
        true => builder.no_proxy().tls_certs_only([]),
        false => builder
            .tls_backend_preconfigured(hyperion_vault_trust::client_config(None, None).map_err(root_cause)?),
    };
    builder.build().map_err(failure)
}

fn failure(error: reqwest::Error) -> CallError {
    match error.is_timeout() {
        true => CallError::Unavailable("the request timed out".to_owned()),
        false => root_cause(error.without_url()),
    }
}

fn root_cause(error: impl Error) -> CallError {
    let mut cause: &dyn Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    CallError::Unavailable(cause.to_string())
}
