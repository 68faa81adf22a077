//! Lets a project's owners choose among the destinations that admins have offered to them.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app_governance::owners::full_folder;
use hyperion_vault_app_governance::projects::Projects;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::notification::{Destination, Format, ProjectSelection};
use hyperion_vault_core::policy::ProjectPermit;

use super::{Notifications, input};

/// Keeps the destination's row within the maximum size of a setting.
const CHOSEN_PROJECTS_MAX: usize = 256;
/// A destination that exists but is not offered gets the same error as a missing one, so owners cannot learn its name.
const NOT_OFFERED: AppError = AppError::NotFound(
    "no destination with this name is offered to projects; an admin offers one with `notify add --access chosen`",
);

/// What an owner may know of a destination.
pub struct Offer {
    pub name: String,
    pub format: Format,
    pub is_chosen: bool,
    /// Whether an admin has chosen it for all projects.
    pub is_required: bool,
}

impl Notifications {
    /// Returns the destinations that admins have offered to projects, and whether this project uses each.
    pub fn offers(&self, projects: &Projects, permit: &ProjectPermit) -> Result<Vec<Offer>, AppError> {
        let view = self.replica.view();
        let project = projects.record(&view, permit)?;
        let offers = self.all(&*view)?.into_iter().filter_map(|row| {
            let subscription = &row.destination.subscription;
            let is_required = match subscription.access.as_ref()?.projects {
                ProjectSelection::None => return None,
                ProjectSelection::Chosen(_) => false,
                ProjectSelection::All => true,
            };
            let is_chosen = subscription.covers(&project.id);
            Some(Offer { name: row.name.to_string(), format: subscription.format, is_chosen, is_required })
        });
        Ok(offers.collect())
    }

    /// Starts or stops sending the project's access events to a destination.
    pub async fn choose(
        &self,
        projects: &Projects,
        permit: &ProjectPermit,
        name: &str,
        is_chosen: bool,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = input::name(name, audit)?;
        audit.set_supplied([(format!("{}/", full_folder(permit)), None)]);
        audit.detail(if is_chosen { "added" } else { "removed" });
        let make = |old| {
            let Some(ClusterSetting::Destination(mut destination)) = old else { return Err(NOT_OFFERED) };
            let access = destination.subscription.access.as_mut().ok_or(NOT_OFFERED)?;
            self.select(&mut access.projects, projects, permit, is_chosen)?;
            let new = Some(&destination.subscription);
            self.settings().keep_emergencies_announced(&self.replica.view(), &name, new)?;
            Ok(ClusterSetting::Destination(destination))
        };
        self.settings().put(&Destination::namespace(), SettingKind::Destination, &name, make, audit).await
    }

    /// Adds the project to `selection` or removes it. Also removes the projects that no longer exist.
    fn select(
        &self,
        selection: &mut ProjectSelection,
        projects: &Projects,
        permit: &ProjectPermit,
        is_chosen: bool,
    ) -> Result<(), AppError> {
        let view = self.replica.view();
        let own = projects.record(&view, permit)?.id;
        let chosen = match selection {
            ProjectSelection::None => return Err(NOT_OFFERED),
            ProjectSelection::All if is_chosen => return Ok(()),
            ProjectSelection::All => {
                return Err(AppError::Conflict(
                    "an admin has chosen this destination for all projects".to_owned(),
                ));
            }
            ProjectSelection::Chosen(chosen) => chosen,
        };
        let existing = projects.all(&view)?;
        chosen.retain(|id| **id != own && existing.iter().any(|project| project.id == **id));
        if is_chosen && chosen.len() >= CHOSEN_PROJECTS_MAX {
            return Err(AppError::Conflict(format!(
                "{CHOSEN_PROJECTS_MAX} projects use this destination already; ask an admin for another"
            )));
        }
        if is_chosen {
            chosen.insert(own.into());
        }
        Ok(())
    }
}
