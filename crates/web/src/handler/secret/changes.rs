//! The changes offered on a secret's page: delete, undelete, roll back, rotate and destroy a version.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{ExpectedVersion, SecretChange, VersionTag};
use hyperion_vault_app::state::replica::request;
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::name::{Author, SecretName};
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::{Secret, SecretFormat, VersionNumber};
use hyperion_vault_pipeline::Call;

use super::{DisplayedValues, parse_id};
use crate::failure::HandlerResult;
use crate::form::Form;
use crate::frontend::WebUi;
use crate::handler::layer_warning;
use crate::notice::{Notice, NoticeKind};
use crate::payload::masked;
use crate::response::{self, render_mode, render_view, secret_url};
use crate::session::User;
use crate::view::query_string;
use crate::{display, view};

const SEE_OTHER: u16 = 303;

/// Shows the secret's page with what its deletion would break.
fn confirm_deletion(
    ui: &WebUi,
    user: &User,
    secret: &Secret,
    rotated: &[SecretName],
    layer_warning: Option<String>,
    call: &Call,
) -> HandlerResult {
    let names = layer_warning::rotations(user, rotated);
    let seen = DisplayedValues { content: masked(secret.format), difference: None };
    let page = view::Secret { dependents: names, layer_warning, ..ui.secret_view(user, secret, seen, call)? };
    render_view(StatusCode::CONFLICT, &page, render_mode(&call.headers))
}

pub(super) async fn delete(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    form: &Form,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretDelete, SEE_OTHER);
    call.audit.detail("recoverable");
    let permit = user.principal.authorize_recoverable_delete(name)?;
    let secret = ui.secrets.find(&user.principal, Operation::DeleteRecoverably, name)?.secret;
    let is_confirmed = !form.text("confirmed").is_empty();
    if !is_confirmed && user.may(Operation::Describe, name) {
        let rotated = ui.secrets.rotated_with(&[&secret]).await?;
        let layer_warning = layer_warning::text(ui, user, &[name], call).await;
        if !rotated.is_empty() || layer_warning.is_some() {
            return confirm_deletion(ui, user, &secret, &rotated, layer_warning, call);
        }
    }
    if is_confirmed {
        request::insist();
    }
    let id = secret.id;
    let author = Author::parse(user.name()).ok();
    let expected = expected_version(form);
    ui.secrets.delete_recoverably(permit, expected.as_ref(), author, &mut call.audit).await?;
    if is_confirmed || user.may(Operation::Describe, name) {
        // They have seen the warnings that Undo does not answer, and a notice would take its place.
        drop(request::take_notices());
    }
    let mut notice = Notice::new(NoticeKind::Deleted, name.as_str());
    if user.may(Operation::Restore, name) {
        notice = notice.with_undo(&hex::encode(id.as_bytes()));
    }
    ui.redirect_with_notice(
        call,
        &notice,
        &secret_url(call.mount().path(), display::folder_and_name(name.as_str()).0),
    )
}

pub(super) async fn roll_back(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    to: VersionNumber,
    form: &Form,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRollBack, SEE_OTHER);
    let permit = user.principal.authorize(Action::Update, name)?;
    let found = ui.secrets.find(&user.principal, Operation::Update, name)?;
    let before = found.secret.current;
    // An environment whose current version is deleted cannot start anyway.
    if found.is_readable && found.secret.format == SecretFormat::Map && ui.expansion(name)?.is_some() {
        return review_rollback(ui, user, name, to, form, call);
    }
    if let Some(key) = form.button("key") {
        call.audit.detail("one key");
        let may_read = call.is_read_address_allowed() && user.may(Action::Read, name);
        let change = SecretChange::roll_back_key(to, key.to_owned(), may_read, expected_version(form));
        ui.secrets.update(permit, change, &mut call.audit).await?;
        // Undo would roll back every key, so the history is the way back.
        return ui.redirect_to_secret(user, NoticeKind::Saved, name, call);
    }
    let change = SecretChange::roll_back(to, expected_version(form));
    ui.secrets.update(permit, change, &mut call.audit).await?;
    let mut notice = Notice::new(NoticeKind::RolledBack, name.as_str());
    // The replaced version may have been deleted, or may not be retained.
    let versions = ui.secrets.versions(name)?;
    if versions.iter().any(|listed| listed.metadata.number == before && listed.state.is_readable()) {
        notice = notice.with_undo(&before.get());
    }
    ui.redirect_with_notice(call, &notice, &secret_url(call.mount().path(), name.as_str()))
}

/// The project editor checks the references that a rollback of variables needs, for which the user must read them.
fn review_rollback(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    to: VersionNumber,
    form: &Form,
    call: &mut Call,
) -> HandlerResult {
    user.is_read_address_allowed(call)?;
    user.principal.authorize(Action::Read, name)?;
    call.audit.set_action(AuditAction::SecretVersions, SEE_OTHER);
    let editor = ui.variables_address(user, name)?.ok_or(AppError::NO_SUCH_PROJECT)?;
    let query = query_string(&[("rollback", &to.get().to_string()), ("key", form.text("key"))]);
    response::redirect(&format!("{editor}&{}", query.trim_start_matches('?')))
}

pub(super) async fn rotate(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    seen: VersionNumber,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRotate, SEE_OTHER);
    let permit = user.principal.authorize(Action::Rotate, name)?;
    let expected = ExpectedVersion::OneOf(vec![seen.into()]);
    ui.secrets.rotate(permit, Some(&expected), &mut call.audit).await?;
    ui.redirect_to_secret(user, NoticeKind::Rotated, name, call)
}

pub(super) async fn undelete(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    id: &str,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretUndelete, SEE_OTHER);
    let permit = user.principal.authorize(Operation::Restore, name)?;
    ui.secrets.undelete(permit, Some(parse_id(id)?), &mut call.audit).await?;
    ui.redirect_to_secret(user, NoticeKind::Undeleted, name, call)
}

pub(super) async fn destroy(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    number: VersionNumber,
    form: &Form,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretDestroyVersions, SEE_OTHER);
    call.audit.version(number.get());
    let permit = user.principal.authorize(Operation::DestroyVersions, name)?;
    ui.secrets.destroy_version(permit, number, expected_version(form).as_ref(), &mut call.audit).await?;
    let notice = Notice::new(NoticeKind::Destroyed, &format!("Version {}", number.get()));
    ui.redirect_with_notice(call, &notice, &secret_url(call.mount().path(), name.as_str()))
}

/// Returns the version displayed in the form, for check-and-set.
fn expected_version(form: &Form) -> Option<ExpectedVersion> {
    Some(ExpectedVersion::OneOf(vec![VersionTag::parse(form.text("seen"))?]))
}
