//! Keeps the lists of layers flat: an environment also lists the layers of its layers.
//!
//! Owners add and remove *direct* layers. The *indirect* ones follow from those, and are derived again after every change,
//! in every project that it reaches. Each needs the same consent as a direct one, because the environment's roles read it.

use std::collections::BTreeSet;

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::project::{ENVIRONMENT_LAYERS_MAX, Environment, Layer, Project, ProjectId};
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::WHOLE_ENVIRONMENTS_SINCE;
use hyperion_vault_core::state::table::meta;

use super::follow::{is_among, repaired_by};
use crate::plan::{Planner, parse_environment};
use crate::{Change, LayersChange, project_argument};

/// Each round carries a change one level further. Only a cycle could need more.
const ROUNDS_MAX: usize = 2 * ENVIRONMENT_LAYERS_MAX;

/// An environment, and the records of all projects at the same time.
#[derive(Clone, Copy)]
pub(super) struct Inheritor<'p> {
    pub(super) all: &'p [Project],
    pub(super) project: &'p Project,
    pub(super) environment: &'p Environment,
}

/// The new list of one environment.
struct Relisted {
    project: ProjectId,
    path: SecretName,
    layers: Vec<Layer>,
    /// The new indirect layers that are not shared with its project.
    unshared: Vec<Layer>,
}

impl Planner<'_, '_> {
    /// Derives the indirect layers in `all`, the records after a change to the project `own`.
    pub(super) fn flatten(
        &mut self,
        before: &[Project],
        all: &mut [Project],
        own: ProjectId,
        change: &Change,
    ) -> Result<(), AppError> {
        let repaired = repaired_by(change);
        let mut changed = BTreeSet::from([own]);
        for _ in 0..ROUNDS_MAX {
            let mut lists = Vec::new();
            for new in reached(all, &changed) {
                let is_repaired = new.project.id == own && is_among(new.environment, repaired);
                lists.extend(new.relist(new.at(before), is_repaired)?);
            }
            if lists.is_empty() {
                return self.finish_flattening(before, all, &changed, change);
            }
            for list in lists {
                self.obtain_consent(all, &list, !repaired.is_empty())?;
                changed.extend(list.unshared.iter().map(|layer| layer.project).chain([list.project]));
                if let Some(environment) = environment_mut(all, list.project, &list.path) {
                    environment.set_layers(list.layers);
                }
            }
        }
        Err(AppError::Conflict("the layers would form a cycle; remove one of them first".to_owned()))
    }

    /// Shares the new layers with the environment's project, if the caller is adding a layer and manages both sides.
    fn obtain_consent(
        &mut self,
        all: &mut [Project],
        list: &Relisted,
        is_adding: bool,
    ) -> Result<(), AppError> {
        let Some(receiver) = all.iter().find(|it| it.id == list.project).map(|it| it.folder.clone()) else {
            return Ok(());
        };
        let mut commands = Vec::new();
        for layer in &list.unshared {
            let Some(command) = self.share_command(all, layer) else {
                return Err(AppError::Conflict(format!(
                    "{} would inherit {} through another layer, but it no longer exists; the owners of that layer must \
                     remove it first",
                    list.path, layer.path
                )));
            };
            if !(is_adding && self.controls(all, &layer.path)? && self.controls(all, &list.path)?) {
                commands.push(format!("`{}`", command.option("--with", &receiver)));
            } else if layer.prefix.is_some() {
                let secret = self.login_to_share(all, &layer.path)?;
                let project = all.iter_mut().find(|it| it.id == list.project);
                project.map(|project| self.share_login(project, &secret)).transpose()?;
            } else if let Some(source) = environment_mut(all, layer.project, &layer.path) {
                self.share_environment(source, &layer.path, list.project, &receiver)?;
            }
        }
        if commands.is_empty() {
            return Ok(());
        }
        Err(AppError::Conflict(format!(
            "{} would also inherit the layers of its layers, and not all of those are shared with {receiver}; their owners \
             must first run {}",
            list.path,
            commands.join(" and ")
        )))
    }

    /// Returns the start of the command that shares or withdraws a layer, unless it is an environment that is gone.
    fn share_command(&self, all: &[Project], layer: &Layer) -> Option<ShellCommand> {
        let command = ShellCommand::new("project share");
        if layer.prefix.is_some() {
            return Some(command.arg(self.full_path(&layer.path)));
        }
        let (project, environment) = source(all, layer)?;
        let project = project_argument(self.mount(), project.folder.as_str());
        Some(command.arg(project).option("-e", &environment.name))
    }

    fn finish_flattening(
        &mut self,
        before: &[Project],
        all: &mut [Project],
        changed: &BTreeSet<ProjectId>,
        change: &Change,
    ) -> Result<(), AppError> {
        let request = if let Change::Layers(request) = change { Some(request) } else { None };
        let removal = request.filter(|request| !request.remove.is_empty());
        let mut ended_logins = Vec::new();
        for new in reached(all, changed) {
            let old = new.at(before);
            let had = old.map_or(&[][..], |old| old.environment.layers());
            if let Some((old, removal)) = old.zip(removal) {
                self.check_removal(old, new, removal)?;
                let logins = had.iter().filter(|layer| layer.prefix.is_some() && !new.lists(layer));
                ended_logins.extend(logins.map(|login| (new.project.id, login.path.clone())));
            }
            self.add_indirect_steps(had, new)?;
        }
        for (id, login) in ended_logins {
            let project = all.iter_mut().find(|it| it.id == id);
            project.map(|project| self.withdraw_unused(project, before, &login)).transpose()?;
        }
        // Older nodes would drop the mark. Without it, a layer stays until an owner removes it.
        if meta::feature_level(&**self.view)? < WHOLE_ENVIRONMENTS_SINCE {
            let environments = all.iter_mut().flat_map(|project| &mut project.environments);
            environments.flat_map(|it| it.layers.iter_mut().flatten()).for_each(|it| it.indirect = None);
        }
        Ok(())
    }

    /// Refuses to remove a layer that would come straight back, because a layer that the environment keeps has it. An undo
    /// may make a layer indirect again.
    fn check_removal(
        &self,
        old: Inheritor<'_>,
        new: Inheritor<'_>,
        change: &LayersChange,
    ) -> Result<(), AppError> {
        let is_named =
            new.project.folder == *self.permit.folder() && is_among(new.environment, &change.environments);
        if !is_named || change.undo.is_some() {
            return Ok(());
        }
        let paths = |texts: &[String]| -> Result<Vec<SecretName>, AppError> {
            texts.iter().map(|text| self.layer_path(old.project, text)).collect()
        };
        let removed = paths(&change.remove)?;
        let added = paths(&change.add)?;
        let is_kept = |layer: &&Layer| old.lists(layer) && !added.contains(&layer.path);
        for layer in
            new.environment.layers().iter().filter(|it| it.is_indirect() && removed.contains(&it.path))
        {
            if let Some(through) = new.providers_of(layer).find(is_kept) {
                return Err(AppError::Conflict(format!(
                    "{} inherits {} through {through}; remove {through} too, or remove the layer from {through} itself",
                    new.path()?,
                    layer.path,
                    through = through.path
                )));
            }
        }
        Ok(())
    }

    fn add_indirect_steps(&mut self, had: &[Layer], new: Inheritor<'_>) -> Result<(), AppError> {
        let path = new.path()?;
        for layer in had.iter().filter(|layer| layer.is_indirect() && !new.lists(layer)) {
            self.add_step(
                "remove",
                format_args!("layer {} from {path}, which had it indirectly", layer.path),
            );
            if layer.prefix.is_none()
                && layer.project != new.project.id
                && new.is_in_force(layer)
                && let Some(command) = self.share_command(new.all, layer)
            {
                let receiver = &new.project.folder;
                let command = command.option("--withdraw", receiver);
                self.warn(format!(
                    "{} stays shared with {receiver}, until its owners run `{command}`",
                    layer.path
                ));
            }
        }
        for layer in new.environment.layers().iter().filter(|it| it.is_indirect() && !has(had, it)) {
            let through = new.providers_of(layer).next().map(|it| format!(" through {}", it.path));
            self.add_layer_step(layer, format_args!("{path}{}", through.unwrap_or_default()));
        }
        Ok(())
    }
}

/// Returns the environments of the `changed` projects, and those that inherit from them.
pub(super) fn reached<'p>(
    all: &'p [Project],
    changed: &BTreeSet<ProjectId>,
) -> impl Iterator<Item = Inheritor<'p>> {
    let environments = all.iter().flat_map(move |project| {
        project.environments.iter().map(move |environment| Inheritor { all, project, environment })
    });
    environments.filter(|it| {
        changed.contains(&it.project.id)
            || it.environment.layers().iter().any(|layer| changed.contains(&layer.project))
    })
}

impl<'p> Inheritor<'p> {
    /// Returns the same environment in the records of another time.
    pub(super) fn at<'o>(&self, all: &'o [Project]) -> Option<Inheritor<'o>> {
        let project = all.iter().find(|it| it.id == self.project.id)?;
        let environment = project.environment_with(self.project.id_of(self.environment))?;
        Some(Inheritor { all, project, environment })
    }

    fn path(&self) -> Result<SecretName, AppError> {
        Ok(parse_environment(self.project, self.environment.name.as_str())?.1)
    }

    fn lists(&self, layer: &Layer) -> bool {
        has(self.environment.layers(), layer)
    }

    fn is_in_force(&self, layer: &Layer) -> bool {
        self.project.layer_id(layer, self.all).is_some()
    }

    /// Returns the layers of a layer that is in force.
    fn layers_of(&self, layer: &Layer) -> &'p [Layer] {
        if self.is_in_force(layer) { listed_by(self.all, layer) } else { &[] }
    }

    /// Returns the direct layers that have `layer`.
    fn providers_of(&self, layer: &Layer) -> impl Iterator<Item = &'p Layer> {
        self.environment.direct_layers().filter(move |direct| has(self.layers_of(direct), layer))
    }

    /// Returns the layers of its layers that it does not list. Records of releases before 0.10.0 can lack some.
    fn unlisted(&self) -> Vec<Layer> {
        let nested = self.environment.layers().iter().flat_map(|layer| self.layers_of(layer));
        nested.filter(|layer| !self.lists(layer)).cloned().collect()
    }

    /// Returns its flat list, unless it has that already. The layers that `old` lacked are added only for a repair, so that
    /// an old record neither gains rights from an unrelated change nor blocks it.
    fn relist(&self, old: Option<Inheritor<'_>>, is_repaired: bool) -> Result<Option<Relisted>, AppError> {
        let path = self.path()?;
        let skipped = old.filter(|_| !is_repaired).map(|old| old.unlisted()).unwrap_or_default();
        let was_listed = |layer: &Layer| {
            let mut listed = old.iter().flat_map(|old| old.environment.layers());
            listed.any(|it| is_same(it, layer) && it.project == layer.project)
        };
        let is_new = |layer: &Layer| layer.is_indirect() && !was_listed(layer);
        let mut layers = Vec::from_iter(self.environment.direct_layers().cloned());
        let mut pending = Vec::from_iter(layers.iter().rev().cloned());
        while let Some(layer) = pending.pop() {
            let nested = if is_new(&layer) { listed_by(self.all, &layer) } else { self.layers_of(&layer) };
            let nested = nested.iter().filter(|it| !has(&skipped, it));
            pending.extend(insert_below(&mut layers, &layer, nested, &path)?);
            if layers.len() > ENVIRONMENT_LAYERS_MAX {
                return Err(AppError::Conflict(format!(
                    "an environment can have at most {ENVIRONMENT_LAYERS_MAX} layers, including those of its layers, and \
                     {path} would have more; remove one of its layers first"
                )));
            }
        }
        let unshared =
            Vec::from_iter(layers.iter().filter(|it| is_new(it) && !self.is_in_force(it)).cloned());
        let is_changed = layers != self.environment.layers() || !unshared.is_empty();
        Ok(is_changed.then_some(Relisted { project: self.project.id, path, layers, unshared }))
    }
}

/// Adds to the `layers` of the environment `own` those of `nested` that it lacks, in their order and below `above`, and
/// returns them. A layer that it has already keeps its place.
fn insert_below<'p>(
    layers: &mut Vec<Layer>,
    above: &Layer,
    nested: impl DoubleEndedIterator<Item = &'p Layer>,
    own: &SecretName,
) -> Result<Vec<Layer>, AppError> {
    let mut inserted = Vec::new();
    let mut position = layers.iter().position(|it| it == above).unwrap_or_default();
    for layer in nested.rev() {
        if let Some(found) = layers.iter().position(|it| is_same(it, layer)) {
            position = position.min(found);
            continue;
        }
        if layer.path == *own && layer.prefix.is_none() {
            let message =
                format!("{own} and {} would be layers of each other; remove one of them", above.path);
            return Err(AppError::Conflict(message));
        }
        let clashes =
            |it: &&Layer| it.path == layer.path || (it.prefix.is_some() && it.prefix == layer.prefix);
        if let Some(other) = layers.iter().find(clashes) {
            return Err(AppError::Conflict(format!(
                "{own} would have {}, and through {} also {}; each login needs one prefix of its own, so change a prefix or \
                 remove one of them",
                describe(other),
                above.path,
                describe(layer)
            )));
        }
        let indirect = Layer { indirect: Some(true), ..layer.clone() };
        layers.insert(position, indirect.clone());
        inserted.push(indirect);
    }
    Ok(inserted)
}

fn describe(layer: &Layer) -> String {
    layer
        .prefix
        .as_ref()
        .map_or_else(|| layer.path.to_string(), |prefix| format!("{} as {prefix}", layer.path))
}

/// Whether both supply the same variables, directly or not.
fn is_same(one: &Layer, other: &Layer) -> bool {
    one.path == other.path && one.prefix == other.prefix
}

fn has(layers: &[Layer], layer: &Layer) -> bool {
    layers.iter().any(|it| is_same(it, layer))
}

fn source<'p>(all: &'p [Project], layer: &Layer) -> Option<(&'p Project, &'p Environment)> {
    let project = all.iter().find(|it| it.id == layer.project)?;
    Some((project, project.environment_at(&layer.path)?))
}

/// Returns the layers of a layer, whether or not it is shared.
fn listed_by<'p>(all: &'p [Project], layer: &Layer) -> &'p [Layer] {
    source(all, layer).map_or(&[], |(_, environment)| environment.layers())
}

fn environment_mut<'p>(
    all: &'p mut [Project],
    project: ProjectId,
    path: &SecretName,
) -> Option<&'p mut Environment> {
    let project = all.iter_mut().find(|it| it.id == project)?;
    let name = project.environment_at(path)?.name.clone();
    project.environments.iter_mut().find(|it| it.name == name)
}
