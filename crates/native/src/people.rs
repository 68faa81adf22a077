//! Handlers that list, disable and offboard people, and that change one's own password.

use axum::http::StatusCode;
use hyperion_vault_api::access::{ChangePasswordRequest, KnownSecretInfo, OffboardingReport, PersonRequest};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::access_review::{AccessReview, Scope, Subject, SubjectKind};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::Logins;
use hyperion_vault_app::people::{KnownSecret, Offboarded, People};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_pipeline::{Call, RequestError, respond};
use zeroize::Zeroizing;

use crate::HandlerResult;
use crate::access::subject_list;

pub(crate) async fn list(review: &AccessReview, call: &mut Call) -> HandlerResult {
    let mut directory = review.directory(call.admin()?, Scope::Configured).await?;
    directory.subjects.retain(|subject| subject.kind == SubjectKind::Person);
    Ok(respond::json(StatusCode::OK, &subject_list(&directory)))
}

pub(crate) async fn disable(people: &People, call: &mut Call) -> HandlerResult {
    set_disabled(people, true, call).await
}

pub(crate) async fn enable(people: &People, call: &mut Call) -> HandlerResult {
    set_disabled(people, false, call).await
}

async fn set_disabled(people: &People, is_disabled: bool, call: &mut Call) -> HandlerResult {
    let (caller, person) = requested(people, call).await?;
    people.set_disabled(&caller, &person, is_disabled, &mut call.audit).await?;
    Ok(respond::no_content())
}

pub(crate) async fn offboard(people: &People, call: &mut Call) -> HandlerResult {
    let (caller, person) = requested(people, call).await?;
    let Offboarded { name, revoked_tokens, exposure } =
        people.offboard(&caller, &person, &mut call.audit).await?;
    let secrets = exposure.secrets.into_iter().map(|KnownSecret { mount, name, at, is_missing }| {
        KnownSecretInfo { mount, name, last_seen_at: rfc3339(at), missing: is_missing }
    });
    let report = OffboardingReport {
        name,
        revoked_tokens,
        secrets: secrets.collect(),
        remaining_tokens: exposure.tokens,
        unreachable_nodes: Vec::from_iter(exposure.unreachable),
        partial: exposure.is_partial,
    };
    Ok(respond::json(StatusCode::OK, &report))
}

async fn requested(people: &People, call: &mut Call) -> Result<(Principal, Subject), RequestError> {
    let (_, PersonRequest { name }) = call.admin_with().await?;
    call.audit.set_name(&name);
    let caller = call.principal()?;
    let person = people.find(&caller, &name).await?;
    Ok((caller, person))
}

pub(crate) async fn change_password(logins: &Logins, call: &mut Call) -> HandlerResult {
    let (caller, request) = call.principal_with::<ChangePasswordRequest>().await?;
    let owned = |text: &SecretText| Zeroizing::new(text.expose().to_owned());
    let guess = logins.own_password_guess(&caller)?;
    call.admit_password(&guess)?;
    let user = logins.verify_own_password(&caller, owned(&request.current_password)).await?;
    call.record_password(&guess, user.is_some())?;
    let user = user.ok_or(AppError::Denied { message: "the current password is wrong" })?;
    logins.change_own_password(user, owned(&request.new_password), &mut call.audit).await?;
    Ok(respond::no_content())
}
