//! Creating and editing a secret.

mod buttons;
mod draft;
mod save;

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::DescribedSecret;
use hyperion_vault_audit::Action as Deed;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Denied, Operation};
use hyperion_vault_core::secret::SecretFormat;
use hyperion_vault_pipeline::Call;

use save::Unsaved;

use super::secret::opened;
use super::secret_name;
use crate::answer::{self, extent, screen};
use crate::failure::{Answered, Failure};
use crate::frontend::Page;
use crate::material::values;
use crate::notice::Done;
use crate::session::Visitor;
use crate::view::{Edit, Edited, Format};

pub(crate) async fn new(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let [folder, format] = call.query(["in", "as"])?;
    let folder = folder.filter(|folder| !folder.is_empty()).map(|folder| format!("{folder}/"));
    let format = draft::parse_format(format.as_deref().unwrap_or_default());
    show(&draft::blank(visitor.frame(call), &folder.unwrap_or_default(), format), call)
}

pub(crate) async fn create(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    let mut edit = draft::sent(visitor.frame(call), &form, None);
    if buttons::press(&mut edit, &form, &*page.entropy) {
        call.audit.asks(Deed::SecretList, 200);
        return show(&edit, call);
    }
    let created = match buttons::settle(&mut edit) {
        Ok(()) => save::create(page, &visitor, &mut edit, call).await,
        Err(problem) => Err(Unsaved::Refused(problem)),
    };
    match created {
        Ok(name) => page.done_with(&visitor, Done::Created, &name, call),
        Err(unsaved) => refused(edit, unsaved, call),
    }
}

pub(crate) async fn edit(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let name = secret_name(call)?;
    let described = editable(page, &visitor, &name)?;
    let keys = keys(page, &visitor, &described, call).await?;
    let may_open = may_open(&visitor, &name, call);
    show(&draft::of_secret(visitor.frame(call), &described, keys, may_open), call)
}

pub(crate) async fn update(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let name = secret_name(call)?;
    let form = visitor.form(call).await?;
    let described = editable(page, &visitor, &name)?;
    let edited = Edited {
        name: name.to_string(),
        version: form.text("seen").parse().unwrap_or(0),
        keys: form.all("had").map(str::to_owned).collect(),
        changes: 0,
        has_target: described.secret.target.is_some(),
        may_open: may_open(&visitor, &name, call),
    };
    let mut edit = draft::sent(visitor.frame(call), &form, Some(edited));
    edit.format = format_of(described.secret.format);
    if buttons::press(&mut edit, &form, &*page.entropy) {
        call.audit.asks(Deed::SecretVersions, 200);
        return show(&edit, call);
    }
    if let Some(label) = form.button("open") {
        call.audit.asks(Deed::SecretRead, 200);
        let opened = opened(page, &visitor, &name, None, call).await?;
        edit.problem = buttons::open(&mut edit, label, &opened).err();
        return show(&edit, call);
    }
    let updated = match buttons::settle(&mut edit) {
        Ok(()) => save::update(page, &visitor, &described, &mut edit, call).await,
        Err(problem) => Err(Unsaved::Refused(problem)),
    };
    match updated {
        Ok(true) => page.done_with(&visitor, Done::Saved, &name, call),
        Ok(false) => {
            call.audit.asks(Deed::SecretVersions, 303);
            answer::see(&answer::address_of("/ui/secrets/", name.as_str()))
        }
        Err(unsaved) => refused(edit, unsaved, call),
    }
}

fn show(edit: &Edit, call: &Call) -> Answered {
    screen(StatusCode::OK, edit, extent(&call.headers))
}

/// Renders the form again with its validation errors.
fn refused(mut edit: Edit, unsaved: Unsaved, call: &Call) -> Answered {
    buttons::count(&mut edit);
    match unsaved {
        Unsaved::Refused(problem) => {
            screen(StatusCode::BAD_REQUEST, &Edit { problem, ..edit }, extent(&call.headers))
        }
        Unsaved::Failed(failure) => Err(failure),
    }
}

fn editable(page: &Page, visitor: &Visitor, name: &SecretName) -> Result<DescribedSecret, Failure> {
    let operation = granted_operation(visitor, name).ok_or(Denied)?;
    Ok(page.secrets.find(&visitor.principal, operation, name)?)
}

/// An operation that lets the visitor open the editor. Saving authorizes the fields that changed.
pub(super) fn granted_operation(visitor: &Visitor, name: &SecretName) -> Option<Operation> {
    [Operation::Edit, Operation::UpdateMetadata].into_iter().find(|operation| visitor.may(*operation, name))
}

/// Whether the user may read the secret from their current IP address.
fn may_open(visitor: &Visitor, name: &SecretName, call: &Call) -> bool {
    call.reads_from_here() && visitor.may(Action::Read, name)
}

fn format_of(format: SecretFormat) -> Format {
    match format {
        SecretFormat::Opaque => Format::One,
        SecretFormat::UserPass => Format::Login,
        SecretFormat::Map => Format::Pairs,
    }
}

/// Returns the keys of a map secret. Write-only users get an empty list, but can still add keys.
async fn keys(
    page: &Page,
    visitor: &Visitor,
    described: &DescribedSecret,
    call: &mut Call,
) -> Result<Vec<String>, Failure> {
    let secret = &described.secret;
    if secret.format != SecretFormat::Map || !described.is_readable || !may_open(visitor, &secret.name, call)
    {
        return Ok(Vec::new());
    }
    call.audit.detail("listed inside the vault: no value was shown");
    let opened = opened(page, visitor, &secret.name, None, call).await?;
    let values = values(&opened.material).map_err(|error| match error {
        AppError::Invalid(reason) => AppError::Conflict(reason),
        other => other,
    })?;
    Ok(values.into_iter().map(|(key, _)| key).collect())
}
