//! Handlers for tokens.

use axum::http::{HeaderValue, StatusCode};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::tokens::{
    GivenTokenInfo, IssueTokenRequest, IssuedToken, TokenDetails, TokenInfo, TokenValueRequest,
};
use hyperion_vault_app::access::tokens::{NewToken, TokenCursor, TokenKinds, Tokens};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::credential_values::Credential;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::permissions::Permissions;
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::redact::has_credential;
use hyperion_vault_core::state::Bearer;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::query::{parse_flag, parse_limit};
use hyperion_vault_pipeline::{Call, respond};

use crate::HandlerResult;
use crate::secrets::response::NEXT_AFTER;

/// Maximum tokens per page. Listing a service token looks up all its ancestors.
const PAGE_TOKENS_MAX: usize = 1_000;

pub(crate) async fn issue(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<IssueTokenRequest>().await?;
    let name = parse_name(&request.name, call)?;
    let roles: Vec<_> = request.role.into_iter().chain(request.roles).collect();
    let permissions = Permissions::parse(&roles, &request.policies).map_err(AppError::from)?;
    let role = permissions.roles.first().map(ToString::to_string).unwrap_or_default();
    let lifetime = request.expires_in_secs.map(Seconds::new);
    let new = NewToken::parse(name, permissions, lifetime, request.allowed_ips)?;
    let token = tokens.issue(permit, new, &mut call.audit).await?;
    let issued = IssuedToken { name: request.name, role, token: SecretText::new(token) };
    Ok(respond::secret_json(StatusCode::CREATED, issued.to_json()))
}

pub(crate) async fn list(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let permit = call.admin_with_query()?;
    let [given, kind, limit, after, identity] =
        call.query(["given", "kind", "limit", "after", "identity"])?;
    let is_given = parse_flag("given", given.as_deref())?;
    let kinds = parse_kinds(is_given, kind.as_deref())?;
    if identity.is_some() && kinds != Some(TokenKinds::Service) {
        return Err(AppError::Invalid("identity requires given=true or kind=service".to_owned()).into());
    }
    let Some(kinds) = kinds else {
        if limit.is_some() || after.is_some() {
            return Err(AppError::Invalid("limit and after require given=true or kind".to_owned()).into());
        }
        let listed = tokens.list(permit)?;
        return Ok(respond::json(StatusCode::OK, &listed.iter().map(TokenInfo::from).collect::<Vec<_>>()));
    };
    let limit = parse_limit(limit.as_deref(), PAGE_TOKENS_MAX, PAGE_TOKENS_MAX)?;
    let after = parse_after(after.as_deref())?;
    let page = match identity {
        Some(text) => tokens.page_by_identity(permit, &text, after.as_ref(), limit)?,
        None => tokens.page(permit, kinds, after.as_ref(), limit)?,
    };
    // Each token is dropped once it is converted, so that the next conversion reuses its memory.
    let listed = page.tokens.into_iter();
    let mut response = if is_given {
        respond::json(StatusCode::OK, &listed.filter_map(|it| given_info(&it)).collect::<Vec<_>>())
    } else {
        respond::json(StatusCode::OK, &listed.map(|it| TokenDetails::from(&it)).collect::<Vec<_>>())
    };
    if let Some(next) = &page.after {
        let value = HeaderValue::from_str(&next.to_string()).map_err(AppError::internal)?;
        response.headers_mut().insert(NEXT_AFTER, value);
    }
    Ok(response)
}

fn given_info(bearer: &Bearer) -> Option<GivenTokenInfo> {
    if let Bearer::Service(token) = bearer { Some((&**token).into()) } else { None }
}

/// Returns `None` for the unpaginated list of named tokens.
fn parse_kinds(is_given: bool, kind: Option<&str>) -> Result<Option<TokenKinds>, AppError> {
    match (is_given, kind) {
        (false, None) => Ok(None),
        (false, Some("all")) => Ok(Some(TokenKinds::All)),
        (false, Some("named")) => Ok(Some(TokenKinds::Named)),
        (false, Some("service")) | (true, None) => Ok(Some(TokenKinds::Service)),
        (false, Some(_)) => Err(AppError::Invalid("kind must be all, named or service".to_owned())),
        (true, Some(_)) => Err(AppError::Invalid("give either kind or given=true".to_owned())),
    }
}

fn parse_after(text: Option<&str>) -> Result<Option<TokenCursor>, AppError> {
    let malformed =
        || AppError::Invalid("after must be the X-Next-After value of a previous response".to_owned());
    text.filter(|text| !text.is_empty())
        .map(|text| TokenCursor::parse(text).ok_or_else(malformed))
        .transpose()
}

pub(crate) async fn read(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let name = parse_name(&call.parameter.clone(), call)?;
    let details = match tokens.look_up(permit.clone(), &name) {
        Err(AppError::NotFound(_)) if is_value(tokens, &permit, &name, call) => {
            details(&tokens.look_up_value(permit, name.as_str(), &mut call.audit)?)
        }
        found => TokenDetails::from(&found?),
    };
    Ok(respond::json(StatusCode::OK, &details))
}

pub(crate) async fn read_by_value(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<TokenValueRequest>().await?;
    let found = tokens.look_up_value(permit, request.token.expose(), &mut call.audit)?;
    Ok(respond::json(StatusCode::OK, &details(&found)))
}

pub(crate) async fn revoke_by_value(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<TokenValueRequest>().await?;
    let revoked = tokens.revoke_value(permit, request.token.expose(), &mut call.audit).await?;
    Ok(respond::json(StatusCode::OK, &details(&revoked)))
}

/// An ID that an admin chose has no shape, so only a lookup tells it from a name.
fn is_value(tokens: &Tokens, permit: &AdminPermit, name: &TokenName, call: &mut Call) -> bool {
    has_credential(name.as_str())
        || tokens.look_up_value(permit.clone(), name.as_str(), &mut call.audit).is_ok()
}

fn details(credential: &Credential) -> TokenDetails {
    match credential {
        Credential::Token(token) => token.into(),
        Credential::OneTime(row) => (&**row).into(),
    }
}

pub(crate) async fn revoke(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let name = parse_name(&call.parameter.clone(), call)?;
    match tokens.revoke(permit.clone(), name.clone(), &mut call.audit).await {
        // A token that was sent as the name has leaked, so it must not stay valid.
        Err(AppError::NotFound(_)) if is_value(tokens, &permit, &name, call) => {
            tokens.revoke_value(permit, name.as_str(), &mut call.audit).await?;
        }
        revoked => revoked?,
    }
    Ok(respond::no_content())
}

fn parse_name(name: &str, call: &mut Call) -> Result<TokenName, AppError> {
    call.audit.set_name(name);
    TokenName::parse(name).map_err(|error| AppError::Invalid(format!("name {error}")))
}
