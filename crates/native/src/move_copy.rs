//! Moving and copying secrets.

use hyperion_vault_api::history::{CopyRequest, RelocateRequest};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::{MoveCopyPermits, Secrets};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_pipeline::Call;

use crate::secrets::{request, response};
use crate::{HandlerResult, if_match, lookalike};

pub(crate) async fn relocate(secrets: &Secrets, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    let (principal, body) = call.principal_with::<RelocateRequest>().await?;
    move_or_copy(Kind::Move, &principal, &body.to, secrets, mounts, call).await
}

pub(crate) async fn copy(secrets: &Secrets, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    let (principal, body) = call.principal_with::<CopyRequest>().await?;
    let kind = if body.history { Kind::CopyWithHistory } else { Kind::Copy };
    move_or_copy(kind, &principal, &body.to, secrets, mounts, call).await
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Move,
    Copy,
    CopyWithHistory,
}

async fn move_or_copy(
    kind: Kind,
    principal: &Principal,
    destination: &str,
    secrets: &Secrets,
    mounts: &SecretMounts,
    call: &mut Call,
) -> HandlerResult {
    // The caller may be able to read the value at the destination, so the read allowlist applies.
    call.reader()?;
    let from = request::parse_parameter(call)?;
    let expected = if_match::parse(&call.headers)?;
    lookalike::check_new(destination, mounts, principal, call)?;
    let (at_destination, to) = mounts.locate(principal, destination)?;
    let to = at_destination.mount.name(&to).map_err(|error| AppError::Invalid(format!("`to` {error}")))?;
    call.audit.set_secrets_in([(&principal.mount, &from), (&at_destination.mount, &to)]);
    let permits = MoveCopyPermits::authorize((principal, &from), (&at_destination, &to), kind == Kind::Move)?;
    let secret = match kind {
        Kind::Copy => secrets.copy_current(&permits, expected.as_ref(), &mut call.audit).await?,
        Kind::Move | Kind::CopyWithHistory => {
            secrets.relocate(&permits, expected.as_ref(), &mut call.audit).await?
        }
    };
    let response = response::metadata(&secrets.describe(secret)?);
    Ok(lookalike::with_warning(response, destination, mounts, principal, call))
}
