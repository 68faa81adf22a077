//! Offboarding's view of a person's routes, and the layers among the secrets that they know.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::one_time::none_if_missing;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::project_credential::{CredentialRow, ProjectCredential};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::TakeOneTime;

use super::credentials::TOKEN;
use super::exposure::{Item, Place, State, Step};
use super::{Names, People};
use crate::projects::credentials::revocation;
use crate::review::layers::heirs;
use crate::review::routes::{Records, Source, Sources, routes};
use crate::review::{AccessReview, Subject};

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

    /// Returns the routes that disabling the person leaves to an admin, unless they are already `listed`.
    pub(super) fn route_items(
        &self,
        person: &Subject,
        names: &Names,
        listed: &[Item],
    ) -> Result<Vec<Item>, AppError> {
        let now = self.replica.now(&self.replica.view())?;
        let mounts = self.kv_mounts()?;
        let projects = self.review.projects()?;
        let made =
            self.review.made_by(&|login, entity| names.is_creator(login, entity), &Records::default())?;
        let mut items = Vec::new();
        for route in routes(&[person], Sources { projects: &projects, made: Some(&made), without: &[] }) {
            items.extend(match route.source {
                Source::Ownership(project, _) => {
                    mounts.iter().find(|mount| mount.id() == project.folder.mount()).map(|mount| {
                        let place = Place::Project(FullPath::of(mount.path(), project.folder.as_str()).to_string());
                        Item::new(place, "owned project".to_owned(), now, (State::Unverified, Step::Manual, OWNER))
                    })
                }
                Source::Credential(_, made) => self.credential_item(&made.credential)?,
                // Disabling them suspends these, and offboarding ends their tokens and one-time values.
                Source::Login(_)
                | Source::Tokens(_)
                | Source::Assigned(_)
                | Source::Temporary(_)
                | Source::Group { .. }
                | Source::OneTime(_)
                // The evidence has these, along with those that they only may have had.
                | Source::Token(_)
                | Source::Invitation(_) => None,
            });
        }
        items.retain(|item| listed.iter().all(|other| other.place != item.place));
        Ok(items)
    }

    fn credential_item(&self, credential: &ProjectCredential) -> Result<Option<Item>, AppError> {
        let (place, kind, advice) = match &credential.row {
            CredentialRow::Token(name) => (Place::Token(name.to_string()), "named token", TOKEN),
            CredentialRow::LoginRole { mount, name, .. } => {
                (Place::route(&format!("auth/{mount}/role/{name}")), "CI login", LOGIN)
            }
        };
        Ok(revocation(&self.replica.view(), credential)?.map(|command| {
            let verdict = (State::Current, Step::Revoke(Box::new(command)), advice);
            Item::new(place, kind.to_owned(), credential.created_at, verdict)
        }))
    }

    /// Returns the numbers of shares and of wrapped responses.
    pub(super) async fn end_one_time_values(
        &self,
        person: &Subject,
        names: Names,
        audit: &mut AuditContext,
    ) -> Result<(u64, u64), AppError> {
        let find = move |review: &AccessReview| {
            review.made_by(&|login, entity| names.is_creator(login, entity), &review.one_time_records()?)
        };
        let made = self.review.blocking(find).await?;
        let mut shares = 0;
        let mut responses = 0;
        for route in routes(&[person], Sources { made: Some(&made), ..Sources::default() }) {
            let Source::OneTime(value) = route.source else { continue };
            audit.continue_change();
            let command = Command::TakeOneTime(TakeOneTime { fingerprint: value.fingerprint });
            let taken = self.replica.change(command, audit).await;
            let count = if value.wrapped_path.is_none() { &mut shares } else { &mut responses };
            *count += u64::from(none_if_missing(taken)?.is_some());
        }
        Ok((shares, responses))
    }
}
