//! The request context that is passed to handlers.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::http::header::{CONTENT_TYPE, EXPECT};
use axum::http::request::Parts;
use axum::http::uri::{Authority, PathAndQuery};
use axum::http::{Extensions, HeaderMap, Method, Version};
use hyperion_vault_api::json;
use hyperion_vault_app::access::authentication::UsedToken;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::limits::memory::RequestMemory;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::text_file;
use hyperion_vault_core::urlencoded::pairs;
use hyperion_vault_http::serve::{Peer, PeerCertificates};
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use crate::body::{BodyError, BodyLimits, REQUEST_BODY_BYTES_MAX, read_body};
use crate::caller::Guard;
use crate::error::RequestError;
use crate::freshness::Consistency;
use crate::parameters::{RequestParameters, Wrapping};
use crate::query::{decode, duplicate_parameter, parameter_name, single};
use crate::token::PresentedToken;

/// The query parameter that selects read consistency.
const CONSISTENCY: &str = "consistency";
const JSON_MEDIA_TYPE: &str = "application/json";

type BodyDecoder = fn(&Call, Zeroizing<Vec<u8>>) -> Result<Zeroizing<Vec<u8>>, RequestError>;

/// A request in progress. Its authentication methods are in `caller.rs`.
pub struct Call {
    /// The client's address, resolved through trusted proxies.
    pub client: IpAddr,
    pub audit: AuditContext,
    /// The path parameter, percent-decoded but not validated.
    pub parameter: String,
    pub headers: HeaderMap,
    /// The TLS client certificates, unless the request came through a proxy.
    pub certificates: Option<PeerCertificates>,
    /// The mount of the secrets that the request names.
    pub(crate) mount: Mount,
    /// The value of `?mount=`, once it was taken from the query.
    mount_parameter: Option<String>,
    pub method: Method,
    /// Whether the node is about to stop. It still serves requests, but must fail health checks.
    pub is_node_stopping: bool,
    pub(crate) guard: Arc<Guard>,
    pub(crate) token: Option<PresentedToken>,
    /// The token and its permissions, if this request counted against its use limit.
    pub(crate) used_token: Option<UsedToken>,
    /// Set by a frontend that can check parameter constraints.
    pub(crate) parameters: Option<RequestParameters>,
    /// Set by a frontend that wraps the response.
    pub(crate) wrapping: Option<Wrapping>,
    /// The authority of the request target, which replaces `Host` in HTTP/2.
    pub(crate) authority: Option<Authority>,
    /// Whether the route accepts `?consistency=`.
    pub(crate) takes_consistency: bool,
    /// Whether the node tried to confirm its state with a leader, and answers without that.
    pub(crate) is_unconfirmed: bool,
    /// The raw path and query.
    target: Option<PathAndQuery>,
    query: Option<String>,
    pub(crate) is_http1: bool,
    pub(crate) memory: Arc<RequestMemory>,
    pub(crate) body: Option<Body>,
    /// The limit of [`Call::bytes`].
    pub body_bytes_max: usize,
    /// Converts what [`Call::bytes`] returns, for a frontend that accepts several encodings.
    pub body_decoder: Option<BodyDecoder>,
    /// Whether the body may be read again, by a restarted handler or after it was hashed.
    pub(crate) buffers_body: bool,
    buffered_body: Option<Result<Zeroizing<Vec<u8>>, BodyError>>,
}

/// Request extension that sets [`Call::is_node_stopping`].
#[derive(Debug, Clone, Copy)]
pub struct Stopping;

impl Call {
    pub(crate) fn new(
        guard: Arc<Guard>,
        client: IpAddr,
        audit: AuditContext,
        token: Option<PresentedToken>,
        memory: Arc<RequestMemory>,
        (head, body): (Parts, Body),
    ) -> Call {
        Call {
            client,
            audit,
            parameter: String::new(),
            certificates: client_certificates(&head.extensions, client),
            is_node_stopping: head.extensions.get::<Stopping>().is_some(),
            headers: head.headers,
            mount: Mount::default(),
            mount_parameter: None,
            method: head.method,
            guard,
            token,
            used_token: None,
            parameters: None,
            wrapping: None,
            authority: head.uri.authority().cloned(),
            takes_consistency: false,
            is_unconfirmed: false,
            target: head.uri.path_and_query().cloned(),
            query: head.uri.query().map(str::to_owned),
            is_http1: head.version < Version::HTTP_2,
            memory,
            body: Some(body),
            body_bytes_max: REQUEST_BODY_BYTES_MAX,
            body_decoder: None,
            buffers_body: false,
            buffered_body: None,
        }
    }

    /// Consumes the body and parses it as strict JSON.
    ///
    /// # Errors
    /// [`RequestError`], which never quotes the body.
    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T, RequestError> {
        self.check_media_type(JSON_MEDIA_TYPE)?;
        Ok(json::parse(&self.bytes().await?)?)
    }

    /// Consumes and parses a JSON body that may exceed the usual limit. The handler can't be restarted afterwards.
    ///
    /// # Errors
    /// [`RequestError`], which never quotes the body.
    pub async fn large_json<T: DeserializeOwned>(&mut self, bytes_max: usize) -> Result<T, RequestError> {
        self.check_media_type(JSON_MEDIA_TYPE)?;
        Ok(json::parse(&self.read_reserved(bytes_max).await??)?)
    }

    /// Checks the media type, then consumes the body and decodes it as text.
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn text(&mut self, media_type: &'static str) -> Result<Zeroizing<String>, RequestError> {
        self.check_media_type(media_type)?;
        let body = self.bytes().await?;
        Ok(decode_text(&body)?)
    }

    /// Checks the media type and takes the body as a stream, which is not charged to the memory budget.
    ///
    /// # Errors
    /// [`RequestError::MediaType`].
    pub fn take_body(&mut self, media_type: &'static str) -> Result<Body, RequestError> {
        self.check_media_type(media_type)?;
        Ok(self.take_any_body())
    }

    /// Like [`Call::take_body`], for any media type.
    pub fn take_any_body(&mut self) -> Body {
        self.body.take().unwrap_or_default()
    }

    /// # Errors
    /// [`RequestError::MediaType`] if the body has another media type.
    pub fn check_media_type(&self, media_type: &'static str) -> Result<(), RequestError> {
        if !single(&self.headers, &CONTENT_TYPE).is_some_and(|actual| matches_media_type(actual, media_type))
        {
            return Err(RequestError::MediaType { expected: media_type });
        }
        Ok(())
    }

    /// Consumes the body without checking its media type.
    ///
    /// # Errors
    /// [`RequestError::Body`].
    pub async fn bytes(&mut self) -> Result<Zeroizing<Vec<u8>>, RequestError> {
        let mut body = self.raw_bytes().await?;
        // `curl --data-binary @FILE` sends a file as its editor saved it.
        if text_file::is_marked(&body) {
            body = Zeroizing::new(decode_text(&body)?.as_bytes().to_vec());
        }
        match self.body_decoder {
            Some(decoder) => decoder(self, body),
            None => Ok(body),
        }
    }

    async fn raw_bytes(&mut self) -> Result<Zeroizing<Vec<u8>>, RequestError> {
        if let Some(buffered) = &self.buffered_body {
            return Ok(buffered.clone()?);
        }
        let body = self.read_reserved(self.body_bytes_max).await?;
        self.buffered_body = self.buffers_body.then(|| body.clone());
        Ok(body?)
    }

    /// Like [`Call::bytes`], but leaves the body for the handler to read again.
    ///
    /// # Errors
    /// [`RequestError::Body`].
    pub async fn peek_bytes(&mut self) -> Result<Zeroizing<Vec<u8>>, RequestError> {
        self.buffers_body = true;
        self.bytes().await
    }

    /// Discards a small body that the handler did not read. Returns `false` if unread bytes remain.
    pub(crate) async fn drain_body(&mut self) -> bool {
        let Some(body) = self.body.take().filter(|body| !body.is_end_stream()) else { return true };
        // Reading would send `100 Continue`.
        !self.headers.contains_key(EXPECT) && read_body(body, BodyLimits::DRAIN).await.is_ok()
    }

    /// Returns the raw path and query, suitable for redirecting back to this request.
    #[must_use]
    pub fn target(&self) -> &str {
        self.target.as_ref().map_or("/", PathAndQuery::as_str)
    }

    #[must_use]
    pub fn token(&self) -> Option<&[u8]> {
        self.token.as_deref()
    }

    /// Returns the token if this request counted against its use limit. That may have been its last use.
    #[must_use]
    pub fn used_token(&self) -> Option<&ServiceToken> {
        self.used_token.as_ref().map(|used| &used.row)
    }

    #[must_use]
    pub fn raw_query(&self) -> &str {
        self.query.as_deref().unwrap_or_default()
    }

    /// Returns the values of the `known` query parameters. Rejects unknown and duplicate parameters.
    ///
    /// # Errors
    /// [`AppError::Invalid`].
    pub fn query<const N: usize>(&self, known: [&str; N]) -> Result<[Option<String>; N], AppError> {
        Ok(self.parse_query(None, known)?.1)
    }

    /// Like [`Call::query`], and also returns all values of the parameter `repeated`.
    ///
    /// # Errors
    /// [`AppError::Invalid`].
    pub fn query_with_repeated<const N: usize>(
        &self,
        repeated: &str,
        known: [&str; N],
    ) -> Result<(Vec<String>, [Option<String>; N]), AppError> {
        self.parse_query(Some(repeated), known)
    }

    fn parse_query<const N: usize>(
        &self,
        repeated: Option<&str>,
        known: [&str; N],
    ) -> Result<(Vec<String>, [Option<String>; N]), AppError> {
        let mut list = Vec::new();
        let mut values = [const { None }; N];
        let query = self.query.as_deref().unwrap_or_default();
        for (name, value) in pairs(query) {
            let slot = known.iter().position(|known| *known == name).and_then(|index| values.get_mut(index));
            match slot {
                Some(slot @ None) => *slot = Some(decode(value)?),
                Some(_) => return Err(duplicate_parameter()),
                None if repeated == Some(name) => list.push(decode(value)?),
                None => return Err(self.unknown_parameter(&[repeated.as_slice(), &known].concat())),
            }
        }
        Ok((list, values))
    }

    /// Refuses any query parameter.
    ///
    /// # Errors
    /// [`AppError::Invalid`].
    pub fn no_query(&self) -> Result<(), AppError> {
        self.query([]).map(|_: [Option<String>; 0]| ())
    }

    /// Refuses a change that has Vault's parameter `help`, for frontends that have no help. Some of their routes ignore
    /// unknown parameters, and would make the change.
    ///
    /// # Errors
    /// [`AppError::Rejected`].
    pub fn refuse_help_on_changes(&self) -> Result<(), AppError> {
        if self.method.is_safe() || !pairs(self.raw_query()).any(|(name, _)| name == "help") {
            return Ok(());
        }
        let message = "unknown query parameter: only paths of the Vault API have help".to_owned();
        Err(AppError::Rejected(ErrorCode::UnknownParameter, message))
    }

    /// Parses and removes `?consistency=`, if the route accepts it.
    pub(crate) fn take_consistency(&mut self) -> Result<Option<Consistency>, AppError> {
        let level = if self.takes_consistency { self.take_parameter(CONSISTENCY)? } else { None };
        let unknown = || AppError::Invalid("consistency must be local or linearizable".to_owned());
        level.map(|level| Consistency::parse(&level).ok_or_else(unknown)).transpose()
    }

    /// Removes `?mount=` from the query and returns its value, also to a restarted handler.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if it is repeated or malformed.
    pub fn take_mount_parameter(&mut self) -> Result<Option<String>, AppError> {
        if self.mount_parameter.is_none() {
            self.mount_parameter = self.take_parameter("mount")?;
        }
        Ok(self.mount_parameter.clone())
    }

    fn take_parameter(&mut self, name: &str) -> Result<Option<String>, AppError> {
        let Some(query) = &self.query else { return Ok(None) };
        let mut matching = pairs(query).filter(|(found, _)| *found == name);
        let Some((_, value)) = matching.next() else { return Ok(None) };
        if matching.count() > 0 {
            return Err(duplicate_parameter());
        }
        let value = decode(value)?;
        // The other parameters stay as they were sent.
        self.query =
            Some(Vec::from_iter(query.split('&').filter(|pair| parameter_name(pair) != name)).join("&"));
        Ok(Some(value))
    }

    fn unknown_parameter(&self, known: &[&str]) -> AppError {
        let consistency = self.takes_consistency.then_some(CONSISTENCY);
        let known: Vec<_> = known.iter().copied().chain(consistency).collect();
        let message = match known.as_slice() {
            [] => "this path takes no query parameters".to_owned(),
            known => format!("unknown query parameter; expected one of: {}", known.join(", ")),
        };
        AppError::Rejected(ErrorCode::UnknownParameter, message)
    }
}

/// Returns the peer's certificates only for direct connections: a proxy's certificate does not identify the client.
fn client_certificates(connection: &Extensions, client: IpAddr) -> Option<PeerCertificates> {
    let is_direct = connection.get().is_some_and(|Peer(peer)| peer.ip() == client);
    connection.get().filter(|_| is_direct).cloned()
}

fn decode_text(body: &[u8]) -> Result<Zeroizing<String>, AppError> {
    text_file::decode(body).map_err(|error| AppError::Invalid(format!("invalid request body: it {error}")))
}

fn matches_media_type(content_type: &[u8], media_type: &str) -> bool {
    let end = content_type.iter().position(|byte| *byte == b';').unwrap_or(content_type.len());
    content_type.get(..end).is_some_and(|kind| kind.trim_ascii().eq_ignore_ascii_case(media_type.as_bytes()))
}
