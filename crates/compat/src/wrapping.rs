//! Response wrapping: an answer is kept, and opened once by the token that comes in its place.

use axum::http::{HeaderMap, HeaderName};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::wrapping::{IssuedOneTime, NewOneTime, not_valid};
use hyperion_vault_core::policy::call::{Rewrap, TokenSelector};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::VaultApi;
use crate::asked::Asked;
use crate::duration;
use crate::envelope::{Envelope, to_be_wrapped, to_json};
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Content, Json, Replied, Reply};
use crate::route::Verb;

const X_VAULT_WRAP_TTL: HeaderName = HeaderName::from_static("x-vault-wrap-ttl");
/// The longest life of a wrapped answer.
const LIFE_MAX: Seconds = Seconds::new(32 * 86_400);

/// How long the answer is to be kept, if it is to be wrapped.
///
/// # Errors
/// A life that is none: nothing is done then.
pub(crate) fn asked_life(headers: &HeaderMap) -> Result<Option<Seconds>, RequestError> {
    let Some(asked) = headers.get(X_VAULT_WRAP_TTL) else { return Ok(None) };
    let life = asked.to_str().ok().and_then(|text| duration::parse(text).ok());
    let life = life.filter(|life| *life <= LIFE_MAX).ok_or_else(|| invalid("invalid wrap TTL"))?;
    Ok((life > Seconds::ZERO).then_some(life))
}

/// The token that an answer is opened by, in its place. Errors and empty answers stay as they are.
pub(crate) async fn wrapped(
    api: &VaultApi,
    reply: Reply,
    life: Seconds,
    asked: &Asked,
    call: &mut Call,
) -> Replied {
    let (data, auth, accessor) = match &reply.content {
        _ if reply.status != 200 => return Ok(reply),
        Content::Data { json, accessor, .. } => (Some(json.as_slice()), None, *accessor),
        Content::Auth { json, accessor } => (None, Some(json.as_slice()), *accessor),
        Content::Nothing | Content::Bare(_) | Content::Unwrapped(_) => return Ok(reply),
    };
    let mut content = to_be_wrapped(data, auth, &reply.warnings);
    let content = Plaintext::from(std::mem::take(&mut *content));
    let made_by = call.audit.author().map(|author| author.to_string()).unwrap_or_default();
    let path = if asked.verb == Verb::List { format!("{}/", asked.path) } else { asked.path.clone() };
    let new = NewOneTime {
        content: &content,
        ttl: life,
        path: &path,
        made_by: &made_by,
        wrapped_accessor: accessor,
    };
    Ok(info(&api.wrapping.wrap(new).await?))
}

fn info(IssuedOneTime { code, info: wrapped }: &IssuedOneTime) -> Reply {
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
    let json: Json = Zeroizing::new(to_json(&Info {
        accessor: wrapped.accessor.to_string(),
        creation_path: &wrapped.path,
        creation_time: rfc3339(wrapped.created_at),
        token: code,
        ttl: wrapped.ttl.get(),
        wrapped_accessor: wrapped.wrapped_accessor.map(|accessor| accessor.to_string()),
    }));
    let envelope = Envelope { wrap_info: Some(&json), ..Envelope::default() };
    Reply { status: 200, content: Content::Bare(envelope.to_json()), warnings: Vec::new() }
}

/// Wraps what the caller sends.
pub(crate) async fn wrap(_: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    if asked_life(&call.headers)?.is_none() {
        return Err(invalid("endpoint requires response wrapping to be used"));
    }
    let (_, body) = asked.body(call).await?;
    Fields::parse(&body)?;
    let is_empty = matches!(body.trim_ascii(), b"" | b"null");
    Ok(Reply::data(if is_empty { Zeroizing::new(b"{}".to_vec()) } else { body }))
}

/// The token that is to be opened: one in the body, or the request's own.
async fn wrapping_token(call: &mut Call) -> Result<Zeroizing<String>, RequestError> {
    let body = call.bytes().await?;
    let in_body = Fields::parse(&body)?.text("token")?.filter(|token| !token.is_empty());
    let own = || call.token().and_then(|token| std::str::from_utf8(token).ok()).map(str::to_owned);
    Ok(Zeroizing::new(in_body.or_else(own).ok_or_else(not_valid)?))
}

pub(crate) async fn unwrap(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let token = wrapping_token(call).await?;
    // The wrapping token alone is sufficient, but a client token sent with it must be allowed to unwrap.
    if call.token().is_some_and(|client_token| client_token != token.as_bytes()) {
        asked.authorize(call)?;
    }
    if let Some(ttl) = asked_life(&call.headers)? {
        return Ok(info(&api.wrapping.unwrap_and_wrap(&token, ttl, &mut call.audit).await?));
    }
    let content = api.wrapping.unwrap(&token, &mut call.audit).await?;
    let content = Content::Unwrapped(Zeroizing::new(content.expose().to_vec()));
    Ok(Reply { status: 200, content, warnings: Vec::new() })
}

pub(crate) async fn look_up(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    #[derive(Serialize)]
    struct Info {
        creation_path: String,
        creation_time: String,
        creation_ttl: u64,
    }
    let token = wrapping_token(call).await?;
    let found = api.wrapping.look_up(TokenSelector::Token(&token)).await?.ok_or_else(not_valid)?;
    let (creation_time, creation_ttl) = (rfc3339(found.created_at), found.ttl.get());
    Ok(Reply::of(&Info { creation_path: found.path, creation_time, creation_ttl }))
}

pub(crate) async fn rewrap(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let token = wrapping_token(call).await?;
    let permit = call.principal()?.permit(Rewrap(()))?;
    let max_ttl = asked_life(&call.headers)?;
    Ok(info(&api.wrapping.rewrap(&permit, &token, max_ttl, &mut call.audit).await?))
}
