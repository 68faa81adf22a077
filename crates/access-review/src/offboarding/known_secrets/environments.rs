//! Looks for the values that a person saw in all other secrets of the same project.
//!
//! For example, Ada read an API key in `shop/dev`, and a colleague pasted the same key into `shop/prod`. The access
//! record has no trace of that copy, so only a comparison of the values finds it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::scan::Scan;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_core::time::Timestamp;

use super::{Comparison, Hashes, SecretHistory};

/// Collects what the person saw in each project, and then compares it with all secrets of that project.
pub(super) struct ProjectSearch {
    projects: Arc<Vec<Project>>,
    /// By the project's folder.
    exposed: BTreeMap<SecretName, ExposedProject>,
}

/// What the person knows of one project.
struct ExposedProject {
    /// The caller, in the project's mount.
    caller: Principal,
    known: Hashes,
    /// When they last saw any of it.
    at: Timestamp,
    /// When they last saw a secret that cannot be compared at all. Any value of the project may be among its values.
    unknown_at: Option<Timestamp>,
    /// The project's secrets that are in a group with one that the person saw.
    grouped: Vec<SecretHistory>,
}

impl ProjectSearch {
    pub(super) fn new(projects: Arc<Vec<Project>>) -> ProjectSearch {
        ProjectSearch { projects, exposed: BTreeMap::new() }
    }

    fn folder_of(&self, name: &SecretName) -> Option<SecretName> {
        let name = name.visible();
        self.projects.iter().find(|project| project.contains(&name)).map(|project| project.folder.clone())
    }

    fn entry(&mut self, folder: SecretName, caller: &Principal, at: Timestamp) -> &mut ExposedProject {
        let exposed = self.exposed.entry(folder).or_insert_with(|| ExposedProject {
            caller: caller.clone(),
            known: Hashes::new(),
            at,
            unknown_at: None,
            grouped: Vec::new(),
        });
        exposed.at = exposed.at.max(at);
        exposed
    }

    /// Notes that they saw a secret that is gone or cannot be decrypted.
    pub(super) fn doubt(&mut self, caller: &Principal, name: &SecretName, at: Timestamp) {
        if let Some(folder) = self.folder_of(name) {
            let exposed = self.entry(folder, caller, at);
            exposed.unknown_at = exposed.unknown_at.max(Some(at));
        }
    }

    /// Adds the values that they saw in a group to each project that has one of its secrets.
    pub(super) fn inform<'a>(
        &mut self,
        group: impl Iterator<Item = &'a SecretHistory>,
        known: &Hashes,
        at: Timestamp,
    ) {
        let folders = group.filter_map(|stored| Some((self.folder_of(&stored.secret.name)?, &stored.caller)));
        for (folder, caller) in BTreeMap::from_iter(folders) {
            self.entry(folder, caller, at).known.extend(known);
        }
    }

    /// Holds back a secret of a project until everything that the person saw there is known. Returns any other secret.
    pub(super) fn defer(&mut self, stored: SecretHistory) -> Option<SecretHistory> {
        let Some(folder) = self.folder_of(&stored.secret.name) else { return Some(stored) };
        self.entry(folder, &stored.caller, stored.at).grouped.push(stored);
        None
    }
}

impl Comparison<'_> {
    /// Compares every secret of the projects in which the person saw something.
    pub(super) async fn search_projects(&mut self) -> Result<(), AppError> {
        let people = self.people;
        for (folder, project) in std::mem::take(&mut self.projects.exposed) {
            let ExposedProject { caller, known, at, unknown_at, grouped } = project;
            let grouped_names = BTreeSet::from_iter(grouped.iter().map(|stored| stored.secret.name.clone()));
            for mut stored in grouped {
                stored.unknown_at = stored.unknown_at.max(unknown_at);
                self.results.add(&stored, &known, self.now);
            }
            let prefix = format!("{}/", folder.as_str());
            let scope = secrets::Scope { mount: caller.mount.id(), prefix: &prefix };
            let page = |last: Option<&Secret>, limit| {
                secrets::page(&*people.replica.view(), scope, last.map(|last| last.name.as_str()), limit)
            };
            for secret in Scan::new(page) {
                let secret = secret?;
                if secret.hidden.is_some() || grouped_names.contains(&secret.name) {
                    continue;
                }
                let mut stored = people.with_history(&people.replica.view(), caller.clone(), secret)?;
                // `verify` accepts a version in its grace period even if the current one is deleted.
                if stored.secret.is_readable(self.now) || !stored.numbers_in_grace(self.now).is_empty() {
                    self.decrypt_current(&mut stored).await;
                    self.results.add(&SecretHistory { at, unknown_at, ..stored }, &known, self.now);
                }
            }
        }
        Ok(())
    }
}
