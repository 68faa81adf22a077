//! Requests to AWS's query APIs, and their signatures.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningParams, SigningSettings, sign};
use aws_sigv4::sign::v4;
use aws_smithy_runtime_api::client::identity::Identity;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::urlencoded;
use zeroize::Zeroizing;

use crate::Region;

pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
pub const FORM_TYPE: &str = "application/x-www-form-urlencoded";
pub const IAM_VERSION: &str = "2010-05-08";
pub const STS_VERSION: &str = "2011-06-15";

/// A request cannot be addressed or signed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RequestError(pub(crate) String);

#[derive(Clone)]
pub struct Credentials {
    pub access_key: String,
    pub secret_key: Zeroizing<String>,
    pub session_token: Option<Zeroizing<String>>,
}

pub struct Request {
    pub method: &'static str,
    /// The query of a presigned URL is a credential.
    pub url: Zeroizing<String>,
    /// By lowercase name.
    pub headers: BTreeMap<String, Zeroizing<String>>,
    pub body: Zeroizing<String>,
}

impl Request {
    #[must_use]
    pub fn new(method: &'static str, url: String) -> Request {
        Request { method, url: url.into(), headers: BTreeMap::new(), body: Zeroizing::default() }
    }

    /// Calls an action at `endpoint`, which has no path.
    #[must_use]
    pub fn query(endpoint: &str, parameters: &[(&str, &str)]) -> Request {
        Request { body: urlencoded::encode(parameters), ..Request::new("POST", format!("{endpoint}/")) }
            .with_header("host", authority(endpoint))
            .with_header("content-type", FORM_TYPE)
    }

    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Request {
        self.headers.insert(name.to_owned(), value.trim().to_owned().into());
        self
    }

    /// Signs the body and all headers of a [`Request::query`].
    pub fn signed(
        mut self,
        credentials: &Credentials,
        (service, region): (&str, &Region),
        now: Timestamp,
    ) -> Result<Request, RequestError> {
        let identity = Identity::from(aws_credential_types::Credentials::new(
            credentials.access_key.as_str(),
            credentials.secret_key.as_str(),
            credentials.session_token.as_ref().map(|token| token.trim().to_owned()),
            None,
            "hyperion-vault",
        ));
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region(region.as_str())
            .name(service)
            .time(UNIX_EPOCH + Duration::from_millis(now.as_unix_ms()))
            .settings(SigningSettings::default());
        let params = SigningParams::from(params.build().map_err(unsigned)?);
        let headers = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let body = SignableBody::Bytes(self.body.as_bytes());
        let signable =
            SignableRequest::new(self.method, self.url.as_str(), headers, body).map_err(unsigned)?;
        let (added, _) = sign(signable, &params).map_err(unsigned)?.into_parts();
        for (name, value) in added.headers() {
            self = self.with_header(name, value);
        }
        Ok(self)
    }
}

pub(crate) fn unsigned(cause: impl Display) -> RequestError {
    RequestError(format!("cannot sign the request to AWS: {cause}"))
}

/// Returns the host and port of a URL as they were typed. A signature covers them, so `url` must not normalize them.
#[must_use]
pub fn authority(url: &str) -> &str {
    url.split_once("://").and_then(|(_, rest)| rest.split(['/', '?']).next()).unwrap_or_default()
}
