//! Looks up the project of a secret, and the layers that are in force for an environment.

use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::project::{Environment, Project, Reach};
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};

use crate::error::AppError;
use crate::ports::View;
use crate::state::grants::GrantVerifier;

/// Returns the unverified row of the project that contains `name`.
pub fn project_row(view: &View, name: &SecretName) -> Result<Option<StoredSetting>, AppError> {
    let text = name.as_str();
    for folder in text.match_indices('/').filter_map(|(end, _)| text.get(..end)) {
        let folder = SecretName::parse(folder).map(|folder| folder.in_mount(name.mount()));
        let Some(row) = folder.ok().as_ref().and_then(Project::row_name) else { break };
        if let Some(found) =
            cluster_settings::get(&**view, &Project::namespace(), SettingKind::Project, &row)?
        {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Like [`Project::reach`], for the stored projects. One whose row was altered shares nothing.
pub fn reach(
    view: &View,
    grants: &GrantVerifier,
    project: &Project,
    environment: &Environment,
) -> Result<Reach, AppError> {
    let mut sources = Vec::new();
    for layer in environment.layers().iter().filter(|layer| layer.project != project.id) {
        if let Some(row) = project_row(view, &layer.path)?
            && let Some(ClusterSetting::Project(source)) = grants.authentic(row)?.map(|row| row.setting)
        {
            sources.push(*source);
        }
    }
    project.reach(environment, &sources).map_err(AppError::internal)
}
