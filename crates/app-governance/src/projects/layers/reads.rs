//! Tells a client that reads a secret which environment the secret belongs to, and which layers the client must merge
//! with it.

use hyperion_vault_app::access::layers::reach;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::secrets::environments::{can_be_undeleted, project_row};
use hyperion_vault_core::auth::ClusterSetting;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, SecretPermit};
use hyperion_vault_core::project::{Environment, Layer, Project, Reach};
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_core::time::Timestamp;

use crate::projects::{EnvironmentOfSecret, LayerSummary, Projects};

impl Projects {
    /// Returns what the environment's roles may access: the environment itself, and its layers that are in force.
    pub fn reach(
        &self,
        view: &View,
        project: &Project,
        environment: &Environment,
    ) -> Result<Reach, AppError> {
        reach(view, &self.grants, project, environment)
    }

    /// Returns the environment of the permit's secret, if it has one. A preview also inherits the map of its environment.
    pub fn environment_of(&self, permit: &SecretPermit) -> Result<Option<EnvironmentOfSecret>, AppError> {
        let view = self.replica.view();
        let name = permit.name_for(Operation::Read)?;
        let Some(row) = project_row(&view, name)? else { return Ok(None) };
        let ClusterSetting::Project(project) = &row.setting else { return Ok(None) };
        let Some(environment) = project.environment_at(name) else {
            let Some(found) = missing_map_above(&view, project, name, self.replica.now(&view)?)? else {
                return Ok(None);
            };
            return Ok(self.grants.verified(Some(row))?.map(|_| found));
        };
        let mut layers = Projects::layers_of(&view, environment, &self.reach(&view, project, environment)?)?;
        let own = project.path_of(&environment.name).map_err(AppError::internal)?;
        let has_previews = environment.previews.is_some();
        let exists = own == *name || secrets::exists(&*view, &own)?;
        let is_deleted = !exists && can_be_undeleted(&view, &own)?;
        if has_previews && own != *name && (exists || is_deleted) {
            layers.push(LayerSummary { path: own.to_string(), is_folder: false, is_lost: is_deleted });
        }
        let found = EnvironmentOfSecret {
            project: project.folder.to_string(),
            environment: environment.name.to_string(),
            id: Some(project.id_of(environment)),
            layers,
            expand: project.expand.is_some(),
            mask: project.mask.is_some(),
            has_map: has_previews || exists || is_deleted,
            has_renames: project.renames.is_some(),
        };
        Ok(self.grants.verified(Some(row))?.map(|_| found))
    }

    pub(in crate::projects) fn layers_of(
        view: &View,
        environment: &Environment,
        reach: &Reach,
    ) -> Result<Vec<LayerSummary>, AppError> {
        let summarize = |layer: &Layer| -> Result<LayerSummary, AppError> {
            let found = reach.layers.iter().find(|place| place.path == layer.path);
            // The variables of an environment that has both a map and a folder are those of the map, even if it was deleted.
            let has_map = found.is_some() && secrets::exists(&**view, &layer.path)?;
            let is_folder = !has_map
                && found.is_some_and(|place| place.is_folder)
                && !can_be_undeleted(view, &layer.path)?;
            let scope = secrets::Scope { mount: layer.path.mount(), prefix: &format!("{}/", layer.path) };
            let is_lost =
                if is_folder { secrets::page(&**view, scope, None, 1)?.is_empty() } else { !has_map };
            Ok(LayerSummary { path: layer.path.to_string(), is_folder, is_lost })
        };
        environment.layers().iter().map(summarize).collect()
    }
}

/// Returns the environment above `name`, if its map is missing.
///
/// A client that does not find the map `shop/prod` tries the folder `shop/prod/`. This answer tells it that the secrets
/// in that folder are not the environment's variables.
fn missing_map_above(
    view: &View,
    project: &Project,
    name: &SecretName,
    now: Timestamp,
) -> Result<Option<EnvironmentOfSecret>, AppError> {
    let rest = name.as_qualified().strip_prefix(project.folder.as_qualified());
    let above = rest.and_then(|rest| project.environment(rest.strip_prefix('/')?.split_once('/')?.0));
    let Some(environment) = above else { return Ok(None) };
    let map = project.path_of(&environment.name).map_err(AppError::internal)?;
    let is_missing = secrets::get(&**view, &map)?.is_none_or(|secret| !secret.is_readable(now));
    Ok(is_missing.then(|| EnvironmentOfSecret {
        project: project.folder.to_string(),
        environment: environment.name.to_string(),
        has_map: true,
        ..EnvironmentOfSecret::default()
    }))
}
