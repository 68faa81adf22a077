//! Response wrapping: the response is stored, and the client receives a single-use token to retrieve it.

use axum::http::{HeaderMap, HeaderName};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::wrapping::{Creator, IssuedOneTime, NewOneTime, invalid_error};
use hyperion_vault_audit::Action;
use hyperion_vault_core::policy::call::{Rewrap, TokenSelector};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::envelope::{Envelope, to_secret_json};
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Content, HandlerResult, Json, Reply};
use crate::route::Verb;
use crate::route_match::RouteMatch;
use crate::{VaultApi, duration, kv};

const X_VAULT_WRAP_TTL: HeaderName = HeaderName::from_static("x-vault-wrap-ttl");
const X_VAULT_WRAP_FORMAT: HeaderName = HeaderName::from_static("x-vault-wrap-format");
/// Maximum TTL of a wrapping token.
const WRAP_TTL_MAX: Seconds = Seconds::new(32 * 86_400);

/// Returns the TTL from `X-Vault-Wrap-TTL`, or `None` if wrapping was not requested.
///
/// # Errors
/// Fails if the TTL is malformed or exceeds the maximum.
pub(crate) fn requested_ttl(headers: &HeaderMap) -> Result<Option<Seconds>, RequestError> {
    let Some(header) = headers.get(X_VAULT_WRAP_TTL) else { return Ok(None) };
    let ttl = header.to_str().ok().and_then(|text| duration::parse(text).ok());
    let ttl = ttl.filter(|ttl| *ttl <= WRAP_TTL_MAX).ok_or_else(|| invalid("invalid wrap TTL"))?;
    Ok((ttl > Seconds::ZERO).then_some(ttl))
}

/// Stores a response and returns its wrapping token. Errors and empty responses are returned unchanged.
/// So is a failure with data, such as a batch with one bad item, unless the caller's policies have wrapping limits.
pub(crate) async fn wrap_reply(
    api: &VaultApi,
    reply: Reply,
    ttl: Seconds,
    matched: &RouteMatch,
    call: &mut Call,
) -> HandlerResult {
    let (data, auth, accessor) = match &reply.content {
        _ if reply.status != 200 && !call.may_require_wrapping() => return Ok(reply),
        Content::Data { json, accessor, .. } => (Some(json.as_slice()), None, *accessor),
        Content::Auth { json, accessor } => (None, Some(json.as_slice()), *accessor),
        Content::Raw(..) | Content::Snapshot(_) => {
            return Err(invalid("only a JSON response can be wrapped"));
        }
        Content::Empty | Content::Bare(_) | Content::Unwrapped(_) => return Ok(reply),
    };
    let lease_id = &*reply.lease_id;
    let lease_duration = reply.lease_duration.get();
    let warnings = &reply.warnings;
    let is_renewable = reply.is_renewable;
    let envelope =
        Envelope { lease_id, is_renewable, lease_duration, data, auth, warnings, ..Envelope::default() };
    let mut content = envelope.wrapping_payload();
    let content = Plaintext::from(std::mem::take(&mut *content));
    let created_by = call.audit.author().map(|author| author.to_string()).unwrap_or_default();
    let path = if matched.verb == Verb::List { format!("{}/", matched.path) } else { matched.path.clone() };
    let new = NewOneTime {
        content: &content,
        ttl,
        path: &path,
        created_by: &created_by,
        creator: creator(api, call)?,
        wrapped_accessor: accessor,
    };
    let issued = api.wrapping.wrap(new).await?;
    Ok(info(&issued, &call.headers))
}

pub(crate) fn creator<'a>(api: &VaultApi, call: &'a Call) -> Result<Creator<'a>, AppError> {
    let fingerprint = call.token().map(|token| api.service_tokens.fingerprint(token)).transpose()?;
    Ok(call.used_token().map_or(Creator::Token(fingerprint), Creator::UsedToken))
}

fn info(IssuedOneTime { code, info: wrapped }: &IssuedOneTime, headers: &HeaderMap) -> Reply {
    #[derive(Serialize)]
    struct Info<'a> {
        accessor: String,
        creation_path: &'a str,
        creation_time: String,
        token: &'a str,
        ttl: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        wrapped_accessor: Option<String>,
    }
    let json: Json = to_secret_json(&Info {
        accessor: wrapped.accessor.to_string(),
        creation_path: &wrapped.path,
        creation_time: rfc3339(wrapped.created_at),
        token: code,
        ttl: wrapped.ttl.get(),
        wrapped_accessor: wrapped.wrapped_accessor.map(|accessor| accessor.to_string()),
    });
    // A client that only passes the token on works with any format, so this is no error.
    let wants_jwt = headers.get(X_VAULT_WRAP_FORMAT).is_some_and(|format| format == "jwt");
    let warning = "X-Vault-Wrap-Format was ignored: the wrapping token works as usual, but is not a JWT";
    let warnings = &Vec::from_iter(wants_jwt.then(|| warning.to_owned()));
    let envelope = Envelope { wrap_info: Some(&json), warnings, ..Envelope::default() };
    Reply::new(200, Content::Bare(envelope.to_json()))
}

/// Returns the request body as data, which the frontend then wraps.
pub(crate) async fn wrap(_: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    if requested_ttl(&call.headers)?.is_none() {
        return Err(invalid("endpoint requires response wrapping to be used"));
    }
    let (_, body) = matched.body(call).await?;
    Fields::parse(&body)?;
    let is_empty = matches!(body.trim_ascii(), b"" | b"null");
    Ok(Reply::data(if is_empty { Zeroizing::new(b"{}".to_vec()) } else { body }))
}

/// Returns the wrapping token from the body, or else the client token.
async fn wrapping_token(call: &mut Call) -> Result<Zeroizing<String>, RequestError> {
    let body = call.bytes().await?;
    let in_body = Fields::parse(&body)?.text("token")?.filter(|token| !token.is_empty());
    let client_token = || call.token().and_then(|token| std::str::from_utf8(token).ok()).map(str::to_owned);
    Ok(Zeroizing::new(in_body.or_else(client_token).ok_or_else(invalid_error)?))
}

pub(crate) async fn unwrap(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let token = wrapping_token(call).await?;
    // The wrapping token alone is sufficient, but a client token sent with it must be allowed to unwrap.
    if call.token().is_some_and(|client_token| client_token != token.as_bytes()) {
        matched.authorize(call)?;
    }
    if let Some(ttl) = requested_ttl(&call.headers)? {
        return Ok(info(&api.wrapping.unwrap_and_wrap(&token, ttl, &mut call.audit).await?, &call.headers));
    }
    let content = api.wrapping.unwrap(&token, &mut call.audit).await?;
    let content = Content::Unwrapped(Zeroizing::new(content.expose().to_vec()));
    Ok(Reply::new(200, content))
}

/// Older clients unwrap by reading `cubbyhole/response` with the wrapping token. For any other token, that is an
/// ordinary secret.
pub(crate) async fn read_cubbyhole_response(
    api: &VaultApi,
    matched: &RouteMatch,
    call: &mut Call,
) -> HandlerResult {
    let token = Zeroizing::new(String::from_utf8_lossy(call.token().unwrap_or_default()).into_owned());
    if api.wrapping.look_up(TokenSelector::Token(&token)).await?.is_none() {
        call.audit.set_action(Action::SecretRead, 200);
        "response".clone_into(&mut call.parameter);
        return kv::unversioned::read(api, matched, call).await;
    }
    let content = api.wrapping.unwrap(&token, &mut call.audit).await?;
    let response = Envelope::default().unwrapped_json(content.expose());
    let response = std::str::from_utf8(&response).map_err(AppError::internal)?;
    Ok(Reply::data(kv::object(&[("response", response)])))
}

pub(crate) async fn look_up(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    #[derive(Serialize)]
    struct Info {
        creation_path: String,
        creation_time: String,
        creation_ttl: u64,
    }
    let token = wrapping_token(call).await?;
    let found = api.wrapping.look_up(TokenSelector::Token(&token)).await?.ok_or_else(invalid_error)?;
    let creation_time = rfc3339(found.created_at);
    let creation_ttl = found.ttl.get();
    Ok(Reply::json(&Info { creation_path: found.path, creation_time, creation_ttl }))
}

pub(crate) async fn rewrap(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let token = wrapping_token(call).await?;
    let permit = call.principal()?.permit(Rewrap(()))?;
    let max_ttl = requested_ttl(&call.headers)?;
    Ok(info(&api.wrapping.rewrap(&permit, &token, max_ttl, &mut call.audit).await?, &call.headers))
}
