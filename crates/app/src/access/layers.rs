//! Looks up the layers that are in force for an environment.

use hyperion_vault_core::auth::ClusterSetting;
use hyperion_vault_core::project::{Environment, Project, Reach};

use crate::error::AppError;
use crate::ports::View;
use crate::secrets::environments::project_row;
use crate::state::grants::GrantVerifier;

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
