//! Tells clients which layers to merge.

use hyperion_vault_app::access::layers::{project_row, reach};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_core::auth::ClusterSetting;
use hyperion_vault_core::policy::{Operation, SecretPermit};
use hyperion_vault_core::project::{Environment, Layer, Project, Reach};
use hyperion_vault_core::state::table::secrets;

use crate::projects::{Inherited, LayerSummary, Projects};

impl Projects {
    pub fn reach(
        &self,
        view: &View,
        project: &Project,
        environment: &Environment,
    ) -> Result<Reach, AppError> {
        reach(view, &self.grants, project, environment)
    }

    /// Returns what the permit's secret inherits, if anything. A preview also inherits the map of its environment.
    pub fn inherited_by(&self, permit: &SecretPermit) -> Result<Option<Inherited>, AppError> {
        let view = self.replica.view();
        let name = permit.name_for(Operation::Read)?;
        let Some(row) = project_row(&view, name)? else { return Ok(None) };
        let ClusterSetting::Project(project) = &row.setting else { return Ok(None) };
        let Some(environment) = project.environment_at(name) else { return Ok(None) };
        let mut layers = self.layers_of(&view, project, environment)?;
        let own = project.path_of(&environment.name).map_err(AppError::internal)?;
        if environment.previews.is_some() && own != *name && secrets::exists(&*view, &own)? {
            layers.push(LayerSummary { path: own.to_string(), is_folder: false, is_lost: false });
        }
        if layers.is_empty() {
            return Ok(None);
        }
        let inherited = Inherited {
            project: project.folder.to_string(),
            environment: environment.name.to_string(),
            layers,
        };
        Ok(self.grants.verified(Some(row))?.map(|_| inherited))
    }

    pub(in crate::projects) fn layers_of(
        &self,
        view: &View,
        project: &Project,
        environment: &Environment,
    ) -> Result<Vec<LayerSummary>, AppError> {
        let in_force = self.reach(view, project, environment)?.layers;
        let summarize = |layer: &Layer| -> Result<LayerSummary, AppError> {
            let found = in_force.iter().find(|place| place.path == layer.path);
            // The variables of an environment that has both a map and a folder are those of the map.
            let has_map = found.is_some() && secrets::exists(&**view, &layer.path)?;
            let is_folder = !has_map && found.is_some_and(|place| place.is_folder);
            let scope = secrets::Scope { mount: layer.path.mount(), prefix: &format!("{}/", layer.path) };
            let is_lost =
                if is_folder { secrets::page(&**view, scope, None, 1)?.is_empty() } else { !has_map };
            Ok(LayerSummary { path: layer.path.to_string(), is_folder, is_lost })
        };
        environment.layers().iter().map(summarize).collect()
    }
}
