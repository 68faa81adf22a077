//! Finds the values that the sides inherit from their recorded layers.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app_governance::projects::{
    EnvironmentSummary, LayerSummary, ListedPreview, ProjectSummary,
};
use hyperion_vault_core::secret::SecretFormat;
use hyperion_vault_formats::Variables;
use hyperion_vault_pipeline::Call;

use super::stored::{Purpose, Stored};
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::locate::Location;
use crate::listing::{join, relative_name};
use crate::view::{Cell, ComparisonRow, Place};

/// A recorded project, with the root of its mount.
pub(super) struct Recorded {
    pub(super) summary: ProjectSummary,
    pub(super) previews: Vec<ListedPreview>,
    pub(super) root: Location,
}

impl Recorded {
    /// Returns the layers below `path`, lowest first. A preview also inherits the map of its environment.
    pub(super) fn layers_of(&self, path: &str) -> Vec<LayerSummary> {
        let environments = &self.summary.environments;
        if let Some(environment) = environments.iter().find(|it| it.path == path) {
            return environment.layers.clone();
        }
        let parent = environments.iter().find(|it| it.is_folder && relative_name(path, &it.path).is_some());
        let Some(parent) = parent else { return Vec::new() };
        let mut layers = parent.layers.clone();
        if parent.has_previews {
            layers.push(LayerSummary { path: parent.path.clone(), is_folder: false, is_lost: false });
        }
        layers
    }

    /// Returns the environment at or above `path` whose variables are spread over a folder.
    pub(super) fn folder_of(&self, path: &str) -> Option<&EnvironmentSummary> {
        let mut folders = self.summary.environments.iter().filter(|it| it.is_folder && !it.has_previews);
        folders.find(|it| it.path == path || relative_name(path, &it.path).is_some())
    }

    /// Decrypts secrets by their names in the mount.
    pub(super) async fn open(
        &self,
        ui: &WebUi,
        places: &[Place],
        purpose: Purpose,
        call: &mut Call,
    ) -> Result<Stored<'_>, HandlerError> {
        Stored::load(ui, slice::from_ref(&self.root), places, purpose, call).await
    }

    /// Returns where in the mount each variable is stored, and whether every secret could be read.
    async fn variables_of(
        &self,
        ui: &WebUi,
        layer: &LayerSummary,
        call: &mut Call,
    ) -> Result<(BTreeMap<String, Place>, bool), HandlerError> {
        let places = self.secrets_of(ui, layer).await?;
        let stored = self.open(ui, &places, Purpose::Compare, call).await?;
        let mut variables = BTreeMap::new();
        let mut is_complete = true;
        for place in &places {
            let secret = stored.get(place)?;
            is_complete &= secret.opened.is_some();
            let is_login =
                secret.opened.as_ref().is_some_and(|it| it.secret.format == SecretFormat::UserPass);
            for key in secret.values.keys() {
                let name = if is_login {
                    variable(&format!("{}_{key}", place.name), "")
                } else {
                    variable(&place.name, key)
                };
                variables.insert(name, Place::new(0, &place.name, key));
            }
        }
        Ok((variables, is_complete))
    }

    async fn secrets_of(&self, ui: &WebUi, layer: &LayerSummary) -> Result<Vec<Place>, AppError> {
        if layer.is_lost {
            return Ok(Vec::new());
        }
        if !layer.is_folder {
            return Ok(vec![Place::new(0, &layer.path, "")]);
        }
        let listed = ui.list_visible(&self.root.user, &format!("{}/", layer.path)).await?;
        Ok(listed.iter().map(|secret| Place::new(0, secret.name.as_str(), "")).collect())
    }
}

struct Layer {
    path: String,
    /// Relative to the project, unless another one shares it.
    label: String,
    /// The side that shows the layer itself.
    side: Option<usize>,
    /// Where in the mount each variable is stored.
    variables: BTreeMap<String, Place>,
}

#[derive(Default)]
pub(super) struct Inheritance {
    layers: Vec<Layer>,
    /// The indexes of each side's layers, lowest first.
    stacks: Vec<Vec<usize>>,
    /// The variables that any secret in a side's folder environment sets, with the index of the side.
    overrides: BTreeSet<(usize, String)>,
    /// Names the layers and overrides whose values are not shown.
    pub(super) warnings: Vec<String>,
}

impl Inheritance {
    pub(super) async fn load(
        ui: &WebUi,
        project: &Recorded,
        sides: &[Location],
        call: &mut Call,
    ) -> Result<Inheritance, HandlerError> {
        let mut found = Inheritance::default();
        for (at, side) in sides.iter().enumerate() {
            let mut stack = Vec::new();
            let is_in_mount = side.mount() == project.root.mount();
            for layer in if is_in_mount { project.layers_of(&side.name) } else { Vec::new() } {
                let known = found.layers.iter().position(|known| known.path == layer.path);
                stack.push(known.unwrap_or(found.layers.len()));
                if known.is_none() {
                    found.add(ui, project, &layer, sides, call).await?;
                }
            }
            let inherits = !stack.is_empty();
            found.stacks.push(stack);
            if inherits {
                found.add_overrides(ui, project, at, &side.name, call).await?;
            }
        }
        Ok(found)
    }

    /// The rows need not show every key of a folder environment, so its secrets are read too.
    async fn add_overrides(
        &mut self,
        ui: &WebUi,
        project: &Recorded,
        side: usize,
        path: &str,
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        let Some(folder) = project.folder_of(path) else { return Ok(()) };
        let own = LayerSummary { path: folder.path.clone(), is_folder: true, is_lost: false };
        let (variables, is_complete) = project.variables_of(ui, &own, call).await?;
        if !is_complete {
            self.warnings.push(format!(
                "Some secrets in {} could not be read, and may override inherited keys.",
                own.path
            ));
        }
        for (variable, stored) in variables {
            let is_shown = stored.name == path || relative_name(&stored.name, path).is_some();
            if !is_shown && self.source(&Place::new(side, "", &variable)).is_some() {
                self.warnings.push(format!("{} overrides the inherited {variable}.", stored.name));
            }
            self.overrides.insert((side, variable));
        }
        Ok(())
    }

    async fn add(
        &mut self,
        ui: &WebUi,
        project: &Recorded,
        layer: &LayerSummary,
        sides: &[Location],
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        let path = &layer.path;
        let (variables, is_complete) = project.variables_of(ui, layer, call).await?;
        if layer.is_lost {
            self.warnings.push(format!(
                "The layer {path} is missing or no longer shared with this project, so “hyperion-vault run” fails. An owner can remove the layer."
            ));
        } else if !is_complete {
            self.warnings.push(format!(
                "The layer {path} could not be read, so inherited keys may appear as missing."
            ));
        }
        self.layers.push(Layer {
            path: path.clone(),
            label: relative_name(path, &project.summary.name).unwrap_or(path).to_owned(),
            side: sides.iter().position(|side| side.mount() == project.root.mount() && side.name == *path),
            variables,
        });
        Ok(())
    }

    pub(super) fn labels(&self) -> Vec<String> {
        self.layers.iter().map(|layer| layer.label.clone()).collect()
    }

    pub(super) fn is_layer(&self, side: usize) -> bool {
        self.layers.iter().any(|layer| layer.side == Some(side))
    }

    pub(super) fn is_shown(&self, layer: usize) -> bool {
        self.layers.get(layer).is_some_and(|layer| layer.side.is_some())
    }

    /// Returns a row for each variable of the layers that no side shows.
    pub(super) fn further_rows(&self) -> impl Iterator<Item = Place> {
        let hidden = self.layers.iter().filter(|layer| layer.side.is_none());
        hidden.flat_map(|layer| &layer.variables).map(|(variable, stored)| {
            let is_key = self::variable("", &stored.key) == *variable;
            Place::new(0, "", if is_key { &stored.key } else { variable })
        })
    }

    /// Returns the variables of the layers that no side shows, except those that have one of the `rows`.
    pub(super) fn further_variables(&self, rows: &[ComparisonRow]) -> BTreeSet<&String> {
        let listed = BTreeSet::from_iter(rows.iter().map(|row| variable(&row.name, &row.key)));
        let hidden = self.layers.iter().filter(|layer| layer.side.is_none());
        hidden.flat_map(|layer| layer.variables.keys()).filter(|name| !listed.contains(*name)).collect()
    }

    /// Clears the cells that lack a map but inherit one of that name, so that the row is split into its keys.
    pub(super) fn mark_inherited_map(&self, row: &mut ComparisonRow) {
        for (cell, stack) in row.cells.iter_mut().zip(&self.stacks) {
            let has_map = |layer: &Layer| {
                let name = join(&layer.path, &row.name);
                layer.variables.values().any(|stored| stored.name == name)
            };
            if cell.is_missing() && stack.iter().filter_map(|at| self.layers.get(*at)).any(has_map) {
                *cell = Cell::Unset { may_set: false };
            }
        }
    }

    /// Returns the index of the layer that supplies a cell without a value of its own, and the value's place in the mount.
    pub(super) fn source(&self, cell: &Place) -> Option<(usize, &Place)> {
        let variable = variable(&cell.name, &cell.key);
        let mut stack = self.stacks.get(cell.side)?.iter().rev();
        stack.find_map(|at| Some((*at, self.layers.get(*at)?.variables.get(&variable)?)))
    }

    /// Reclassifies the missing cells that inherit a value, or that are not expected to have one.
    pub(super) fn apply(&self, rows: &mut [ComparisonRow]) {
        for side in 0..self.stacks.len() {
            let own = rows.iter().filter(|row| matches!(row.cells.get(side), Some(Cell::Value(_))));
            let own = BTreeSet::from_iter(own.map(|row| variable(&row.name, &row.key)));
            for row in &mut *rows {
                let (copy_from, may_set) = match row.cells.get(side) {
                    Some(&Cell::Missing { copy_from, may_set }) => (copy_from, may_set),
                    Some(&Cell::Unset { may_set }) => (None, may_set),
                    _ => continue,
                };
                let name = variable(&row.name, &row.key);
                let is_overridden = own.contains(&name) || self.overrides.contains(&(side, name));
                let new = match self.source(&row.place(&side)) {
                    // `DB_HOST` overrides `db.host`, which is another row.
                    Some(_) if is_overridden => Cell::Unset { may_set: false },
                    Some((layer, _)) => Cell::Inherited { layer, value: self.number(layer, row) },
                    None if self.is_layer(side) => Cell::Unset { may_set },
                    None => Cell::Missing { copy_from, may_set },
                };
                if let Some(cell) = row.cells.get_mut(side) {
                    *cell = new;
                }
            }
        }
    }

    /// The value of a layer that is no side was not compared, so it gets a number that no side has.
    fn number(&self, layer: usize, row: &ComparisonRow) -> usize {
        match self.layers.get(layer).and_then(|layer| row.cells.get(layer.side?)) {
            Some(Cell::Value(number)) => usize::from(*number),
            _ => row.cells.len() + layer,
        }
    }
}

/// Layers override each other by variable. A name that cannot be one stands for itself.
fn variable(name: &str, key: &str) -> String {
    match key {
        "" => Variables::default().for_secret(name).unwrap_or_else(|_| name.to_owned()),
        key => Variables::default().for_key(key).unwrap_or_else(|_| key.to_owned()),
    }
}
