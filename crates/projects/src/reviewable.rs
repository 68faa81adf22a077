//! Decides for which projects a caller may see the history of access. Admins and reviewers may see all projects, and
//! owners their own.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::{Principal, ProjectPermit};
use hyperion_vault_core::project::ProjectId;

use super::Projects;

impl Projects {
    /// Returns the named project or, without a name, the projects that the caller owns. For an admin or reviewer who
    /// names none, returns `None`, which means every project that has ever existed.
    pub fn reviewable(
        &self,
        caller: &Principal,
        name: Option<&str>,
    ) -> Result<Option<Vec<ProjectId>>, AppError> {
        let view = self.replica.view();
        let projects = match (name, caller.authorize_review().is_ok()) {
            (None, true) => return Ok(None),
            (Some(name), true) => vec![self.find_unchecked(&view, caller, name)?.1.id],
            (Some(name), false) => vec![self.record(&view, &self.authorize(caller, name)?)?.id],
            (None, false) => {
                let identities = self.identities_of(&view, caller)?;
                let all = self.all(&view)?;
                let mut own = Vec::new();
                for project in all.iter() {
                    let Some(mount) = self.mount_of(&project.folder)? else { continue };
                    let caller = Principal { mount, ..caller.clone() };
                    own.extend(
                        caller
                            .authorize_project(&project.folder, Some(project), &identities)
                            .map(|_| project.id),
                    );
                }
                own
            }
        };
        if projects.is_empty() { Err(ProjectPermit::DENIED.into()) } else { Ok(Some(projects)) }
    }
}
