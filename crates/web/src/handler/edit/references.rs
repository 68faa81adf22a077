//! Refuses a save that would stop an environment from starting. Only the project editor lets its user insist.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{KeyChanges, VersionTag};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_formats::resolve::Content;
use hyperion_vault_pipeline::Call;
use hyperion_vault_projects::variables::{self, BrokenEnvironment, ChangeFailure, EditKind, Options, Value};

use super::pairs;
use super::save::{SaveError, input_text};
use crate::frontend::WebUi;
use crate::handler::project_editor::unrecorded;
use crate::payload::entries;
use crate::session::User;
use crate::view::{Edit, Format};

/// `edit` has passed validation.
pub(super) async fn check_new(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    edit: &Edit,
    call: &mut Call,
) -> Result<(), SaveError> {
    if edit.format != Format::Pairs {
        return check_value(ui, user, name, edit, call).await;
    }
    let Some(keys) = pairs::changes(&edit.pairs, &[], None)? else { return Ok(()) };
    let json = str::from_utf8(keys.set.json().expose()).map_err(AppError::internal)?;
    check_content(ui, user, name, Content::Map(json), call).await
}

/// `keys` are the changes to a map.
pub(super) async fn check_update(
    ui: &WebUi,
    user: &User,
    secret: &Secret,
    edit: &Edit,
    keys: Option<&KeyChanges>,
    call: &mut Call,
) -> Result<(), SaveError> {
    let name = &secret.name;
    let Some(keys) = keys else { return check_value(ui, user, name, edit, call).await };
    if ui.expansion(name)?.is_none() {
        return Ok(());
    }
    let mut kinds = Vec::from_iter(keys.removed.iter().map(|key| EditKind::Remove { name: key.clone() }));
    for (key, entry) in entries(keys.set.json())?.iter() {
        let value = entry.json().map_or_else(|| Ok(Value::text(entry.text())), Value::json)?;
        kinds.push(EditKind::Set { name: key.to_owned(), value });
    }
    // The save itself finds conflicts.
    let seen = Some(VersionTag::of(&secret.id, secret.current));
    let edits = kinds.into_iter().map(|kind| variables::Edit { map: name.as_str().to_owned(), seen, kind });
    let edits = Vec::from_iter(edits);
    let options = Options { is_dry_run: true, has_exact_keys: true, ..Options::default() };
    match ui.variables(call).change(&user.principal, &edits, &options, &mut unrecorded(call)).await {
        Ok(_) => Ok(()),
        Err(ChangeFailure::Refused(plan)) if !plan.broken.is_empty() => {
            Err(refusal(user, name, &plan.broken))
        }
        Err(failure) => Err(AppError::from(failure).into()),
    }
}

/// Logins and rotating values are never expanded.
async fn check_value(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    edit: &Edit,
    call: &mut Call,
) -> Result<(), SaveError> {
    let text = input_text(&edit.value);
    if edit.format != Format::One || edit.interval > Seconds::ZERO || text.is_empty() {
        return Ok(());
    }
    check_content(ui, user, name, Content::Text(text), call).await
}

async fn check_content(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    content: Content<'_>,
    call: &mut Call,
) -> Result<(), SaveError> {
    let proposed = [(name.as_str().to_owned(), content)];
    let broken = ui.variables(call).check_secrets(&user.principal, &proposed).await?;
    if broken.is_empty() { Ok(()) } else { Err(refusal(user, name, &broken)) }
}

fn refusal(user: &User, name: &SecretName, broken: &[BrokenEnvironment]) -> SaveError {
    let reasons = Vec::from_iter(broken.iter().map(ToString::to_string)).join(", and ");
    // The project editor works on stored values.
    let way =
        if user.may(Operation::Read, name) { "edit the environment under Projects" } else { "use the CLI" };
    SaveError::Rejected(Some(format!("Not saved, because {reasons}. To save it anyway, {way}.")))
}
