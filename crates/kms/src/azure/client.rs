//! The calls that the provider makes to Key Vault or Managed HSM.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_cloud::azure::{Credentials, Identity};
use hyperion_vault_cloud::{AccessToken, TokenCache};
use hyperion_vault_outbound::{self as outbound, Reply};
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, RETRY_AFTER};
use reqwest::{Method, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::key::AzureKey;
use super::refusal;
use super::versions::Attributes;
use crate::http::{cloud_client, outage_of, send_with_token};
use crate::provider::{KmsError, Outage};

const API_VERSION: &str = "7.4";
/// Azure counts calls over 10 s. A longer `Retry-After` must not stop the vault for good.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A page has up to 25 versions, and Azure advises against more than 500.
const PAGES_MAX: usize = 40;

#[derive(Clone, Copy)]
pub(super) enum Call {
    GetNewest,
    Get,
    List,
    Sign,
    Unwrap,
}

impl Call {
    /// As an access policy names it.
    pub(super) fn permission(self) -> &'static str {
        match self {
            Call::GetNewest | Call::Get => "get",
            Call::List => "list",
            Call::Sign => "sign",
            Call::Unwrap => "unwrapKey",
        }
    }
}

#[derive(Deserialize)]
pub(super) struct KeyBundle {
    pub(super) key: JsonWebKey,
    #[serde(default)]
    pub(super) attributes: Attributes,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct KeyListResult {
    value: Vec<KeyItem>,
    next_link: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct KeyItem {
    pub(super) kid: String,
    #[serde(default)]
    pub(super) attributes: Attributes,
}

#[derive(Deserialize)]
pub(super) struct JsonWebKey {
    pub(super) kid: String,
    pub(super) kty: String,
    #[serde(default)]
    pub(super) key_ops: Vec<String>,
    pub(super) n: Option<String>,
    pub(super) e: Option<String>,
}

#[derive(Deserialize)]
struct KeyOperationResult {
    value: String,
}

/// What a call sends besides its path.
#[derive(Clone, Copy)]
enum Input<'a> {
    None,
    Query(&'a str),
    Body(&'a Value),
}

pub(super) struct Client {
    http: outbound::Client,
    credentials: Credentials,
    key_url: String,
    /// The end of the latest `Retry-After`.
    paused_until: Mutex<Option<Instant>>,
}

impl Client {
    pub(super) fn new(key: &AzureKey, identity: Identity) -> Client {
        Client {
            http: cloud_client(),
            credentials: Credentials::new(identity, key.audience()),
            key_url: key.url().to_owned(),
            paused_until: Mutex::default(),
        }
    }

    pub(super) fn tokens(&self) -> &TokenCache {
        self.credentials.tokens()
    }

    /// Returns the public part of a version, or of the newest one.
    pub(super) async fn get(&self, version: Option<&str>) -> Result<KeyBundle, KmsError> {
        match version {
            Some(version) => self.call(Call::Get, &format!("{}/{version}", self.key_url), Input::None).await,
            None => self.call(Call::GetNewest, &self.key_url, Input::None).await,
        }
    }

    /// Returns all versions, in no order.
    pub(super) async fn list(&self) -> Result<Vec<KeyItem>, KmsError> {
        let mut versions = Vec::new();
        let mut link: Option<Url> = None;
        for _ in 0..PAGES_MAX {
            // The host and path of a link are ignored, so that the token goes nowhere else.
            let input = link.as_ref().and_then(Url::query).map_or(Input::None, Input::Query);
            let page: KeyListResult = self.call(Call::List, &self.key_url, input).await?;
            versions.extend(page.value);
            link = page.next_link.and_then(|link| Url::parse(&link).ok());
            if link.is_none() {
                break;
            }
        }
        Ok(versions)
    }

    pub(super) async fn sign(&self, version: &str, digest: &[u8]) -> Result<Zeroizing<Vec<u8>>, KmsError> {
        self.operate(Call::Sign, version, "PS256", digest).await
    }

    pub(super) async fn unwrap_key(
        &self,
        version: &str,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KmsError> {
        self.operate(Call::Unwrap, version, "RSA-OAEP-256", ciphertext).await
    }

    async fn operate(
        &self,
        call: Call,
        version: &str,
        algorithm: &str,
        value: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KmsError> {
        let url = format!("{}/{version}", self.key_url);
        let body = json!({"alg": algorithm, "value": URL_SAFE_NO_PAD.encode(value)});
        let result: KeyOperationResult = self.call(call, &url, Input::Body(&body)).await?;
        decode(&Zeroizing::new(result.value)).ok_or_else(|| faulty(&url, "the result is not base64url"))
    }

    async fn call<T: DeserializeOwned>(
        &self,
        call: Call,
        url: &str,
        input: Input<'_>,
    ) -> Result<T, KmsError> {
        if self.paused_until.lock().is_some_and(|until| Instant::now() < until) {
            return Err(throttled(url));
        }
        let (reply, token) = self.send(call, url, input).await?;
        if reply.status == 200 {
            return serde_json::from_slice(&reply.body).map_err(|_| faulty(url, "the response is invalid"));
        }
        match outage_of(reply.status) {
            Some(Outage::Throttled) => {
                self.pause_as_asked(&reply);
                Err(throttled(url))
            }
            Some(outage) => {
                Err(KmsError::Unavailable { outage, detail: format!("{url}: status {}", reply.status) })
            }
            None => {
                Err(KmsError::Misconfigured { detail: refusal::explain(&reply, call, url, token.identity()) })
            }
        }
    }

    async fn send(
        &self,
        call: Call,
        url: &str,
        input: Input<'_>,
    ) -> Result<(Reply, Arc<AccessToken>), KmsError> {
        let (method, action) = match call {
            Call::GetNewest | Call::Get => (Method::GET, ""),
            Call::List => (Method::GET, "/versions"),
            Call::Sign => (Method::POST, "/sign"),
            Call::Unwrap => (Method::POST, "/unwrapkey"),
        };
        let request = || {
            let url = match input {
                Input::Query(query) => format!("{url}{action}?{query}"),
                Input::None | Input::Body(_) => format!("{url}{action}?api-version={API_VERSION}"),
            };
            let request = self.http.request(method.clone(), &url)?.header(ACCEPT, "application/json");
            Ok(match input {
                Input::Body(body) => request.json(body),
                Input::None | Input::Query(_) => request,
            })
        };
        send_with_token(&self.http, self.tokens(), url, request).await
    }

    fn pause_as_asked(&self, reply: &Reply) {
        let secs = reply.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let until = secs.map(|secs| Instant::now() + Duration::from_secs(secs).min(PAUSE_MAX));
        let mut paused_until = self.paused_until.lock();
        *paused_until = until.max(*paused_until);
    }
}

pub(super) fn decode(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(text.len() + 2));
    URL_SAFE_NO_PAD.decode_vec(text.trim_end_matches('='), &mut bytes).ok().map(|()| bytes)
}

pub(super) fn faulty(url: &str, reason: &str) -> KmsError {
    KmsError::Unavailable { outage: Outage::Faulty, detail: format!("{url}: {reason}") }
}

fn throttled(url: &str) -> KmsError {
    let detail =
        format!("{url}: the vault's limit of calls is reached; VAULT_KMS_BRANCH_KEYS=true needs far fewer");
    KmsError::Unavailable { outage: Outage::Throttled, detail }
}
