//! Decides when the ID of an environment is random, stored and shown.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::project::{ENVIRONMENT_IDS_SINCE, Environment, EnvironmentId, Project};
use hyperion_vault_core::state::table::{deleted_roles, meta, roles};

use super::named_at;
use super::plan::Planner;

impl Planner<'_, '_> {
    /// Returns a random ID for a new environment, if an earlier one may have had the ID that follows from its `write_role`.
    pub(super) fn new_id(
        &self,
        project: &Project,
        write_role: &RoleName,
    ) -> Result<Option<EnvironmentId>, AppError> {
        let Some(named_at) = named_at(self.view, &project.folder)? else { return Ok(None) };
        let rows = &**self.view;
        let created_at = project.renames.iter().flatten().find_map(|it| it.named_at).unwrap_or(named_at);
        let is_unused = roles::get(rows, write_role)?.is_none()
            && deleted_roles::get(rows, write_role)?.is_none()
            && deleted_roles::complete_since(rows)?.is_some_and(|since| since <= created_at);
        Ok((!is_unused).then(|| {
            let mut id = [0; 16];
            self.projects.entropy.fill(&mut id);
            EnvironmentId::from_bytes(id)
        }))
    }
}

/// Returns the record with only the IDs that must be stored, and that the cluster can store.
pub(super) fn as_stored(view: &View, project: &Project) -> Result<Project, AppError> {
    let mut stored = project.clone();
    stored.omit_derived_ids();
    if !are_permanent(view)? {
        stored.environments.iter_mut().for_each(|environment| environment.id = None);
    }
    Ok(stored)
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
