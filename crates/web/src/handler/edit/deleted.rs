//! Keeps what the user entered for a secret that was deleted while its editor was open.

use axum::http::StatusCode;
use hyperion_vault_app::secrets::VersionTag;
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_pipeline::Call;

use super::{buttons, draft, permissions};
use crate::display;
use crate::failure::{HandlerError, HandlerResult};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::response::{render_mode, render_view};
use crate::session::User;

/// Undeletes the secret on which the form was opened, if it is still deleted.
pub(super) async fn restore(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    form: &Form,
    call: &mut Call,
) -> Result<(), HandlerError> {
    let Some(secret) = find(ui, user, name, form).await?.filter(|secret| ui.may_restore(user, secret)) else {
        return Ok(());
    };
    call.audit.refine_action(AuditAction::SecretUndelete);
    let permit = user.principal.authorize(Operation::Restore, name)?;
    ui.secrets.undelete(permit, Some(secret.id), &mut call.audit).await?;
    call.audit.begin_next(AuditAction::SecretUpdate);
    Ok(())
}

/// Renders the form again, with what happened to its secret.
pub(super) async fn show(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    form: &Form,
    call: &mut Call,
) -> HandlerResult {
    let deleted = find(ui, user, name, form).await?;
    let described = deleted.clone().map(|secret| ui.secrets.describe(secret)).transpose()?;
    let edited = draft::existing(form, name, described.as_ref(), false);
    let mut edit = draft::from_form(user.frame(call), form, Some(edited));
    edit.may = permissions(user, name, call);
    edit.offers_restore = deleted.as_ref().is_some_and(|secret| ui.may_restore(user, secret));
    buttons::handle_button(&mut edit, form, &*ui.entropy);
    buttons::count(&mut edit);
    let cause = match deleted.as_ref().and_then(|secret| secret.hidden.as_ref()?.by.as_ref()) {
        Some(by) => format!("{} deleted this secret", display::actor(by.as_str())),
        None => "this secret was deleted or moved".to_owned(),
    };
    let remedy = if edit.offers_restore { "" } else { " You can save it once the secret is back." };
    edit.problem =
        Some(format!("Not saved: {cause} while you were editing. Your input is kept below.{remedy}"));
    render_view(StatusCode::NOT_FOUND, &edit, render_mode(&call.headers))
}

/// Several deleted secrets can have the name, so the form's version tag selects one.
async fn find(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    form: &Form,
) -> Result<Option<Secret>, HandlerError> {
    let Some(seen) = draft::seen_version(form) else { return Ok(None) };
    let is_edited = |secret: &Secret| {
        secret.name.visible() == *name && VersionTag::of(&secret.id, seen).to_string() == form.text("seen")
    };
    Ok(ui.list_deleted(user, name.as_str()).await?.into_iter().find(is_edited))
}
