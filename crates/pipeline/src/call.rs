//! One request on its way through: what handlers take their arguments from.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::http::header::{CONTENT_TYPE, EXPECT};
use axum::http::request::Parts;
use axum::http::uri::{Authority, PathAndQuery};
use axum::http::{Extensions, HeaderMap, Method};
use hyperion_vault_api::json;
use hyperion_vault_app::authentication::UsedToken;
use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::text_file;
use hyperion_vault_http::serve::{Peer, PeerCertificates};
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use crate::body::{BodyError, BodyLimits, read_body};
use crate::caller::Guard;
use crate::error::RequestError;
use crate::freshness::Consistency;
use crate::query::{decode, name_of, single, stands_twice};
use crate::token::ShownToken;

/// The parameter of every read of the state.
const CONSISTENCY: &str = "consistency";
const JSON_MEDIA_TYPE: &str = "application/json";

/// One request. `caller.rs` has the functions that make out its caller.
pub struct Call {
    /// The client's address, as far as proxies are believed.
    pub client: IpAddr,
    /// What the audit log will say of it.
    pub audit: AuditContext,
    /// The path's parameter, decoded and not checked.
    pub parameter: String,
    pub headers: HeaderMap,
    /// The certificates that the client showed, if it is connected itself.
    pub certificates: Option<PeerCertificates>,
    pub(crate) method: Method,
    pub(crate) guard: Arc<Guard>,
    pub(crate) token: Option<ShownToken>,
    /// Its token and what that may do, where the request was counted as a use of it.
    pub(crate) used_token: Option<UsedToken>,
    /// The host in the request's target, as HTTP/2 has it.
    pub(crate) authority: Option<Authority>,
    /// Whether `?consistency=` is one of its parameters.
    pub(crate) takes_consistency: bool,
    /// Path and query, as they stand on the request line.
    target: Option<PathAndQuery>,
    query: Option<String>,
    body: Option<Body>,
    /// Whether the body may be read again, by a restarted handler or after it was hashed.
    pub(crate) keeps_body: bool,
    kept_body: Option<Result<Zeroizing<Vec<u8>>, BodyError>>,
}

impl Call {
    pub(crate) fn new(
        guard: Arc<Guard>,
        client: IpAddr,
        audit: AuditContext,
        token: Option<ShownToken>,
        (head, body): (Parts, Body),
    ) -> Call {
        Call {
            client,
            audit,
            parameter: String::new(),
            certificates: own_certificates(&head.extensions, client),
            headers: head.headers,
            method: head.method,
            guard,
            token,
            used_token: None,
            authority: head.uri.authority().cloned(),
            takes_consistency: false,
            target: head.uri.path_and_query().cloned(),
            query: head.uri.query().map(str::to_owned),
            body: Some(body),
            keeps_body: false,
            kept_body: None,
        }
    }

    /// The body as JSON, read strictly. Can be read once.
    ///
    /// # Errors
    /// [`RequestError`] says what is wrong with it, and never what was in it.
    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T, RequestError> {
        self.check_media_type(JSON_MEDIA_TYPE)?;
        let body = self.bytes().await?;
        if is_plain(&body) {
            return Ok(json::parse(&body)?);
        }
        Ok(json::parse(decode_text(&body)?.as_bytes())?)
    }

    /// The body as the text that was sent, of this media type. Can be read once.
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn text(&mut self, media_type: &'static str) -> Result<Zeroizing<String>, RequestError> {
        self.check_media_type(media_type)?;
        let body = self.bytes().await?;
        Ok(decode_text(&body)?)
    }

    /// The body, which must be of this media type. Can be taken once.
    ///
    /// # Errors
    /// [`RequestError::MediaType`].
    pub fn body_of(&mut self, media_type: &'static str) -> Result<Body, RequestError> {
        self.check_media_type(media_type)?;
        Ok(self.body.take().unwrap_or_default())
    }

    fn check_media_type(&self, media_type: &'static str) -> Result<(), RequestError> {
        if !single(&self.headers, &CONTENT_TYPE).is_some_and(|given| is_of_type(given, media_type)) {
            return Err(RequestError::MediaType { expected: media_type });
        }
        Ok(())
    }

    /// The body, whatever media type it says it is of. Can be read once.
    ///
    /// # Errors
    /// [`RequestError::Body`].
    pub async fn bytes(&mut self) -> Result<Zeroizing<Vec<u8>>, RequestError> {
        if let Some(kept) = &self.kept_body {
            return Ok(kept.clone()?);
        }
        let body = read_body(self.body.take().unwrap_or_default(), BodyLimits::default()).await;
        self.kept_body = self.keeps_body.then(|| body.clone());
        Ok(body?)
    }

    /// Discards a small body that the handler did not read. Returns `false` if unread bytes remain.
    pub(crate) async fn drain_body(&mut self) -> bool {
        let Some(body) = self.body.take().filter(|body| !body.is_end_stream()) else { return true };
        // Reading would send `100 Continue`.
        !self.headers.contains_key(EXPECT) && read_body(body, BodyLimits::DRAIN).await.is_ok()
    }

    /// Path and query as they were sent: what leads a browser here again.
    #[must_use]
    pub fn target(&self) -> &str {
        self.target.as_ref().map_or("/", PathAndQuery::as_str)
    }

    /// The token that the request shows.
    #[must_use]
    pub fn token(&self) -> Option<&[u8]> {
        self.token.as_deref()
    }

    /// Its token, where this request was counted as a use of it: by now it may have ended.
    #[must_use]
    pub fn used_token(&self) -> Option<&ServiceToken> {
        self.used_token.as_ref().map(|used| &used.row)
    }

    /// The query string as it was sent.
    #[must_use]
    pub fn raw_query(&self) -> &str {
        self.query.as_deref().unwrap_or_default()
    }

    /// The parameters of the query string, each of which must be one of `known` and stand there once.
    ///
    /// # Errors
    /// [`AppError::Invalid`].
    pub fn query<const N: usize>(&self, known: [&str; N]) -> Result<[Option<String>; N], AppError> {
        let mut values = [const { None }; N];
        let query = self.query.as_deref().unwrap_or_default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let slot = known.iter().position(|known| *known == name).and_then(|index| values.get_mut(index));
            match slot {
                Some(slot @ None) => *slot = Some(decode(value)?),
                Some(_) => return Err(stands_twice()),
                None => return Err(self.unknown_parameter(&known)),
            }
        }
        Ok(values)
    }

    /// Refuses any query parameter.
    ///
    /// # Errors
    /// [`AppError::Invalid`].
    pub fn no_query(&self) -> Result<(), AppError> {
        self.query([]).map(|_: [Option<String>; 0]| ())
    }

    /// Takes `?consistency=` out of the parameters, where it is one.
    pub(crate) fn take_consistency(&mut self) -> Result<Option<Consistency>, AppError> {
        let query = self.query.clone().unwrap_or_default();
        let (own, rest): (Vec<_>, Vec<_>) =
            query.split('&').partition(|pair| self.takes_consistency && name_of(pair) == CONSISTENCY);
        let [word] = own.as_slice() else {
            return if own.is_empty() { Ok(None) } else { Err(stands_twice()) };
        };
        let word = decode(word.split_once('=').map_or("", |(_, value)| value))?;
        let consistency = Consistency::parse(&word)
            .ok_or_else(|| AppError::Invalid("consistency must be local or linearizable".to_owned()))?;
        self.query = Some(rest.join("&"));
        Ok(Some(consistency))
    }

    fn unknown_parameter(&self, known: &[&str]) -> AppError {
        let consistency = self.takes_consistency.then_some(CONSISTENCY);
        let known: Vec<_> = known.iter().copied().chain(consistency).collect();
        AppError::Invalid(match known.as_slice() {
            [] => "this path takes no query parameters".to_owned(),
            known => format!("unknown query parameter; known are {}", known.join(", ")),
        })
    }
}

/// What the client itself showed. A proxy's certificate says nothing of those whom it speaks for.
fn own_certificates(connection: &Extensions, client: IpAddr) -> Option<PeerCertificates> {
    let is_direct = connection.get().is_some_and(|Peer(peer)| peer.ip() == client);
    connection.get().filter(|_| is_direct).cloned()
}

fn decode_text(body: &[u8]) -> Result<Zeroizing<String>, AppError> {
    text_file::decode(body).map_err(|error| AppError::Invalid(format!("invalid request body: it {error}")))
}

/// Whether JSON begins as a program writes it. What an editor saved may have a byte-order mark before it, or be UTF-16.
fn is_plain(body: &[u8]) -> bool {
    !matches!(body, [0 | 0xef | 0xfe | 0xff, ..] | [_, 0, ..])
}

fn is_of_type(content_type: &[u8], media_type: &str) -> bool {
    let end = content_type.iter().position(|byte| *byte == b';').unwrap_or(content_type.len());
    content_type.get(..end).is_some_and(|kind| kind.trim_ascii().eq_ignore_ascii_case(media_type.as_bytes()))
}
