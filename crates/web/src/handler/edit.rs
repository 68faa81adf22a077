//! Creating and editing a secret. The variables of a project are edited in `project_editor`, and only their settings here.

mod buttons;
mod caution;
mod deleted;
mod draft;
pub(super) mod import;
mod merge;
pub(super) mod pairs;
mod references;
mod save;
mod settings;

use axum::http::StatusCode;
use hyperion_vault_app::secrets::DescribedSecret;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::mount::KvVersion;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Denied, Operation};
use hyperion_vault_core::secret::SecretFormat;
use hyperion_vault_pipeline::Call;

use save::SaveError;

use super::secret::read_secret;
use super::secret_name;
use crate::failure::{HandlerError, HandlerResult, sentence};
use crate::frontend::WebUi;
use crate::mount;
use crate::notice::{Notice, NoticeKind};
use crate::payload::values;
use crate::response::{self, render_mode, render_view};
use crate::session::User;
use crate::view::{Edit, EditPermissions, Format};

/// The query that leaves the values out of the form.
const ONLY_SETTINGS: &str = "settings";
const OTHER_FORMAT: &str = "Not saved: this secret was replaced with one of another format while you were editing. \
    Copy what you need from your input below, and reopen the secret.";

pub(super) fn edit_address(mount: &str, name: &str) -> String {
    response::resource_url(&format!("{}/edit/", mount::base(mount)), name)
}

pub(super) fn settings_address(mount: &str, name: &str) -> String {
    format!("{}?{ONLY_SETTINGS}", edit_address(mount, name))
}

pub(crate) async fn new(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let [folder, format] = call.query(["in", "as"])?;
    let folder = folder.filter(|folder| !folder.is_empty()).map(|folder| format!("{folder}/"));
    let format = draft::parse_format(format.as_deref().unwrap_or_default());
    let mut edit = draft::blank(user.frame(call), &folder.unwrap_or_default(), format);
    edit.may.versions_max = keeps_versions(call);
    show(&edit, call)
}

pub(crate) async fn create(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let mut edit = draft::from_form(user.frame(call), &form, None);
    edit.may.versions_max = keeps_versions(call);
    if buttons::handle_button(&mut edit, &form, &*ui.entropy) {
        call.audit.set_action(AuditAction::SecretList, 200);
        return show(&edit, call);
    }
    request::use_stored_form();
    let created = match buttons::prepare_save(&mut edit) {
        Ok(()) => save::create(ui, &user, &mut edit, call).await,
        Err(problem) => Err(SaveError::Rejected(problem)),
    };
    match created {
        Ok((user, name)) => ui.redirect_to_secret(&user, NoticeKind::Created, &name, call),
        Err(error) => render_errors(edit, error, call),
    }
}

pub(crate) async fn edit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let name = secret_name(call)?;
    let described = editable(ui, &user, &name)?;
    let may = permissions(&user, &name, call);
    let may_open = may_open(&user, &described, call);
    let project_address = project_address(ui, &user, &described)?;
    // The project editor works on stored values, so it cannot serve someone who may only write.
    if let Some(address) = project_address.as_ref().filter(|_| may.values && may_open) {
        call.audit.set_action(AuditAction::SecretVersions, 303);
        return response::redirect(address);
    }
    let keys = if may.values { keys(ui, &user, &described, call).await? } else { Vec::new() };
    show(
        &Edit { may, project_address, ..draft::from_secret(user.frame(call), &described, keys, may_open) },
        call,
    )
}

pub(crate) async fn update(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let name = secret_name(call)?;
    let form = user.form(call).await?;
    if form.button("restore").is_some() {
        deleted::restore(ui, &user, &name, &form, call).await?;
    }
    let described = match editable(ui, &user, &name) {
        Err(failure) if failure.is_not_found() => return deleted::show(ui, &user, &name, &form, call).await,
        found => found?,
    };
    let edited = draft::existing(&form, &name, Some(&described), may_open(&user, &described, call));
    let mut edit = draft::from_form(user.frame(call), &form, Some(edited));
    edit.may = permissions(&user, &name, call);
    edit.project_address = project_address(ui, &user, &described)?;
    let format = editor_format(described.secret.format);
    // A save would ignore the fields of the form's format, and so find nothing to change.
    if form.button("format").is_some() && edit.format != format {
        return render_errors(edit, SaveError::Rejected(Some(OTHER_FORMAT.to_owned())), call);
    }
    edit.format = format;
    edit.expands = ui.expansion(&name)? == Some(true);
    let is_compared = import::has_text(&edit) && may_open(&user, &described, call);
    if is_compared {
        match read_secret(ui, &user, &name, None, call).await {
            Ok(stored) => import::find_unchanged(&mut edit, &stored),
            Err(failure) => return render_errors(edit, SaveError::Failed(failure), call),
        }
    }
    if buttons::handle_button(&mut edit, &form, &*ui.entropy) {
        audit_unsaved(is_compared, 200, call);
        return show(&edit, call);
    }
    if let Some(label) = form.button("open") {
        return match open_value(ui, &user, &name, &mut edit, label, call).await {
            Ok(()) => show(&edit, call),
            Err(failure) => render_errors(edit, SaveError::Failed(failure), call),
        };
    }
    request::use_stored_form();
    let updated = match buttons::prepare_save(&mut edit) {
        Ok(()) => save::update(ui, &user, &name, &mut edit, call).await,
        Err(problem) => Err(SaveError::Rejected(problem)),
    };
    match updated {
        Ok(true) => match &edit.project_address {
            Some(next) => ui.redirect_with_notice(call, &Notice::new(NoticeKind::Saved, name.as_str()), next),
            None => ui.redirect_to_secret(&user, NoticeKind::Saved, &name, call),
        },
        Ok(false) => {
            audit_unsaved(is_compared, 303, call);
            let own_page = || response::secret_url(call.mount().path(), name.as_str());
            response::redirect(&edit.project_address.unwrap_or_else(own_page))
        }
        Err(SaveError::Failed(failure)) if failure.is_not_found() && ui.secrets.state(&name)?.is_none() => {
            deleted::show(ui, &user, &name, &form, call).await
        }
        Err(error) => render_errors(edit, error, call),
    }
}

/// Returns the project editor's address if the secret is a map of variables.
fn project_address(
    ui: &WebUi,
    user: &User,
    described: &DescribedSecret,
) -> Result<Option<String>, HandlerError> {
    let secret = &described.secret;
    Ok(if secret.format == SecretFormat::Map { ui.variables_address(user, &secret.name)? } else { None })
}

/// Loads a value into its field. A key comes from the version on which the editor was opened, because saving merges.
async fn open_value(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    edit: &mut Edit,
    label: &str,
    call: &mut Call,
) -> Result<(), HandlerError> {
    call.audit.set_action(AuditAction::SecretRead, 200);
    let seen = edit.edited.as_ref().map_or(0, |edited| edited.version);
    let listed = ui.secrets.versions(name)?.into_iter().find(|listed| listed.metadata.number.get() == seen);
    let base = listed.filter(|listed| edit.format == Format::Pairs && listed.state.is_readable());
    let opened = read_secret(ui, user, name, base.map(|listed| listed.metadata.number), call).await?;
    edit.problem = match opened.version.get() {
        version if version == seen => buttons::open(edit, label, &opened).err(),
        newer => Some(merge::conflict_message(ui, user, name, newer)?),
    };
    Ok(())
}

/// Classifies a submission that changes nothing. Comparing an import with the stored values is a read.
fn audit_unsaved(is_compared: bool, status: u16, call: &mut Call) {
    call.audit
        .set_action(if is_compared { AuditAction::SecretRead } else { AuditAction::SecretVersions }, status);
    if is_compared {
        call.audit.detail("compared with an import");
    }
}

fn show(edit: &Edit, call: &Call) -> HandlerResult {
    render_view(StatusCode::OK, edit, render_mode(&call.headers))
}

/// Renders the form again with its errors, so that the user keeps their input.
fn render_errors(mut edit: Edit, error: SaveError, call: &Call) -> HandlerResult {
    buttons::count(&mut edit);
    let (status, problem) = match error {
        SaveError::Rejected(problem) => (StatusCode::BAD_REQUEST, problem),
        SaveError::Failed(failure) if failure.is_not_found() => {
            (failure.status(), Some(sentence(&failure.to_string())))
        }
        SaveError::Failed(failure) => {
            failure.into_problem().map(|problem| (problem.status, Some(problem.message)))?
        }
    };
    render_view(status, &Edit { problem, ..edit }, render_mode(&call.headers))
}

fn editable(ui: &WebUi, user: &User, name: &SecretName) -> Result<DescribedSecret, HandlerError> {
    let operation = granted_operation(user, name)
        .ok_or_else(|| Denied::on_secret(Operation::Edit, &user.principal.mount, name))?;
    Ok(ui.secrets.find(&user.principal, operation, name)?)
}

/// An operation that lets the visitor open the editor. Saving authorizes the fields that changed.
pub(super) fn granted_operation(user: &User, name: &SecretName) -> Option<Operation> {
    [Operation::Edit, Operation::UpdateMetadata].into_iter().find(|operation| user.may(*operation, name))
}

fn permissions(user: &User, name: &SecretName, call: &Call) -> EditPermissions {
    EditPermissions {
        values: user.may(Operation::Edit, name) && call.raw_query() != ONLY_SETTINGS,
        settings: user.may(Operation::Update, name),
        versions_max: keeps_versions(call) && user.may(Operation::UpdateMetadata, name),
    }
}

fn keeps_versions(call: &Call) -> bool {
    call.mount().version() == KvVersion::V2
}

/// Whether there is a current value that the user may read from their IP address.
fn may_open(user: &User, described: &DescribedSecret, call: &Call) -> bool {
    described.is_readable && call.is_read_address_allowed() && user.may(Action::Read, &described.secret.name)
}

fn editor_format(format: SecretFormat) -> Format {
    match format {
        SecretFormat::Opaque => Format::One,
        SecretFormat::UserPass => Format::Login,
        SecretFormat::Map => Format::Pairs,
    }
}

/// Returns the keys of a map and whether each holds JSON. Write-only users get an empty list, but can still add keys.
async fn keys(
    ui: &WebUi,
    user: &User,
    described: &DescribedSecret,
    call: &mut Call,
) -> Result<Vec<(String, bool)>, HandlerError> {
    let secret = &described.secret;
    if secret.format != SecretFormat::Map || !may_open(user, described, call) {
        return Ok(Vec::new());
    }
    call.audit.detail("keys listed; no values revealed");
    let opened = read_secret(ui, user, &secret.name, None, call).await?;
    let values = values(&opened.payload).into_iter().filter(|(key, _)| !key.is_empty());
    Ok(values.map(|(key, value)| (key, value.is_json)).collect())
}
