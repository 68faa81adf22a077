//! The HTTP client for tokens, and the quoting of a service's error text.

use std::time::Duration;

use hyperion_vault_core::urlencoded::encode;
use hyperion_vault_outbound::{self as outbound, Client, Reply, Route, Settings, is_loopback};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, RequestBuilder, Url};

use crate::CredentialError;

const REQUEST_MAX: Duration = Duration::from_secs(10);
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of error text copied from a response.
const TEXT_CHARS_MAX: usize = 400;

/// Returns a client that uses the environment's proxy only for HTTPS, and so never for a metadata service.
#[must_use]
pub(crate) fn token_client() -> Client {
    Client::new(Settings { route: Route::EnvironmentIfEncrypted, ..Settings::new(Some(REQUEST_MAX)) })
}

/// Returns the answer of `source`, whatever its status.
pub(crate) async fn ask(
    client: &Client,
    source: &str,
    request: Result<RequestBuilder, outbound::Error>,
) -> Result<Reply, CredentialError> {
    let reply = async { client.fetch(request?, RESPONSE_BYTES_MAX).await?.unless_gateway_page() };
    reply.await.map_err(|error| CredentialError::of_transport(source, &error))
}

/// Copies of the body in the HTTP and TLS stacks cannot be zeroized from here.
pub(crate) fn form_request(
    client: &Client,
    url: &str,
    fields: &[(&str, &str)],
) -> Result<RequestBuilder, outbound::Error> {
    let request = client.request(Method::POST, url)?;
    Ok(request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(encode(fields).to_string()))
}

/// Parses the URL of a server that is sent a credential, and removes a final slash. The error does not quote `text`.
pub fn parse_endpoint(text: &str) -> Result<String, &'static str> {
    let is_allowed = |url: &Url| {
        (url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url)))
            && url.username().is_empty()
            && url.password().or(url.query()).or(url.fragment()).is_none()
    };
    let url = Url::parse(text).ok().filter(is_allowed);
    url.map(|url| url.as_str().trim_end_matches('/').to_owned())
        .ok_or("must be an https:// URL without credentials or a query")
}

/// Shortens a service's error text to one line without control characters.
#[must_use]
pub fn excerpt(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ").chars().take(TEXT_CHARS_MAX).collect()
}
