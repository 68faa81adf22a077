//! Moving and copying secrets with their histories.

use hyperion_vault_api::history::RelocateRequest;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{MoveCopyPermits, Secrets};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_pipeline::Call;

use crate::secrets::{request, response};
use crate::{Answered, if_match};

pub(crate) async fn relocate(secrets: &Secrets, call: &mut Call) -> Answered {
    copy_as(Source::Goes, secrets, call).await
}

pub(crate) async fn copy(secrets: &Secrets, call: &mut Call) -> Answered {
    copy_as(Source::Stays, secrets, call).await
}

/// What becomes of the secret that is copied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Stays,
    Goes,
}

async fn copy_as(source: Source, secrets: &Secrets, call: &mut Call) -> Answered {
    let (principal, body) = call.principal_with::<RelocateRequest>().await?;
    // Who may create at the target can read there what comes to it: so this is a read, and takes an address for one.
    call.reader()?;
    let from = request::parse_parameter(call)?;
    let expected = if_match::parse(&call.headers)?;
    let to = SecretName::parse(&body.to).map_err(|error| AppError::Invalid(format!("to {error}")))?;
    call.audit.about_all(&[from.clone(), to.clone()]);
    let permits = MoveCopyPermits::authorize(&principal, &from, &to, source == Source::Goes)?;
    let secret = secrets.relocate(&permits, expected.as_ref(), &mut call.audit).await?;
    Ok(response::metadata(&secrets.describe(secret)?))
}
