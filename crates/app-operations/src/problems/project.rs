//! The problems that a project's owners may see.

use hyperion_vault_app::problem::{Code, Problem, Subject};
use hyperion_vault_app::state::replica::request;
use hyperion_vault_app_governance::owners::full_folder;
use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::policy::ProjectPermit;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::state::table::cluster_settings;

use super::Problems;

impl Problems {
    /// Returns the problems of a project's secrets and tokens.
    pub async fn of_project(&self, permit: &ProjectPermit) -> Vec<Problem> {
        let list = self.refresh().await;
        let tokens = self.credentials_of(permit);
        if tokens.is_none() || !list.omitted.is_empty() || list.count(Code::NotChecked) > 0 {
            request::notify(
                "the project may have further problems; an admin can see why the list is incomplete",
            );
        }
        let folder = format!("{}/", full_folder(permit));
        let is_own = |problem: &&Problem| match &problem.subject {
            Subject::Token(name) => tokens.iter().flatten().any(|own| own == name),
            other => other.path().is_some_and(|path| path.as_str().starts_with(&folder)),
        };
        list.problems.iter().filter(is_own).cloned().collect()
    }

    /// Returns `None` if the project cannot be read.
    fn credentials_of(&self, permit: &ProjectPermit) -> Option<Vec<String>> {
        let name = Project::row_name(permit.folder())?;
        let row =
            cluster_settings::get(&*self.replica.view(), &Project::namespace(), SettingKind::Project, &name);
        let ClusterSetting::Project(project) = row.ok()??.setting else { return None };
        Some(project.credentials.iter().map(|credential| credential.row.full_name()).collect())
    }
}
