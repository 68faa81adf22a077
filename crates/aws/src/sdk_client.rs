//! Sends the SDK's requests with the outbound client.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, SharedHttpClient, SharedHttpConnector, http_client_fn,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use hyperion_vault_outbound::{self as outbound, Client};
use parking_lot::Mutex;
use reqwest::Method;
use reqwest::header::CONTENT_LENGTH;

use crate::reply::credentials_failure;
use crate::{CallError, authority};

/// The largest response is a page of a key's rotations.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// Maximum length of error text copied from the SDK, in characters.
const TEXT_CHARS_MAX: usize = 400;

/// Returns an HTTP client for a client of the SDK, which must not stream bodies.
#[must_use]
pub fn sdk_client(client: Client) -> SharedHttpClient {
    with_record(client, None)
}

pub(crate) fn with_record(client: Client, record: Option<LastExchange>) -> SharedHttpClient {
    http_client_fn(move |settings, _| {
        let timeout = settings.read_timeout();
        SharedHttpConnector::new(Connector { client: client.clone(), timeout, record: record.clone() })
    })
}

/// The host that a credentials provider called last, and what the answer means if the provider then fails. The SDK's own
/// errors do not tell a refusal from an outage, and can quote a session token.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastExchange(Arc<Mutex<Option<(String, CallError)>>>);

impl LastExchange {
    pub(crate) fn take(&self) -> Option<(String, CallError)> {
        self.0.lock().take()
    }

    fn set(&self, url: &str, result: &Result<outbound::Reply, outbound::Error>) {
        let meaning = match result {
            Ok(reply) => credentials_failure(reply.status, &reply.body),
            Err(error) => CallError::Unavailable(error.to_string()),
        };
        *self.0.lock() = Some((shown_host(url).to_owned(), meaning));
    }
}

#[derive(Debug, Clone)]
struct Connector {
    client: Client,
    /// Replaces the client's timeout.
    timeout: Option<Duration>,
    record: Option<LastExchange>,
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        HttpConnectorFuture::new(self.clone().exchange(request))
    }
}

impl Connector {
    async fn exchange(self, request: HttpRequest) -> Result<HttpResponse, ConnectorError> {
        let request = request.try_into_http1x().map_err(|error| ConnectorError::user(error.into()))?;
        let (mut head, body) = request.into_parts();
        let url = head.uri.to_string();
        let body = body.bytes().unwrap_or_default().to_vec();
        if head.method != Method::GET {
            head.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        let result = async {
            let mut request = self.client.request(head.method, &url)?.headers(head.headers).body(body);
            if let Some(timeout) = self.timeout {
                request = request.timeout(timeout);
            }
            let reply = self.client.fetch(request, RESPONSE_BYTES_MAX).await?;
            // The metadata service sends its own errors as web pages.
            if head.uri.path().starts_with("/latest/") { Ok(reply) } else { reply.unless_gateway_page() }
        };
        let result = result.await;
        if let Some(record) = &self.record {
            record.set(&url, &result);
        }
        response(result.map_err(|error| connector_error(&error, &url))?)
            .map_err(|error| ConnectorError::other(error, None))
    }
}

fn response(mut reply: outbound::Reply) -> Result<HttpResponse, Box<dyn Error + Send + Sync>> {
    let body = std::mem::take(&mut *reply.body);
    let mut response = HttpResponse::new(reply.status.try_into()?, body.into());
    *response.headers_mut() = reply.headers.try_into()?;
    Ok(response)
}

/// Leaves out any username and password of a configured endpoint.
fn shown_host(url: &str) -> &str {
    authority(url).rsplit('@').next().unwrap_or_default()
}

fn connector_error(error: &outbound::Error, url: &str) -> ConnectorError {
    let cause = format!("{}: {error}", shown_host(url)).into();
    match error {
        outbound::Error::Setup(_) => ConnectorError::user(cause),
        _ if error.is_timeout() => ConnectorError::timeout(cause),
        _ => ConnectorError::io(cause),
    }
}

/// Formats an error of the SDK and its sources on a single line. Its `Debug` output may include a response body.
#[must_use]
pub fn describe(error: &(dyn Error + 'static)) -> String {
    let sources = std::iter::successors(Some(error), |&error| error.source());
    let text = Vec::from_iter(sources.map(ToString::to_string)).join(": ");
    Vec::from_iter(text.split_whitespace()).join(" ").chars().take(TEXT_CHARS_MAX).collect()
}
