//! Handlers for tokens.

use axum::http::{HeaderValue, StatusCode};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::tokens::{GivenTokenInfo, IssueTokenRequest, IssuedToken, TokenInfo};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::service_tokens::{ListedTokens, ServiceTokens};
use hyperion_vault_app::tokens::{NewToken, Tokens};
use hyperion_vault_core::name::{RoleName, TokenName};
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::query::{parse_flag, parse_limit};
use hyperion_vault_pipeline::{Call, respond};

use crate::HandlerResult;
use crate::secrets::response::NEXT_AFTER;

/// Maximum service tokens per page. Listing a token looks up all its ancestors.
const SERVICE_TOKENS_PAGE_MAX: usize = 1_000;

pub(crate) async fn issue(tokens: &Tokens, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<IssueTokenRequest>().await?;
    let name = parse_name(&request.name, call)?;
    let role = RoleName::parse(&request.role).map_err(|error| AppError::Invalid(format!("role {error}")))?;
    let lifetime = request.expires_in_secs.map(Seconds::new);
    let new = NewToken::parse(name, role, lifetime, request.allowed_ips)?;
    let token = tokens.issue(permit, new, &mut call.audit).await?;
    let issued = IssuedToken { name: request.name, role: request.role, token: SecretText::new(token) };
    Ok(respond::secret_json(StatusCode::CREATED, issued.to_json()))
}

pub(crate) async fn list(tokens: &Tokens, service_tokens: &ServiceTokens, call: &mut Call) -> HandlerResult {
    let permit = call.admin_with_query()?;
    let [service_only, limit, after] = call.query(["given", "limit", "after"])?;
    if parse_flag("given", service_only.as_deref())? {
        let limit = parse_limit(limit.as_deref(), SERVICE_TOKENS_PAGE_MAX, SERVICE_TOKENS_PAGE_MAX)?;
        return service_token_page(&service_tokens.list(permit, parse_after(after.as_deref())?, limit)?);
    }
    if limit.is_some() || after.is_some() {
        return Err(AppError::Invalid("limit and after require given=true".to_owned()).into());
    }
    let listed = tokens.list(permit)?;
    Ok(respond::json(StatusCode::OK, &listed.iter().map(TokenInfo::from).collect::<Vec<_>>()))
}

fn service_token_page(page: &ListedTokens) -> HandlerResult {
    let items: Vec<_> = page.tokens.iter().map(GivenTokenInfo::from).collect();
    let mut response = respond::json(StatusCode::OK, &items);
    if let Some(next) = &page.after {
        let value = HeaderValue::from_str(&next.to_string()).map_err(AppError::internal)?;
        response.headers_mut().insert(NEXT_AFTER, value);
    }
    Ok(response)
}

fn parse_after(text: Option<&str>) -> Result<Option<Accessor>, AppError> {
    let malformed =
        || AppError::Invalid("after must be the X-Next-After value of a previous response".to_owned());
    text.filter(|text| !text.is_empty()).map(|text| Accessor::parse(text).ok_or_else(malformed)).transpose()
}

/// Revokes a token by name. If there is none, treats the name as a service token's accessor.
pub(crate) async fn revoke(
    tokens: &Tokens,
    service_tokens: &ServiceTokens,
    call: &mut Call,
) -> HandlerResult {
    let permit = call.admin()?;
    let name = parse_name(&call.parameter.clone(), call)?;
    let accessor = Accessor::parse(name.as_str());
    match (tokens.revoke(permit, name, &mut call.audit).await, accessor) {
        (Err(AppError::NotFound(_)), Some(accessor)) => {
            service_tokens.revoke_listed(call.admin()?, accessor, &mut call.audit).await?;
        }
        (revoked, _) => revoked?,
    }
    Ok(respond::no_content())
}

fn parse_name(name: &str, call: &mut Call) -> Result<TokenName, AppError> {
    call.audit.set_name(name);
    TokenName::parse(name).map_err(|error| AppError::Invalid(format!("name {error}")))
}
