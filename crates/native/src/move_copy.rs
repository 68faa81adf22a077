//! Moving and copying secrets.

use std::collections::BTreeMap;

use hyperion_vault_api::history::{CopyRequest, RelocateRequest};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::{MoveCopyPermits, Secrets};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_pipeline::{Call, respond};

use crate::secrets::{request, response};
use crate::{HandlerResult, if_match, lookalike};

pub(crate) async fn relocate(secrets: &Secrets, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    let (principal, body) = call.principal_with::<RelocateRequest>().await?;
    move_or_copy(Kind::Move, &principal, &body.to, secrets, mounts, call).await
}

pub(crate) async fn copy(secrets: &Secrets, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    let (principal, body) = call.principal_with::<CopyRequest>().await?;
    let kind = match (body.history, body.fixed) {
        (false, false) => Kind::Copy,
        (false, true) => Kind::FixedCopy,
        (true, false) => Kind::CopyWithHistory,
        (true, true) => {
            return Err(AppError::Invalid(
                "a fixed copy has no history; send only one of the two".to_owned(),
            )
            .into());
        }
    };
    move_or_copy(kind, &principal, &body.to, secrets, mounts, call).await
}

/// Fails as one of these copies or moves would, if it left a protected value readable without a token.
pub(crate) fn check(
    secrets: &Secrets,
    mounts: &SecretMounts,
    caller: &Principal,
    transfers: &BTreeMap<String, String>,
) -> HandlerResult {
    let locate = |text: &str| {
        let (principal, name) = mounts.locate(caller, text)?;
        let name = principal.mount.name(&name);
        let name = name.map_err(|rule| AppError::Invalid(format!("a name in transfers {rule}")))?;
        Ok::<_, AppError>((principal, name))
    };
    let mut names = Vec::new();
    for (from, to) in transfers {
        let (at_source, from) = locate(from)?;
        let (at_destination, to) = locate(to)?;
        MoveCopyPermits::authorize((&at_source, &from), (&at_destination, &to), false)?;
        names.push((from, to));
    }
    secrets.check_transfers(&Vec::from_iter(names.iter().map(|(from, to)| (from, to))))?;
    Ok(respond::no_content())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Move,
    Copy,
    FixedCopy,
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
        Kind::FixedCopy => secrets.copy_fixed(&permits, expected.as_ref(), &mut call.audit).await?,
        Kind::Move | Kind::CopyWithHistory => {
            secrets.relocate(&permits, expected.as_ref(), &mut call.audit).await?
        }
    };
    let response = response::metadata(&secrets.describe(secret)?);
    Ok(lookalike::with_warning(response, destination, mounts, principal, call))
}
