//! Warns that the download of a map or folder is not the whole environment.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Operation;

use crate::frontend::WebUi;
use crate::session::User;

/// `name` is the map, or with `is_folder` any secret in the folder.
pub(super) fn of(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    is_folder: bool,
) -> Result<Option<String>, AppError> {
    let Ok(permit) = user.principal.authorize(Operation::Read, name) else { return Ok(None) };
    let found = ui.projects.environment_of(&permit)?;
    let Some(environment) = found.filter(|it| it.has_map != is_folder) else { return Ok(None) };
    let layers = Vec::from_iter(environment.layers.iter().map(|layer| layer.path.as_str())).join(", ");
    let layers = (!layers.is_empty()).then(|| format!("the layers ({layers})"));
    let expansion = environment.expand.then(|| "the expansion of references".to_owned());
    let left_out = layers.into_iter().chain(expansion).reduce(|one, other| format!("{one} and {other}"));
    Ok(left_out.map(|left_out| {
        format!(
            "A download leaves out {left_out}. For the whole environment, use “hyperion-vault env export”."
        )
    }))
}
