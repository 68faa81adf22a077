//! The request that an engine handles, and its response.

use std::net::IpAddr;

use serde::Serialize;
use zeroize::Zeroizing;

use crate::error::EngineError;
use crate::fields::Fields;
use crate::route::Route;
use crate::secret_json;

pub struct Request<'a> {
    pub route: &'static Route,
    /// The path segments that matched `{}` or `{*}`, exactly as they were authorized.
    pub parameters: &'a [&'a str],
    /// The body of a write, or the query parameters of other verbs. The host warns about fields that were not read.
    pub fields: &'a Fields<'a>,
    /// Empty unless the route takes a raw body.
    pub raw_body: &'a [u8],
    /// The display name of the caller's token. Users choose it, so it can contain any character. Empty on
    /// public routes and those with [`Effect::Compute`](crate::Effect::Compute).
    pub display_name: &'a str,
    /// The address of the client. `None` if the host asks on its own behalf.
    pub client: Option<IpAddr>,
}

impl Request<'_> {
    /// Returns the first path parameter, or an empty string if the route has none.
    #[must_use]
    pub fn name(&self) -> &str {
        self.parameters.first().copied().unwrap_or_default()
    }
}

/// The types of a response without Vault's envelope. A browser runs none of them, which matters on the web UI's origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MediaType {
    Binary,
    Certificate,
    Crl,
    Json,
    OcspResponse,
    OpenMetrics,
    Pem,
    PemChain,
    Problem,
    Text,
}

impl MediaType {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            MediaType::Binary => "application/octet-stream",
            MediaType::Json => "application/json",
            MediaType::Pem => "application/x-pem-file",
            MediaType::Problem => "application/problem+json",
            MediaType::Certificate => "application/pkix-cert",
            MediaType::Crl => "application/pkix-crl",
            MediaType::OcspResponse => "application/ocsp-response",
            MediaType::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            MediaType::PemChain => "application/pem-certificate-chain",
            MediaType::Text => "text/plain; charset=utf-8",
        }
    }
}

/// The outcome of a request in a protocol that has its own responses, such as ACME.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Ok,
    Created,
    Invalid,
    Forbidden,
    NotFound,
    Conflict,
    RateLimited,
    Unavailable,
}

/// The headers that an engine may set. None of them affects a browser's session with the web UI.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Header {
    Link,
    Location,
    ReplayNonce,
    RetryAfter,
}

impl Header {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Header::Link => "link",
            Header::Location => "location",
            Header::ReplayNonce => "replay-nonce",
            Header::RetryAfter => "retry-after",
        }
    }
}

#[derive(Default)]
pub struct Response {
    /// The JSON object for the `data` field of the response, or `None` if there is no content.
    pub data: Option<Zeroizing<Vec<u8>>>,
    /// If set, `data` is the whole body instead, which has no place for warnings or a lease.
    pub media_type: Option<MediaType>,
    /// Applies only together with `media_type`.
    pub status: Status,
    pub headers: Vec<(Header, String)>,
    pub warnings: Vec<String>,
    /// Set if items of a batch failed: the status code that Vault's API prescribes, which a client may choose.
    pub failure_code: Option<u16>,
}

impl Response {
    #[must_use]
    pub fn empty() -> Response {
        Response::default()
    }

    pub fn json<T: Serialize + ?Sized>(data: &T) -> Result<Response, EngineError> {
        Ok(Response { data: Some(secret_json::to_vec(data)?), ..Response::default() })
    }

    #[must_use]
    pub fn raw(media_type: MediaType, body: Vec<u8>) -> Response {
        Response { data: Some(Zeroizing::new(body)), media_type: Some(media_type), ..Response::default() }
    }

    /// Returns a listing. As in Vault, an empty one is [`EngineError::NotFound`].
    pub fn keys(keys: &[String]) -> Result<Response, EngineError> {
        #[derive(Serialize)]
        struct Listing<'a> {
            keys: &'a [String],
        }
        if keys.is_empty() { Err(EngineError::NotFound) } else { Response::json(&Listing { keys }) }
    }

    #[must_use]
    pub fn with_status(self, status: Status) -> Response {
        Response { status, ..self }
    }

    #[must_use]
    pub fn with_header(mut self, header: Header, value: impl Into<String>) -> Response {
        self.headers.push((header, value.into()));
        self
    }

    #[must_use]
    pub fn with_warning(mut self, warning: impl Into<String>) -> Response {
        self.warnings.push(warning.into());
        self
    }
}
