//! Tells clients which layers to merge, and when they have taken one away.

use hyperion_vault_app::access::layers::{project_row, reach};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_core::auth::ClusterSetting;
use hyperion_vault_core::name::SecretName;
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
        let mut layers = Projects::layers_of(&view, environment, &self.reach(&view, project, environment)?)?;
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

    /// Tells the caller who has just deleted or moved `name` if a layer went with it.
    pub fn notify_of_lost_layer(&self, name: &SecretName) {
        // The change has been made, so a failed check must not fail the request.
        if let Ok(Some(layer)) = lost_layer(&self.replica.view(), name) {
            request::notify(format!(
                "{layer} was a layer; programs that inherit it will fail to start until it is back, or an owner \
                 removes the layer"
            ));
        }
    }

    pub(in crate::projects) fn layers_of(
        view: &View,
        environment: &Environment,
        reach: &Reach,
    ) -> Result<Vec<LayerSummary>, AppError> {
        let summarize = |layer: &Layer| -> Result<LayerSummary, AppError> {
            let found = reach.layers.iter().find(|place| place.path == layer.path);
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

/// Returns the layer that held `name`, if it has no secret left. The row is not verified, because a notice grants nothing.
fn lost_layer(view: &View, name: &SecretName) -> Result<Option<SecretName>, AppError> {
    let Some(row) = project_row(view, name)? else { return Ok(None) };
    let ClusterSetting::Project(project) = &row.setting else { return Ok(None) };
    let Some(layer) = project.environment_at(name).filter(|it| project.is_layer(it)) else { return Ok(None) };
    let path = project.path_of(&layer.name).map_err(AppError::internal)?;
    let prefix = format!("{path}/");
    let scope = secrets::Scope { mount: path.mount(), prefix: &prefix };
    let remains = secrets::exists(&**view, &path)?
        || (layer.is_folder && !secrets::page(&**view, scope, None, 1)?.is_empty());
    Ok((!remains).then_some(path))
}
