//! Decides whether the IDs of environments are stored and shown.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_core::project::{ENVIRONMENT_IDS_SINCE, Environment, EnvironmentId, Project};
use hyperion_vault_core::state::table::meta;

/// Omits the IDs while a node of an earlier release could drop them by rewriting the record.
pub(super) fn as_stored(view: &View, project: &Project) -> Result<Project, AppError> {
    Ok(if are_permanent(view)? { project.clone() } else { project.without_ids() })
}

/// Returns the ID on which clients can rely.
pub(super) fn shown(
    view: &View,
    project: &Project,
    environment: &Environment,
) -> Result<Option<EnvironmentId>, AppError> {
    Ok(are_permanent(view)?.then(|| project.id_of(environment)))
}

fn are_permanent(view: &View) -> Result<bool, AppError> {
    Ok(meta::feature_level(&**view)? >= ENVIRONMENT_IDS_SINCE)
}
