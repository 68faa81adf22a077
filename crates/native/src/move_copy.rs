//! Moving and copying secrets with their histories.

use hyperion_vault_api::history::RelocateRequest;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::{MoveCopyPermits, Secrets};
use hyperion_vault_pipeline::Call;

use crate::secrets::{request, response};
use crate::{HandlerResult, if_match, lookalike};

pub(crate) async fn relocate(secrets: &Secrets, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    move_or_copy(Source::Remove, secrets, mounts, call).await
}

pub(crate) async fn copy(secrets: &Secrets, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    move_or_copy(Source::Keep, secrets, mounts, call).await
}

/// Whether the source secret is kept.
#[derive(Clone, Copy)]
enum Source {
    Keep,
    Remove,
}

async fn move_or_copy(
    source: Source,
    secrets: &Secrets,
    mounts: &SecretMounts,
    call: &mut Call,
) -> HandlerResult {
    let (principal, body) = call.principal_with::<RelocateRequest>().await?;
    // The caller may be able to read the value at the destination, so the read allowlist applies.
    call.reader()?;
    let from = request::parse_parameter(call)?;
    let expected = if_match::parse(&call.headers)?;
    let (at_destination, to) = mounts.locate(&principal, &body.to)?;
    let to = at_destination.mount.name(&to).map_err(|error| AppError::Invalid(format!("`to` {error}")))?;
    call.audit.set_secrets_in([(&principal.mount, &from), (&at_destination.mount, &to)]);
    let is_move = matches!(source, Source::Remove);
    let permits = MoveCopyPermits::authorize((&principal, &from), (&at_destination, &to), is_move)?;
    let secret = secrets.relocate(&permits, expected.as_ref(), &mut call.audit).await?;
    let response = response::metadata(&secrets.describe(secret)?);
    Ok(lookalike::with_warning(response, &body.to, mounts, &principal, call))
}
