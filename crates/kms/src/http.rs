//! What the providers that speak HTTP share: their client, and the meaning of failures that are not specific to a service.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_cloud::{AccessToken, CredentialError, FETCH_MAX, TokenCache};
use hyperion_vault_outbound::{self as outbound, Reply, Route, Settings};
use reqwest::RequestBuilder;

use crate::provider::{KmsError, Outage};
use crate::resilient::ATTEMPT_MAX;

const RESPONSE_BYTES_MAX: usize = 64 * 1024;
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// Leaves part of an attempt for the call itself.
const TOKEN_WAIT_MAX: Duration = Duration::from_millis(1_500);

pub(crate) fn settings() -> Settings {
    Settings { connect_timeout: CONNECT_MAX, offers_http2: true, ..Settings::new(Some(ATTEMPT_MAX)) }
}

/// Returns a client that never lets a proxy read a bearer token.
pub(crate) fn cloud_client() -> outbound::Client {
    outbound::Client::new(Settings { route: Route::EnvironmentIfEncrypted, ..settings() })
}

/// Waits for a token, and returns its identity.
pub(crate) async fn identity_of(tokens: &TokenCache) -> Option<String> {
    Some(tokens.get(FETCH_MAX).await.ok()?.identity().to_owned())
}

/// Sends a request to `url` with an access token, and once more with a new token if that one is rejected. Returns the last
/// answer and its token.
pub(crate) async fn send_with_token(
    client: &outbound::Client,
    tokens: &TokenCache,
    url: &str,
    request: impl Fn() -> Result<RequestBuilder, outbound::Error>,
) -> Result<(Reply, Arc<AccessToken>), KmsError> {
    let failed = |error| transport_failure(&error, url);
    let mut may_repeat = true;
    loop {
        let token = tokens.get(TOKEN_WAIT_MAX).await?;
        let request = request().map_err(failed)?.bearer_auth(token.expose());
        let reply = client.fetch(request, RESPONSE_BYTES_MAX).await;
        let reply = reply.and_then(Reply::unless_gateway_page).map_err(failed)?;
        if !(may_repeat && reply.status == 401 && tokens.discard(&token)) {
            return Ok((reply, token));
        }
        may_repeat = false;
    }
}

/// Classifies a request to `url` that got no usable answer.
pub(crate) fn transport_failure(error: &outbound::Error, url: &str) -> KmsError {
    let detail = format!("{url}: {error}");
    let outage = match error {
        outbound::Error::Setup(_) => return KmsError::Misconfigured { detail },
        outbound::Error::TooLarge(_) | outbound::Error::GatewayPage(_) => Outage::Faulty,
        outbound::Error::Request(_) if error.is_timeout() => Outage::TimedOut,
        outbound::Error::Request(_) => Outage::Unreachable,
    };
    KmsError::Unavailable { outage, detail }
}

/// Returns the outage that an unsuccessful status stands for, or `None` if it is the service's decision.
pub(crate) fn outage_of(status: u16) -> Option<Outage> {
    match status {
        429 => Some(Outage::Throttled),
        408 | 504 => Some(Outage::TimedOut),
        _ if outbound::is_refusal(status) => None,
        _ => Some(Outage::Faulty),
    }
}

impl From<CredentialError> for KmsError {
    fn from(error: CredentialError) -> KmsError {
        match error {
            CredentialError::Refused(detail) => KmsError::Misconfigured { detail },
            CredentialError::Unavailable(detail) => {
                KmsError::Unavailable { outage: Outage::Unreachable, detail }
            }
        }
    }
}
