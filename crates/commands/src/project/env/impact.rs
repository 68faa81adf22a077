//! Finds what else a change to an environment's map affects.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};

use hyperion_vault_api::client::Client;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_formats::Entries;
use hyperion_vault_formats::keys::{Renamed, Stack, key_of};

use crate::collection::ReadError;
use crate::confirm::confirm;
use crate::failure::with_hint;
use crate::http_status::{DENIED, INVALID, NOT_FOUND};
use crate::output::{printable, report_error};
use crate::project::Project;
use crate::project::environment::list_names;
use crate::sources::{Naming, Snapshot, Sources};

/// A change to the map `map` of a project.
pub(super) struct Impact<'a> {
    pub(super) client: &'a Client,
    pub(super) project: &'a Project,
    pub(super) map: &'a str,
    pub(super) before: &'a Entries,
}

impl Impact<'_> {
    /// Makes no request unless a key is removed.
    pub(super) async fn of_removal(&self, after: &Entries) -> Vec<String> {
        if self.before.iter().all(|(key, _)| after.get(key).is_some()) {
            return Vec::new();
        }
        self.warnings(after, |stack, _| stack.removal_warnings(self.map, after)).await
    }

    pub(super) async fn of_rename(&self, renamed: &Renamed) -> Vec<String> {
        self.warnings(&renamed.entries, |stack, project| {
            let mut warnings = stack.rename_warnings(self.map, renamed);
            warnings.extend(self.stranded_override(project, renamed));
            warnings
        })
        .await
    }

    /// Only the overrides of the changed environment follow a rename.
    fn stranded_override(&self, inheriting: &Project, renamed: &Renamed) -> Option<String> {
        let name =
            inheriting.environment.as_ref().filter(|_| inheriting.environment != self.project.environment)?;
        let personal = inheriting.personal().ok()?;
        let key = key_of(&personal, &renamed.from).filter(|key| *key != renamed.to.as_str())?;
        Some(format!("your personal {key} for {name} keeps its name, and will not override {}", renamed.to))
    }

    /// What cannot be read becomes a warning too, and does not prevent the change.
    async fn warnings(
        &self,
        after: &Entries,
        ask: impl Fn(&Stack<'_>, &Project) -> BTreeSet<String>,
    ) -> Vec<String> {
        let mut warnings = self.in_project_file(after);
        let mut environments = BTreeSet::from([self.project.environment.clone()]);
        match self.inheriting_environments(&mut warnings).await {
            Ok(inheriting) => environments.extend(inheriting.into_iter().map(Some)),
            Err(error) => {
                warnings.extend([format!("other environments were not checked for references: {error:#}")])
            }
        }
        for environment in environments {
            let project = self.project.layers_of(environment.as_deref());
            let Ok(stored) = read_with_personal(self.client, &project).await else {
                let name = environment.as_deref().unwrap_or(self.map);
                warnings
                    .insert(format!("{name} or one of its layers could not be read to check for references"));
                continue;
            };
            let layers = stored.iter().map(|(name, entries)| {
                (name.as_str(), if self.is_map(name) { self.before } else { entries })
            });
            warnings.extend(ask(&Stack { mount: self.client.mount(), layers: layers.collect() }, &project));
        }
        warnings.into_iter().collect()
    }

    fn is_map(&self, name: &str) -> bool {
        name == self.map || name == FullPath::of(self.client.mount(), self.map).as_str()
    }

    fn in_project_file(&self, after: &Entries) -> BTreeSet<String> {
        let assignments = self.project.env.iter().chain(&self.project.files);
        let broken = assignments.filter(|given| self.is_map(&given.secret)).filter_map(|given| {
            let key = given
                .field
                .as_ref()
                .filter(|key| self.before.get(key).is_some() && after.get(key).is_none())?;
            Some(format!(
                "{} in the project file refers to {key}, which {} will no longer have",
                given.name, self.map
            ))
        });
        broken.collect()
    }

    /// Returns the environments and previews of this project that have the map as a layer.
    async fn inheriting_environments(&self, warnings: &mut BTreeSet<String>) -> anyhow::Result<Vec<String>> {
        let Some(name) = &self.project.name else { return Ok(Vec::new()) };
        let mut inheriting = match self.project.layers.iter().any(|layer| self.is_map(layer)) {
            true => list_names(self.client, name).await?,
            false => Vec::new(),
        };
        let details = match self.client.read_project(name).await {
            Ok(details) => details,
            // The folder has not been adopted.
            Err(error) if matches!(error.status(), Some(INVALID | DENIED | NOT_FOUND)) => {
                return Ok(inheriting);
            }
            Err(error) => return Err(with_hint(error)),
        };
        let is_inherited =
            self.project.environment.as_ref().is_some_and(|own| details.inherited.contains(own));
        if is_inherited && !details.project.can_manage {
            warnings.insert("references in any environments that you cannot see were not checked".to_owned());
        }
        if let Some(projects) = self.project.environment.as_ref().and_then(|own| details.shares.get(own)) {
            warnings.insert(format!(
                "{} is shared with {}, whose references were not checked",
                self.map,
                projects.join(", ")
            ));
        }
        let recorded =
            details.layers.into_iter().filter(|(_, layers)| layers.iter().any(|it| it.path == self.map));
        inheriting.extend(recorded.map(|(name, _)| name));
        let is_affected =
            |name: &String| inheriting.contains(name) || self.project.environment.as_ref() == Some(name);
        if details.project.environments.iter().any(|it| it.is_folder && is_affected(&it.name)) {
            let mut previews = self.client.list_previews(name).await.map_err(with_hint)?;
            previews.retain(|preview| is_affected(&preview.environment));
            inheriting
                .extend(previews.iter().map(|preview| format!("{}/{}", preview.environment, preview.name)));
        }
        Ok(inheriting)
    }
}

/// Returns the stored layers of the chosen environment, which is the last of them. Each secret of a folder is a layer.
pub(super) async fn read_layers(
    client: &Client,
    project: &Project,
) -> anyhow::Result<Vec<(String, Entries)>> {
    layers_in(&read_snapshot(client, project).await?)
}

pub(super) async fn read_snapshot(client: &Client, project: &Project) -> anyhow::Result<Snapshot> {
    let sources = Sources::shared(&project.layers_of(project.environment.as_deref()))?;
    sources.read(client.clone(), Naming::Variables).await.map_err(ReadError::hinted)
}

pub(super) fn layers_in(snapshot: &Snapshot) -> anyhow::Result<Vec<(String, Entries)>> {
    let mut layers = Vec::new();
    for collection in snapshot.collections() {
        layers.extend(collection.layers()?);
    }
    Ok(layers)
}

async fn read_with_personal(client: &Client, project: &Project) -> anyhow::Result<Vec<(String, Entries)>> {
    let mut layers = read_layers(client, project).await?;
    let mut personal = Entries::default();
    // An override must not hide what breaks for the rest of the team.
    for (key, entry) in project.personal()?.iter() {
        if layers.iter().all(|(_, layer)| key_of(layer, key).is_none()) {
            personal.insert_copy(key, entry)?;
        }
    }
    layers.push(("your personal overrides".to_owned(), personal));
    Ok(layers)
}

pub(super) fn report(warnings: &[String]) {
    warnings.iter().for_each(|warning| report_error(&printable(&format!("warning: {warning}"))));
}

/// Only a person at a terminal is asked. A script gets the warnings and goes on.
pub(super) fn report_and_confirm(warnings: &[String], assume_yes: bool) -> anyhow::Result<()> {
    report(warnings);
    confirm(
        assume_yes || warnings.is_empty() || !io::stdin().is_terminal(),
        "Programs may get other values, or fail to start.",
        "yes",
    )
}
