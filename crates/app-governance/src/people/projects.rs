//! Lists the projects that a person owns and the CI logins that they added, and marks the layers that they know.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::project_credential::CredentialRow;

use super::exposure::{Item, Place, State, Step};
use super::{Names, People};
use crate::projects::credentials::revocation;
use crate::review::Subject;
use crate::review::layers::heirs;

const OWNER: &str =
    "They could give anyone access. Check who has it, and that the project has another owner.";
const LOGIN: &str = "They chose which jobs can log in. Keep it only if they no longer control those jobs.";

impl People {
    pub(super) fn mark_layers(&self, items: &mut [Item]) -> Result<(), AppError> {
        let projects = self.review.projects()?;
        let mounts = self.kv_mounts()?;
        for item in items {
            let Place::Secret { mount, name } = &item.place else { continue };
            let name = mounts.iter().find(|it| it.path() == mount).and_then(|mount| mount.name(name).ok());
            item.heirs = name.and_then(|name| heirs(&projects, &name));
        }
        Ok(())
    }

    /// The access record has the tokens and invitations that they created.
    pub(super) fn project_items(&self, person: &Subject, names: &Names) -> Result<Vec<Item>, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mounts = self.kv_mounts()?;
        let mut items = Vec::new();
        for project in self.review.projects()?.iter() {
            let mount = mounts.iter().find(|mount| mount.id() == project.folder.mount());
            if let Some(mount) = mount.filter(|_| person.owns(project)) {
                let place = Place::Project(FullPath::of(mount.path(), project.folder.as_str()).to_string());
                let verdict = (State::Unverified, Step::Manual, OWNER);
                items.push(Item::new(place, "owned project".to_owned(), now, verdict));
            }
            for credential in &project.credentials {
                if let CredentialRow::LoginRole { mount, name, .. } = &credential.row
                    && names.is_creator(&credential.created_by, credential.creator)
                    && let Some(command) = revocation(&view, credential)?
                {
                    let place =
                        Place::Engine { mount: "auth".to_owned(), route: format!("{mount}/role/{name}") };
                    let verdict = (State::Current, Step::Revoke(Box::new(command)), LOGIN);
                    items.push(Item::new(place, "CI login".to_owned(), credential.created_at, verdict));
                }
            }
        }
        Ok(items)
    }
}
