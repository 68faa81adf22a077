//! Finds keys in the maps of the page's mount, and in the projects of other mounts. Keys are encrypted with their values,
//! so this needs read access.

use std::collections::BTreeSet;

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::limits::BATCH_NAMES_MAX;
use hyperion_vault_core::policy::Action;
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_formats::Variables;
use hyperion_vault_pipeline::Call;
use hyperion_vault_projects::ProjectSummary;

use super::stored::{Purpose, Stored};
use crate::display::split_at_match;
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::locate::Location;
use crate::listing::{LIST_SECRETS_MAX, join, relative_name};
use crate::payload::{PASSWORD, USERNAME};
use crate::response::secret_url;
use crate::session::User;
use crate::view::{Compare, FoundKeys, Link, Place, Project, query_string};

const SEARCHED_MAPS_MAX: usize = 4 * BATCH_NAMES_MAX;

struct Search<'a> {
    ui: &'a WebUi,
    page: &'a Compare,
    found: FoundKeys,
    maps_left: usize,
}

/// `listed` has the visible secrets of the page's mount.
pub(super) async fn keys(
    ui: &WebUi,
    user: &User,
    listed: &[Secret],
    recorded: &[ProjectSummary],
    page: &Compare,
    call: &mut Call,
) -> Result<FoundKeys, HandlerError> {
    let found = FoundKeys { keys: Vec::new(), is_partial: false };
    let mut search = Search { ui, page, found, maps_left: SEARCHED_MAPS_MAX };
    let own = Location { user: user.clone(), name: String::new() };
    search.mount(&own, listed, call).await?;
    let mounts = BTreeSet::from_iter(recorded.iter().map(|project| project.mount.as_str()));
    for mount in mounts.into_iter().filter(|mount| *mount != own.mount()) {
        let root = match ui.locate(user, FullPath::of(mount, "").as_str()) {
            // An owner need not have any access to the mount.
            Err(AppError::Denied(_)) => continue,
            located => located?,
        };
        let mut listed = ui.list_visible(&root.user, "").await?;
        listed.retain(|secret| search.environment_of(&search.path(&root, secret.name.as_str())).is_some());
        search.mount(&root, &listed, call).await?;
    }
    Ok(search.found)
}

impl Search<'_> {
    async fn mount(
        &mut self,
        root: &Location,
        listed: &[Secret],
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        let mut maps = Vec::new();
        for secret in listed {
            if secret.format != SecretFormat::Map {
                self.single(root, secret);
            } else if root.user.may(Action::Read, &secret.name) {
                maps.push(Place::new(0, secret.name.as_str(), ""));
            }
        }
        self.found.is_partial |= maps.len() > self.maps_left;
        maps.truncate(self.maps_left);
        self.maps_left -= maps.len();
        for batch in maps.chunks(BATCH_NAMES_MAX) {
            if self.found.is_partial && self.found.keys.len() == LIST_SECRETS_MAX {
                break;
            }
            let stored =
                Stored::load(self.ui, std::slice::from_ref(root), batch, Purpose::Compare, call).await?;
            for place in batch {
                for key in stored.get(place)?.values.keys() {
                    if self.matches(key) {
                        let link =
                            Link::new(self.path(root, &place.name), self.address(root, &place.name, key));
                        self.add(key.clone(), link);
                    }
                }
            }
        }
        Ok(())
    }

    /// In a folder environment, a secret that is no map gives the variables of its name.
    fn single(&mut self, root: &Location, secret: &Secret) {
        let name = secret.name.as_str();
        let suffixes: &[&str] =
            if secret.format == SecretFormat::UserPass { &[USERNAME, PASSWORD] } else { &[""] };
        for suffix in suffixes {
            let source = if suffix.is_empty() { name.to_owned() } else { format!("{name}_{suffix}") };
            let Ok(variable) = Variables::default().for_secret(&source) else { continue };
            let path = self.path(root, name);
            if self.matches(&variable) && self.environment_of(&path).is_some() {
                self.add(variable, Link::new(path, secret_url(root.mount(), name)));
            }
        }
    }

    fn matches(&self, key: &str) -> bool {
        split_at_match(key, &self.page.search).is_some()
    }

    fn add(&mut self, key: String, link: Link) {
        if self.found.keys.len() < LIST_SECRETS_MAX {
            self.found.keys.push((key, link));
        } else {
            self.found.is_partial = true;
        }
    }

    /// Writes a name as the page's list of projects does.
    fn path(&self, root: &Location, name: &str) -> String {
        let is_own = root.mount() == self.page.frame.mounts.current;
        if is_own { name.to_owned() } else { FullPath::of(root.mount(), name).to_string() }
    }

    /// Returns the listed project and the path of its environment that is or contains `path`.
    fn environment_of(&self, path: &str) -> Option<(&Project, String)> {
        self.page.projects.iter().find_map(|project| {
            let name = relative_name(path, &project.path)?.split('/').next()?;
            project.environments.iter().any(|it| it == name).then(|| (project, join(&project.path, name)))
        })
    }

    /// Leads to the editor if the map is in an environment.
    fn address(&self, root: &Location, name: &str, key: &str) -> String {
        let path = self.path(root, name);
        let Some((project, environment)) = self.environment_of(&path) else {
            return secret_url(root.mount(), name);
        };
        let shows_all = environment == path && project.environments.len() <= Compare::SIDES_MAX;
        let only = if shows_all { "" } else { &path };
        let query = query_string(&[("project", &project.path), ("left", only), ("q", key)]);
        format!("{}/compare{query}", self.page.frame.base())
    }
}
