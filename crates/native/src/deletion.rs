//! Handlers for permanent deletion, soft deletion and undeletion.

use std::sync::Arc;

use axum::http::{HeaderValue, StatusCode};
use hyperion_vault_api::history::{DeletedSecret, UndeleteRequest};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::{DeletedCursor, DeletedQuery, Secrets};
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::limits::PAGE_ITEMS_MAX;
use hyperion_vault_core::name::Author;
use hyperion_vault_core::policy::{Action, Operation, Principal};
use hyperion_vault_core::secret::{Secret, SecretId, VersionNumber};
use hyperion_vault_pipeline::query::{parse_flag, parse_limit, parse_number};
use hyperion_vault_pipeline::{Call, respond};

use crate::secrets::{request, response};
use crate::{HandlerResult, if_match, lookalike};

pub(crate) async fn delete(secrets: &Secrets, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let [recoverable, version] = call.query(["recoverable", "version"])?;
    let is_recoverable = parse_flag("recoverable", recoverable.as_deref())?;
    if let Some(version) = &version {
        return delete_version(secrets, &principal, version, is_recoverable, call).await;
    }
    let name = request::parse_parameter(call)?;
    let permit = if is_recoverable {
        principal.authorize_recoverable_delete(&name)?
    } else {
        principal.authorize(Action::Delete, &name)?
    };
    let expected = if_match::parse(&call.headers)?;
    if is_recoverable {
        call.audit.detail("recoverable");
        let author = Author::parse(principal.token.as_str()).ok();
        secrets.delete_recoverably(permit, expected.as_ref(), author, &mut call.audit).await?;
    } else {
        secrets.delete(permit, expected.as_ref(), &mut call.audit).await?;
    }
    Ok(respond::no_content())
}

async fn delete_version(
    secrets: &Secrets,
    principal: &Principal,
    version: &str,
    is_recoverable: bool,
    call: &mut Call,
) -> HandlerResult {
    let (action, operation) = if is_recoverable {
        (AuditAction::SecretDeleteVersions, Operation::DeleteVersions)
    } else {
        (AuditAction::SecretDestroyVersions, Operation::DestroyVersions)
    };
    call.audit.set_action(action, StatusCode::NO_CONTENT.as_u16());
    let name = request::parse_parameter(call)?;
    let permit = principal.authorize(operation, &name)?;
    let number = parse_version(version)?;
    call.audit.version(number.get());
    let expected = if_match::parse(&call.headers)?;
    if is_recoverable {
        secrets.soft_delete_version(permit, number, expected.as_ref(), &mut call.audit).await?;
    } else {
        secrets.destroy_version(permit, number, expected.as_ref(), &mut call.audit).await?;
    }
    Ok(respond::no_content())
}

pub(crate) async fn undelete(secrets: &Secrets, call: &mut Call) -> HandlerResult {
    call.principal()?;
    let [version] = call.query(["version"])?;
    let body: UndeleteRequest = call.json().await?;
    let principal = call.principal()?;
    let name = request::parse_parameter(call)?;
    let permit = principal.authorize(Operation::Restore, &name)?;
    let id = body.id.as_deref().map(parse_id).transpose()?;
    let secret = match &version {
        None => secrets.undelete(permit, id, &mut call.audit).await?,
        Some(version) => {
            let number = parse_version(version)?;
            call.audit.version(number.get());
            secrets.undelete_version(permit, number, &mut call.audit).await?
        }
    };
    Ok(response::metadata(&secrets.describe(secret)?))
}

fn parse_version(text: &str) -> Result<VersionNumber, AppError> {
    let number = parse_number(text).map(VersionNumber::new);
    number.ok_or_else(|| AppError::Invalid("version must be a number".to_owned()))
}

pub(crate) async fn list(secrets: &Arc<Secrets>, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let query = parse_query(call)?;
    let secrets = Arc::clone(secrets);
    let caller = principal.clone();
    let prefix = query.prefix.clone();
    let page = tokio::task::spawn_blocking(move || secrets.list_deleted(&principal, &query));
    let page = page.await.map_err(AppError::internal)??;
    let items: Vec<_> = page.secrets.iter().filter_map(deleted_entry).collect();
    let mut response = respond::json(StatusCode::OK, &items);
    if let Some(next) = &page.next_after {
        let value = HeaderValue::from_str(&next.to_string()).map_err(AppError::internal)?;
        response.headers_mut().insert(response::NEXT_AFTER, value);
    }
    Ok(lookalike::with_warning(response, &prefix, mounts, &caller, call))
}

fn parse_query(call: &Call) -> Result<DeletedQuery, AppError> {
    let [prefix, limit, after] = call.query(["prefix", "limit", "after"])?;
    let after = after.as_deref().filter(|after| !after.is_empty()).map(|after| {
        let malformed =
            || AppError::Invalid("after must be the X-Next-After value of a previous response".to_owned());
        DeletedCursor::parse(after).ok_or_else(malformed)
    });
    Ok(DeletedQuery {
        prefix: prefix.unwrap_or_default(),
        after: after.transpose()?,
        limit: parse_limit(limit.as_deref(), PAGE_ITEMS_MAX, PAGE_ITEMS_MAX)?,
    })
}

fn parse_id(text: &str) -> Result<SecretId, AppError> {
    let mut id = [0; 16];
    let decoded = hex::decode_to_slice(text, &mut id);
    decoded.map_err(|_| AppError::Invalid("id must be a secret ID from GET /v1/deleted".to_owned()))?;
    Ok(SecretId::from_bytes(id))
}

/// Returns `None` if the secret is not deleted.
fn deleted_entry(secret: &Secret) -> Option<DeletedSecret> {
    let hidden = secret.hidden.as_ref()?;
    Some(DeletedSecret {
        name: secret.name.to_string(),
        id: hex::encode(secret.id.as_bytes()),
        version: secret.current.get(),
        deleted_at: rfc3339(hidden.since),
        deleted_by: hidden.by.as_ref().map(ToString::to_string),
        kept_until: rfc3339(hidden.until),
    })
}
