//! Finds the values that the sides inherit from their recorded layers.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::OpenedSecret;
use hyperion_vault_app::secrets::resolved::{self, Form, OpenedSource, Source, SourceSecret};
use hyperion_vault_core::secret::SecretFormat;
use hyperion_vault_formats::resolve::{Inputs, KEEP_CASE, inspect};
use hyperion_vault_formats::{Variables, variable_for_key};
use hyperion_vault_pipeline::Call;
use hyperion_vault_projects::{ListedPreview, ProjectSummary};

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

/// As much of a source as the user may read.
struct Readable {
    opened: OpenedSource,
    is_complete: bool,
}

impl Recorded {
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

    /// Returns the layers of the environment or preview that a side is in, and then that itself. Without a layer, it
    /// returns nothing.
    fn sources_of(&self, ui: &WebUi, side: &Location) -> Result<Vec<Source>, AppError> {
        let Ok(name) = side.secret("") else { return Ok(Vec::new()) };
        let folder = self.root.secret(&self.summary.name)?;
        let view = ui.projects.replica.view();
        let all = ui.projects.all(&view)?;
        let project = all.iter().find(|project| project.folder == folder);
        let Some((project, environment)) = project.and_then(|it| Some((it, it.environment_at(&name)?)))
        else {
            return Ok(Vec::new());
        };
        let preview = resolved::environment_named(project, &name).and_then(|(_, preview)| preview);
        let sources = resolved::sources(&view, &ui.projects.grants, project, environment, preview)?;
        Ok(if sources.len() > 1 { sources } else { Vec::new() })
    }

    async fn read(
        &self,
        ui: &WebUi,
        sources: Vec<&Source>,
        call: &mut Call,
    ) -> Result<Vec<Readable>, HandlerError> {
        let mut members = Vec::new();
        for source in &sources {
            members.push(self.secrets_of(ui, source).await?);
        }
        let mut stored = self.open(ui, &members.concat(), Purpose::Compare, call).await?;
        let mut all = Vec::new();
        for (source, places) in sources.into_iter().zip(members) {
            let mut secrets = Vec::new();
            for OpenedSecret { secret, payload, .. } in places.iter().filter_map(|place| stored.take(place)) {
                let keeps_case = source.form == Form::Folder
                    && ui
                        .secrets
                        .describe(secret.clone())?
                        .settings
                        .custom_metadata
                        .iter()
                        .any(|it| it == KEEP_CASE);
                secrets.push(SourceSecret { secret, payload, keeps_case });
            }
            // A folder that seems empty is one that the user may not list.
            let is_complete = !places.is_empty() && secrets.len() == places.len();
            all.push(Readable { opened: OpenedSource { source: source.clone(), secrets }, is_complete });
        }
        Ok(all)
    }

    async fn secrets_of(&self, ui: &WebUi, source: &Source) -> Result<Vec<Place>, AppError> {
        Ok(match source.form {
            Form::Lost(_) => Vec::new(),
            Form::Map | Form::Login { .. } => vec![Place::new(0, source.path.as_str(), "")],
            Form::Folder => {
                let listed = ui.list_visible(&self.root.user, &format!("{}/", source.path.as_str())).await?;
                listed.iter().map(|secret| Place::new(0, secret.name.as_str(), "")).collect()
            }
        })
    }
}

struct Layer {
    path: String,
    /// Relative to the project, unless it is outside.
    label: String,
    /// The side that shows the layer itself.
    side: Option<usize>,
    is_login: bool,
    /// The names of its readable secrets.
    secrets: BTreeSet<String>,
}

/// Where a variable that some layer has gets its value.
struct Origin {
    /// `None` if the environment overrides its layers.
    layer: Option<usize>,
    /// The value's place in the mount.
    stored: Place,
}

/// What one side inherits.
#[derive(Default)]
struct Stack {
    layers: Vec<usize>,
    origins: BTreeMap<String, Origin>,
}

#[derive(Default)]
pub(super) struct Inheritance {
    layers: Vec<Layer>,
    stacks: Vec<Stack>,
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
        let stacks = sides.iter().map(|side| project.sources_of(ui, side)).collect::<Result<Vec<_>, _>>()?;
        let mut distinct = Vec::new();
        for source in stacks.iter().flatten() {
            distinct.extend((!distinct.contains(&source)).then_some(source));
        }
        let all = project.read(ui, distinct, call).await?;
        let mut found = Inheritance::default();
        for (side, sources) in sides.iter().zip(&stacks) {
            let readable =
                sources.iter().filter_map(|source| all.iter().find(|it| it.opened.source == *source));
            let readable = Vec::from_iter(readable);
            let mut stack = Stack::default();
            if let Some((own, layers)) = readable.split_last() {
                stack.layers = layers.iter().map(|layer| found.index_of(project, layer, sides)).collect();
                stack.origins = origins(side.mount(), &readable, &stack.layers)?;
                found.warn_of_overrides(own, &stack, &side.name);
            }
            found.stacks.push(stack);
        }
        Ok(found)
    }

    /// Adds the layer unless another side has it too.
    fn index_of(&mut self, project: &Recorded, layer: &Readable, sides: &[Location]) -> usize {
        let OpenedSource { source, secrets } = &layer.opened;
        let path = source.path.as_str();
        if let Some(known) = self.layers.iter().position(|known| known.path == path) {
            return known;
        }
        if source.is_lost() {
            self.warnings.push(format!(
                "The layer {path} is missing or no longer shared with this project, so “hyperion-vault run” fails. An owner can remove the layer."
            ));
        } else if !layer.is_complete {
            self.warnings.push(format!(
                "The layer {path} could not be read, so inherited keys may appear as missing."
            ));
        }
        self.layers.push(Layer {
            path: path.to_owned(),
            label: relative_name(path, &project.summary.name).unwrap_or(path).to_owned(),
            side: sides.iter().position(|side| side.mount() == project.root.mount() && side.name == path),
            is_login: matches!(source.form, Form::Login { .. }),
            secrets: secrets.iter().map(|it| it.secret.name.as_str().to_owned()).collect(),
        });
        self.layers.len() - 1
    }

    /// The side `shown` need not have every secret of a folder environment.
    fn warn_of_overrides(&mut self, own: &Readable, stack: &Stack, shown: &str) {
        if own.opened.source.form != Form::Folder {
            return;
        }
        if !own.is_complete {
            let path = own.opened.source.path.as_str();
            self.warnings
                .push(format!("Some secrets in {path} could not be read, and may override inherited keys."));
        }
        for (variable, Origin { layer, stored }) in &stack.origins {
            if layer.is_none() && stored.name != shown && relative_name(&stored.name, shown).is_none() {
                self.warnings.push(format!("{} overrides the inherited {variable}.", stored.name));
            }
        }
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

    pub(super) fn is_login(&self, layer: usize) -> bool {
        self.layers.get(layer).is_some_and(|layer| layer.is_login)
    }

    /// Returns the variables whose value a side gets from a layer that no side shows.
    fn unshown(&self) -> impl Iterator<Item = (&String, &Place)> {
        let all = self.stacks.iter().flat_map(|stack| &stack.origins);
        let unshown = all.filter(|(_, origin)| origin.layer.is_some_and(|layer| !self.is_shown(layer)));
        unshown.map(|(variable, origin)| (variable, &origin.stored))
    }

    /// Returns a row for each of the [unshown](Self::unshown) variables.
    pub(super) fn further_rows(&self) -> impl Iterator<Item = Place> {
        self.unshown().map(|(variable, stored)| {
            let is_key = self::variable("", &stored.key) == *variable;
            Place::new(0, "", if is_key { &stored.key } else { variable })
        })
    }

    /// Returns the [unshown](Self::unshown) variables, except those that have one of the `rows`.
    pub(super) fn further_variables(&self, rows: &[ComparisonRow]) -> BTreeSet<&String> {
        let listed = BTreeSet::from_iter(rows.iter().map(|row| variable(&row.name, &row.key)));
        self.unshown().map(|(variable, _)| variable).filter(|name| !listed.contains(*name)).collect()
    }

    /// Clears the cells that lack a map but inherit one of that name, so that the row is split into its keys.
    pub(super) fn mark_inherited_map(&self, row: &mut ComparisonRow) {
        for (cell, stack) in row.cells.iter_mut().zip(&self.stacks) {
            let mut layers = stack.layers.iter().filter_map(|at| self.layers.get(*at));
            if cell.is_missing() && layers.any(|layer| layer.secrets.contains(&join(&layer.path, &row.name)))
            {
                *cell = Cell::Unset { may_set: false };
            }
        }
    }

    fn origin(&self, cell: &Place) -> Option<&Origin> {
        self.stacks.get(cell.side)?.origins.get(&variable(&cell.name, &cell.key))
    }

    /// Returns the index of the layer that supplies a cell, and the value's place in the mount.
    pub(super) fn source(&self, cell: &Place) -> Option<(usize, &Place)> {
        self.origin(cell).and_then(|origin| Some((origin.layer?, &origin.stored)))
    }

    /// Reclassifies the missing cells that inherit a value, or that are not expected to have one.
    pub(super) fn apply(&self, rows: &mut [ComparisonRow]) {
        for side in 0..self.stacks.len() {
            for row in &mut *rows {
                let (copy_from, may_set) = match row.cells.get(side) {
                    Some(&Cell::Missing { copy_from, may_set }) => (copy_from, may_set),
                    Some(&Cell::Unset { may_set }) => (None, may_set),
                    _ => continue,
                };
                let new = match self.origin(&row.place(&side)).map(|origin| origin.layer) {
                    // `DB_HOST` overrides `db.host`, which is another row.
                    Some(None) => Cell::Unset { may_set: false },
                    Some(Some(layer)) => Cell::Inherited { layer, value: self.number(layer, row) },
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

/// Resolves one environment. `layers` has the index of each of its `sources` but the last.
fn origins(
    mount: &str,
    sources: &[&Readable],
    layers: &[usize],
) -> Result<BTreeMap<String, Origin>, AppError> {
    let mut inputs = Vec::new();
    let mut secrets = BTreeMap::new();
    for (at, Readable { opened, .. }) in sources.iter().copied().enumerate() {
        // The editor shows references as they are stored.
        inputs.extend(resolved::inputs(slice::from_ref(opened), false)?);
        for SourceSecret { secret, .. } in &opened.secrets {
            secrets.insert(secret.name.as_str(), (layers.get(at).copied(), secret.format));
        }
    }
    let inputs = Inputs::new(mount, &inputs);
    let (resolved, _) = inspect(&inputs, &[]);
    let origins = resolved.variables().iter().filter_map(|variable| {
        let (layer, format) = *secrets.get(variable.source)?;
        let key = if format == SecretFormat::Opaque { "" } else { &variable.field };
        let origin = Origin { layer, stored: Place::new(0, variable.source, key) };
        (layer.is_some() || !variable.overridden.is_empty()).then(|| (variable.name.to_string(), origin))
    });
    Ok(origins.collect())
}

/// Returns the variable of a row. A name that cannot be one stands for itself.
fn variable(name: &str, key: &str) -> String {
    match key {
        "" => Variables::default().for_secret(name).unwrap_or_else(|_| name.to_owned()),
        key => variable_for_key(key).map_or_else(|| key.to_owned(), String::from),
    }
}
