//! Records each rename in the project's record, and tells members the former paths of their environments. Personal
//! overrides and the audit history use these to follow a rename.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::project_rename::{PathChange, Rename, changes_of};

use crate::plan::Planner;
use crate::{ProjectSummary, Projects, named_at};

impl Projects {
    /// Returns the changes of path of the environments in `shown`, oldest first. `shown` is the project as the caller
    /// sees it.
    pub fn renames(&self, caller: &Principal, shown: &ProjectSummary) -> Result<Vec<PathChange>, AppError> {
        let located = self.locate(caller, FullPath::of(&shown.mount, &shown.name).as_str())?;
        let Some((_, folder)) = located else { return Ok(Vec::new()) };
        let renames =
            self.find(&self.replica.view(), &folder)?.and_then(|project| project.renames).unwrap_or_default();
        let mut changes =
            Vec::from_iter(shown.environments.iter().flat_map(|it| changes_of(&renames, &it.path)));
        changes.sort();
        Ok(changes)
    }
}

impl Planner<'_, '_> {
    /// Adds a rename to the project's record. `project` must still have its old folder.
    pub(super) fn record_rename(
        &mut self,
        project: &mut Project,
        from: &SecretName,
        to: &SecretName,
    ) -> Result<(), AppError> {
        let named_at = named_at(self.view, &project.folder)?.filter(|_| *from == project.folder);
        let at = self.projects.replica.now(self.view)?;
        Rename { at, from: from.clone(), to: to.clone(), named_at }
            .append_to(project.renames.get_or_insert_default());
        Ok(())
    }
}
