//! Sends ACME requests through the outbound client, repeats those that may succeed soon, and explains failures.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::Method;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http_body_util::{BodyExt, Full};
use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_outbound::{Client, Reply, Settings, Trusted, is_loopback};
use hyperion_vault_trust::{TrustError, parse_certificates};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{AccountKey, IssueError, is_problem, other};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A chain of this size still fits the limit for reading the certificate's file.
const RESPONSE_BYTES_MAX: usize = 32 << 10;
/// The longest `Retry-After` that an attempt waits for.
const PAUSE_MAX: Seconds = Seconds::new(60);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(8));
const RETRIES_MAX: u32 = 4;
/// A CA may reject any nonce (RFC 8555, section 6.5).
const NONCE_RETRIES_MAX: u32 = 20;

/// An ACME service.
#[derive(Clone)]
pub struct Service {
    pub(super) url: String,
    client: Client,
}

/// The requests of one attempt.
#[derive(Clone)]
pub(super) struct Session {
    pub(super) service: Service,
    started_at: Timestamp,
    started: Instant,
    /// The library's errors lack the `Retry-After` header.
    wait: Arc<OnceLock<Seconds>>,
    signer: Option<Signer>,
}

/// A CA accepts each nonce once, so a request must be signed again before it is repeated.
#[derive(Clone)]
struct Signer {
    key: AccountKey,
    nonce_url: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Directory {
    new_nonce: String,
    pub(super) new_account: String,
    pub(super) renewal_info: Option<String>,
    #[serde(default)]
    meta: Value,
}

/// Returns the normalized URL. The error does not quote it.
pub fn parse_url(text: &str) -> Result<String, &'static str> {
    let is_private = |url: &Url| url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url));
    // The library panics on a URL that `http` rejects.
    let url = Url::parse(text).ok().filter(|url| is_private(url) && text.parse::<http::Uri>().is_ok());
    let url = url.filter(|url| url.username().is_empty() && url.password().is_none());
    url.map(String::from).ok_or("must be an https:// URL without a username or password")
}

impl Service {
    /// `url` is that of the directory. The certificates in `ca_pem` replace the system's.
    pub fn new(url: String, ca_pem: Option<&[u8]>) -> Result<Service, TrustError> {
        let trusted = ca_pem.map(parse_certificates).transpose()?.map_or(Trusted::System, Trusted::Only);
        Ok(Service { url, client: Client::new(Settings { trusted, ..Settings::new(Some(REQUEST_TIMEOUT)) }) })
    }

    /// Returns the URL of the terms of service, and whether an account needs an external account binding.
    pub async fn conditions(&self) -> Result<(Option<String>, bool), IssueError> {
        let session = self.session(Timestamp::default());
        let meta = session.directory().await.map_err(|error| session.explain(error))?.meta;
        let terms = meta.get("termsOfService").and_then(|terms| Url::parse(terms.as_str()?).ok());
        Ok((terms.map(String::from), meta.get("externalAccountRequired") == Some(&Value::Bool(true))))
    }

    pub(super) fn session(&self, now: Timestamp) -> Session {
        Session {
            service: self.clone(),
            started_at: now,
            started: Instant::now(),
            wait: Arc::default(),
            signer: None,
        }
    }
}

impl Session {
    fn now(&self) -> Timestamp {
        self.started_at.plus(Seconds::new(self.started.elapsed().as_secs()))
    }

    pub(super) async fn directory(&self) -> Result<Directory, Error> {
        let reply = self.get(&self.service.url).await?;
        let directory = serde_json::from_slice::<Directory>(&reply.body).ok();
        let directory = directory.filter(|directory| parse_url(&directory.new_nonce).is_ok());
        directory
            .ok_or_else(|| other(format!("the document at {} is not an ACME directory", self.service.url)))
    }

    pub(super) async fn get(&self, url: &str) -> Result<Reply, Error> {
        successful(self.send(Method::GET, url, Bytes::new()).await?)
    }

    pub(super) fn sign_with(&mut self, key: &AccountKey, directory: &Directory) {
        self.signer = Some(Signer { key: key.clone(), nonce_url: directory.new_nonce.clone() });
    }

    fn signer(&self) -> Result<&Signer, Error> {
        self.signer.as_ref().ok_or_else(|| other("the ACME session has no account key"))
    }

    pub(super) async fn new_nonce(&self) -> Result<String, Error> {
        let reply = self.send(Method::HEAD, &self.signer()?.nonce_url, Bytes::new()).await?;
        nonce(&reply).ok_or_else(|| other("the CA sent no nonce"))
    }

    /// Returns a success, or a failure with a problem document.
    pub(super) async fn send(&self, method: Method, url: &str, body: Bytes) -> Result<Reply, Error> {
        parse_url(url).map_err(|reason| other(format!("each address of the CA {reason}")))?;
        let mut retries = 1..=RETRIES_MAX;
        let mut nonce_retries = 1..=NONCE_RETRIES_MAX;
        let mut result = self.send_once(method.clone(), url, body.clone()).await;
        loop {
            let mut next_nonce = None;
            if result.as_ref().is_ok_and(|reply| has_problem(reply, "badNonce"))
                && nonce_retries.next().is_some()
            {
                next_nonce = result.as_ref().ok().and_then(nonce);
            } else if let Some(pause) = retries.next().and_then(|retry| self.pause(&result, retry)) {
                tokio::time::sleep(pause).await;
            } else {
                return self.conclude(result?);
            }
            result = match method {
                Method::POST => self.post_again(url, &body, next_nonce).await,
                _ => self.send_once(method.clone(), url, Bytes::new()).await,
            };
        }
    }

    /// Returns how long to wait before a request is repeated, or `None` if its result is final.
    fn pause(&self, result: &Result<Reply, Error>, retry: u32) -> Option<Duration> {
        let backoff = RETRY_BACKOFF.pause(retry);
        // A CA that has not even served its directory is reported at once.
        let Ok(reply) = result else { return self.signer.is_some().then_some(backoff) };
        match (reply.status, retry_after(reply, self.now())) {
            (429 | 502..=504, Some(wait)) => (wait <= PAUSE_MAX).then(|| Duration::from_secs(wait.get())),
            (502..=504, None) => Some(backoff),
            _ => None,
        }
    }

    async fn post_again(&self, url: &str, body: &[u8], mut fresh: Option<String>) -> Result<Reply, Error> {
        let signer = self.signer()?;
        if fresh.is_none() {
            let reply = self.send_once(Method::HEAD, &signer.nonce_url, Bytes::new()).await?;
            if reply.status >= 300 {
                return Ok(reply);
            }
            fresh = nonce(&reply);
        }
        let fresh = fresh.ok_or_else(|| other("the CA sent no nonce"))?;
        self.send_once(Method::POST, url, signer.key.sign_again(body, &fresh)?).await
    }

    async fn send_once(&self, method: Method, url: &str, body: Bytes) -> Result<Reply, Error> {
        let mut request = self.service.client.request(method, url).map_err(other)?;
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, "application/jose+json").body(body);
        }
        let reply = self.service.client.fetch(request, RESPONSE_BYTES_MAX).await;
        let reply = reply.and_then(Reply::unless_gateway_page);
        reply.map_err(|error| other(format!("can't reach the CA at {}: {error}", self.service.url)))
    }

    fn conclude(&self, reply: Reply) -> Result<Reply, Error> {
        if reply.status < 300 {
            return Ok(reply);
        }
        if let Some(wait) = retry_after(&reply, self.now()) {
            self.wait.get_or_init(|| wait);
        }
        match serde_json::from_slice::<Problem>(&reply.body) {
            Ok(problem) if problem.r#type.is_some() => Ok(reply),
            _ => Err(other(format!("the CA at {} answered with status {}", self.service.url, reply.status))),
        }
    }

    pub(super) fn must_wait(&self) -> bool {
        self.wait.get().is_some()
    }

    pub(super) fn explain(&self, error: Error) -> IssueError {
        let cause = match error {
            Error::Api(problem) => {
                let details = problem.subproblems.into_iter().filter_map(|part| part.detail);
                let details: Vec<_> = problem.detail.or(problem.r#type).into_iter().chain(details).collect();
                format!("the CA reports: {}", details.join("; "))
            }
            Error::Timeout(_) => "the CA did not complete the order in time".to_owned(),
            Error::Other(cause) => cause.to_string(),
            error => format!("the CA's answer is invalid: {error}"),
        };
        IssueError { retry_after: self.wait.get().copied(), ..IssueError::new(cause) }
    }

    async fn forward(self, request: http::Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, Error> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(other)?.to_bytes();
        let mut reply = self.send(head.method, &head.uri.to_string(), body).await?;
        // The library would abandon the order, or overflow.
        if retry_after(&reply, self.now()).is_none_or(|pause| pause > PAUSE_MAX) {
            reply.headers.remove(RETRY_AFTER);
        }
        let body = Full::new(Bytes::copy_from_slice(&reply.body));
        let mut response = http::Response::builder().status(reply.status).body(body)?;
        *response.headers_mut() = reply.headers;
        Ok(response.into())
    }
}

impl HttpClient for Session {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        Box::pin(self.clone().forward(request))
    }
}

fn nonce(reply: &Reply) -> Option<String> {
    Some(reply.headers.get("replay-nonce")?.to_str().ok()?.to_owned())
}

pub(super) fn has_problem(reply: &Reply, kind: &str) -> bool {
    reply.status >= 400
        && serde_json::from_slice(&reply.body).is_ok_and(|problem| is_problem(&Error::Api(problem), kind))
}

pub(super) fn successful(reply: Reply) -> Result<Reply, Error> {
    if reply.status < 300 { Ok(reply) } else { Err(Error::Api(serde_json::from_slice(&reply.body)?)) }
}

pub(super) fn retry_after(reply: &Reply, now: Timestamp) -> Option<Seconds> {
    let text = reply.headers.get(RETRY_AFTER)?.to_str().ok()?;
    let until_date = || {
        let date = httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()?;
        Some(date.as_secs().saturating_sub(now.as_unix_ms() / 1_000))
    };
    text.parse().ok().or_else(until_date).map(Seconds::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_date_is_measured_from_the_reply() {
        let session =
            Service::new("http://127.0.0.1/unused".to_owned(), None).unwrap().session(Timestamp::EPOCH);
        let mut headers = http::HeaderMap::new();
        headers.insert(RETRY_AFTER, http::HeaderValue::from_static("Thu, 01 Jan 1970 00:01:35 GMT"));
        let result = Ok(Reply { status: 429, headers, body: zeroize::Zeroizing::new(Vec::new()) });
        assert_eq!(session.pause(&result, 1), None);
        tokio::time::advance(Duration::from_secs(90)).await;
        assert_eq!(session.pause(&result, 1), Some(Duration::from_secs(5)));
    }
}
