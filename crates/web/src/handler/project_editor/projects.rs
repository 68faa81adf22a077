//! Lists the recorded projects. Outside them, it suggests folders with one subfolder or map for each environment.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_projects::ProjectSummary;

use crate::handler::admin::{links, project};
use crate::listing::{LIST_SECRETS_MAX, STAGES, relative_name, stage, stage_order};
use crate::view::{Link, Project};

const PROJECTS_MAX: usize = 200;

#[derive(Default)]
pub(super) struct Children<'a> {
    folders: BTreeSet<&'a str>,
    maps: BTreeSet<&'a str>,
}

impl<'a> Children<'a> {
    /// Takes the environments from the record, except those in which the user can see nothing.
    pub(super) fn recorded(
        self,
        project: &'a ProjectSummary,
        has_map: impl Fn(&str) -> bool,
    ) -> Children<'a> {
        let mut children = Children::default();
        for environment in &project.environments {
            let name = environment.name.as_str();
            children.folders.extend((environment.is_folder && self.folders.contains(name)).then_some(name));
            children.maps.extend(has_map(name).then_some(name));
        }
        children
    }

    /// Returns the environments in order. Folders and maps cannot be compared, so the less likely kind is returned
    /// separately.
    pub(super) fn environments(&self) -> (Vec<&'a str>, Vec<&'a str>) {
        let (chosen, others) =
            if self.prefers_maps() { (&self.maps, &self.folders) } else { (&self.folders, &self.maps) };
        let others = others.difference(chosen).copied().collect();
        let mut chosen: Vec<_> = chosen.iter().copied().collect();
        chosen.sort_by_key(|name| stage_order(name));
        (chosen, others)
    }

    /// Whether the environments are the maps. A name can be both a map and a folder.
    pub(super) fn prefers_maps(&self) -> bool {
        let score = |names: &BTreeSet<&str>| {
            (names.len() > 1, names.iter().filter_map(|name| stage(name)).count(), names.len())
        };
        self.maps == self.folders || score(&self.maps) > score(&self.folders)
    }
}

/// Returns at most `limit` environments in their order. Common names come before `dev-ada`, and that before `demo`.
pub(super) fn shown<'a>(environments: &[&'a str], limit: usize) -> Vec<&'a str> {
    let mut preferred = environments.to_vec();
    preferred.sort_by_key(|name| (!STAGES.contains(name), Reverse(stage(name))));
    preferred.truncate(limit);
    environments.iter().copied().filter(|name| preferred.contains(name)).collect()
}

/// Returns the children of every folder. The root of the mount has an empty path.
pub(super) fn children(secrets: &[Secret]) -> BTreeMap<&str, Children<'_>> {
    fn split(name: &str) -> (&str, &str) {
        name.rsplit_once('/').unwrap_or(("", name))
    }
    let mut all = BTreeMap::<_, Children<'_>>::new();
    for secret in secrets {
        let (mut folder, name) = split(secret.name.as_str());
        if secret.format == SecretFormat::Map {
            all.entry(folder).or_default().maps.insert(name);
        }
        while !folder.is_empty() {
            let (parent, name) = split(folder);
            all.entry(parent).or_default().folders.insert(name);
            folder = parent;
        }
    }
    all
}

pub(super) fn manage_link(recorded: &ProjectSummary) -> Option<Link> {
    recorded.can_manage.then(|| Link::new("Manage", project::address(recorded, &[])))
}

/// Leads to the adoption of `folder`, or to a new project if it is empty.
pub(super) fn new_link(mount: &str, folder: &str) -> Link {
    let label = if folder.is_empty() { "New project" } else { "Adopt" };
    Link::new(label, links::address("new-project", &[("path", &project::path_of(mount, folder))]))
}

/// Whether `folder` is, contains or is inside a recorded project.
pub(super) fn is_taken(recorded: &[ProjectSummary], mount: &str, folder: &str) -> bool {
    let mut names =
        recorded.iter().filter(|project| project.mount == mount).map(|project| project.name.as_str());
    names.any(|name| name == folder || relative_name(name, folder).or(relative_name(folder, name)).is_some())
}

/// `mount` is that of the page.
pub(super) fn row(mount: &str, recorded: &ProjectSummary) -> Project {
    let can_read = recorded.environments.iter().any(|environment| environment.can_read);
    let mut environments = Vec::from_iter(recorded.environments.iter().map(|it| it.name.clone()));
    environments.sort_by_key(|name| stage_order(name));
    Project {
        path: match recorded.mount == mount {
            true => recorded.name.clone(),
            false => FullPath::of(&recorded.mount, &recorded.name).to_string(),
        },
        address: match recorded.can_manage && !can_read {
            true => project::address(recorded, &[]),
            false => project::editor_address(&recorded.mount, &recorded.name),
        },
        environments,
        owners: recorded
            .owners
            .iter()
            .map(|owner| format!("{}{}", owner.name, if owner.is_disabled { " (disabled)" } else { "" }))
            .collect(),
        action: manage_link(recorded),
    }
}

/// Returns the first folders outside the `recorded` projects that have an environment with a common name.
pub(super) fn suggested(
    mount: &str,
    secrets: &[Secret],
    recorded: &[ProjectSummary],
    may_adopt: bool,
) -> Vec<Project> {
    let projects = children(secrets).into_iter().filter_map(|(folder, children)| {
        let (names, _) = children.environments();
        // Someone may have access to only one environment.
        let is_plausible = names.len() > 1 || names.iter().any(|name| children.maps.contains(name));
        let is_likely = is_plausible && names.iter().any(|name| stage(name).is_some());
        let path = if folder.is_empty() { FullPath::of(mount, "").to_string() } else { folder.to_owned() };
        (is_likely && (folder.is_empty() || !is_taken(recorded, mount, folder))).then(|| Project {
            address: project::editor_address(mount, &path),
            path,
            owners: Vec::new(),
            action: (may_adopt && !folder.is_empty()).then(|| new_link(mount, folder)),
            environments: names.into_iter().take(LIST_SECRETS_MAX).map(str::to_owned).collect(),
        })
    });
    projects.take(PROJECTS_MAX).collect()
}
