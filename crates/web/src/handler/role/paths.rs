//! Finds the path that the user probably meant, for a new rule that matches no secret.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::Resolved;
use hyperion_vault_app::secrets::ListQuery;
use hyperion_vault_core::full_path::{FullPath, rest_below};
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::policy::{PathPattern, Principal};

use crate::frontend::WebUi;

/// Returns a message that suggests another path. A rule for secrets that don't exist yet can be entered as a full path.
pub(super) fn likely_mistake(
    ui: &WebUi,
    admin: &Principal,
    path: &PathPattern,
) -> Result<Option<String>, AppError> {
    let text = path.as_str();
    let stem = text.trim_end_matches('*');
    let (at, name) = match ui.secret_mounts.locate(admin, stem) {
        Ok(located) => located,
        Err(AppError::Invalid(_) | AppError::Denied(_)) => return without_mount(ui, admin, text),
        Err(error) => return Err(error),
    };
    let is_prefix = stem != text;
    let is_matched = match at.mount.name(&name) {
        Ok(name) if !is_prefix => ui.secrets.state(&name)?.is_some(),
        _ => has_secrets(ui, &at, &name)?,
    };
    if is_matched {
        return Ok(None);
    }
    if path.is_full() {
        if let Some(rest) = name.strip_prefix("data/")
            && has_secrets(ui, &at, rest)?
        {
            let meant = text.replacen(&format!("/{name}"), &format!("/{rest}"), 1);
            return Ok(Some(format!(
                "No secret matches this path. A role leaves out data/, so enter {meant}."
            )));
        }
        let is_folder = !is_prefix && has_secrets(ui, &at, &format!("{name}/"))?;
        return Ok(is_folder.then(|| for_folder(text)));
    }
    let literal = format!("For a secret that will be created at this path, enter /{BUILT_IN_MOUNT}/{text}.");
    let meant = if let Some(rest) = rest_below(BUILT_IN_MOUNT, text) {
        format!("A name leaves out the mount, so enter {}.", rest.strip_prefix("data/").unwrap_or(rest))
    } else if ui.secret_mounts.lookalike(text)?.is_some() {
        format!("For the mount of that name, enter /{text}.")
    } else if is_prefix {
        return Ok(None);
    } else {
        for_folder(text)
    };
    Ok(Some(format!("No secret matches this path. {meant} {literal}")))
}

pub(super) fn for_folder(folder: &str) -> String {
    format!("For everything in the folder, enter {}/*.", folder.trim_end_matches('/'))
}

/// Checks whether a full path names a folder of the built-in mount in the place of a mount.
fn without_mount(ui: &WebUi, admin: &Principal, text: &str) -> Result<Option<String>, AppError> {
    let Ok(full) = FullPath::parse(text.trim_end_matches('*')) else { return Ok(None) };
    let is_mistake = matches!(ui.secret_mounts.resolve(&full)?, Resolved::Unmounted)
        && has_secrets(ui, admin, full.as_str().trim_start_matches('/'))?;
    let meant = text.trim_start_matches('/');
    Ok(is_mistake
        .then(|| format!("No mount is enabled at this path. For the built-in mount, enter {meant}.")))
}

fn has_secrets(ui: &WebUi, admin: &Principal, prefix: &str) -> Result<bool, AppError> {
    let query = ListQuery { prefix: prefix.to_owned(), contains: String::new(), after: None, limit: 1 };
    Ok(!ui.secrets.list(admin, &query)?.secrets.is_empty())
}
