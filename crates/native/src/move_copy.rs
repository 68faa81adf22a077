//! Moving and copying secrets with their histories.

use hyperion_vault_api::history::RelocateRequest;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{MoveCopyPermits, Secrets};
use hyperion_vault_pipeline::Call;

use crate::secrets::{request, response};
use crate::{HandlerResult, if_match};

pub(crate) async fn relocate(secrets: &Secrets, call: &mut Call) -> HandlerResult {
    move_or_copy(Source::Remove, secrets, call).await
}

pub(crate) async fn copy(secrets: &Secrets, call: &mut Call) -> HandlerResult {
    move_or_copy(Source::Keep, secrets, call).await
}

/// Whether the source secret is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Keep,
    Remove,
}

async fn move_or_copy(source: Source, secrets: &Secrets, call: &mut Call) -> HandlerResult {
    let (principal, body) = call.principal_with::<RelocateRequest>().await?;
    // The caller may be able to read the value at the destination, so the read allowlist applies.
    call.reader()?;
    let from = request::parse_parameter(call)?;
    let expected = if_match::parse(&call.headers)?;
    let to = call.mount().name(&body.to).map_err(|error| AppError::Invalid(format!("`to` {error}")))?;
    call.audit.set_secrets(&[from.clone(), to.clone()]);
    let permits = MoveCopyPermits::authorize(&principal, &from, &to, source == Source::Remove)?;
    let secret = secrets.relocate(&permits, expected.as_ref(), &mut call.audit).await?;
    Ok(response::metadata(&secrets.describe(secret)?))
}
