//! Lists and shows projects. Owners and admins see every environment, and other callers see those that they can read,
//! write or list.

use std::collections::BTreeMap;

use hyperion_vault_app::access::identity::{IdentityReader, RightsReader};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_core::identity::{IdentityId, IdentityKind};
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::project::Project;
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::folder::{self, Child};
use super::holders::shown_login;
use super::plan::parse_environment;
use super::{EnvironmentSummary, OwnerSummary, ProjectSummary, Projects};

impl Projects {
    /// Returns the projects of all mounts that the caller manages, or in which it can see an environment.
    pub fn list(&self, caller: &Principal) -> Result<Vec<ProjectSummary>, AppError> {
        self.list_where(caller, |_| true)
    }

    /// Like [`Projects::list`], but examines only the projects that `is_wanted` selects.
    pub fn list_where(
        &self,
        caller: &Principal,
        is_wanted: impl Fn(&Project) -> bool,
    ) -> Result<Vec<ProjectSummary>, AppError> {
        let view = self.replica.view();
        let all = self.all(&view)?;
        let identities = self.identities_of(&view, caller)?;
        let mut listed = Vec::new();
        for project in all.iter().filter(|project| is_wanted(project)) {
            let Some(mount) = self.mount_of(&project.folder)? else { continue };
            listed.extend(self.visible(
                &view,
                &Principal { mount, ..caller.clone() },
                &identities,
                project,
                &all,
            )?);
        }
        listed.sort_by(|one, other| (&one.name, &one.mount).cmp(&(&other.name, &other.mount)));
        Ok(listed)
    }

    /// # Errors
    /// [`AppError::NO_SUCH_PROJECT`] also for a project that [`Projects::list`] omits.
    pub fn show(&self, caller: &Principal, name: &str) -> Result<ProjectSummary, AppError> {
        let (caller, folder) = self.locate(caller, name)?.ok_or(AppError::NO_SUCH_PROJECT)?;
        let view = self.replica.view();
        let project = self.find(&view, &folder)?.ok_or(AppError::NO_SUCH_PROJECT)?;
        let all = self.all(&view)?;
        let summary = self.visible(&view, &caller, &self.identities_of(&view, &caller)?, &project, &all)?;
        let mut summary = summary.ok_or(AppError::NO_SUCH_PROJECT)?;
        if summary.can_manage {
            summary.offered_logins.extend(project.logins().iter().map(|login| login.path.to_string()));
            all.iter().for_each(|other| add_shares(&mut summary, &project, other));
        }
        Ok(summary)
    }

    /// Returns the summary of a project, or `None` if the caller neither manages it nor sees any of its environments.
    fn visible(
        &self,
        view: &View,
        caller: &Principal,
        identities: &[(IdentityKind, IdentityId)],
        project: &Project,
        all: &[Project],
    ) -> Result<Option<ProjectSummary>, AppError> {
        let can_manage = caller.authorize_project(&project.folder, Some(project), identities).is_ok();
        let unadopted = folder::unadopted(view, project)?;
        let mut summary = without_owners(view, caller, (project, all), &unadopted, can_manage)?;
        for environment in &project.environments {
            if !summary.environments.is_empty() && !folder::exists(view, project, environment)? {
                summary.environments.retain(|listed| listed.name != environment.name.as_str());
            }
        }
        if !can_manage && summary.environments.is_empty() {
            return Ok(None);
        }
        Ok(Some(ProjectSummary { owners: self.owners(view, project)?, ..summary }))
    }

    pub(super) fn summarize(
        &self,
        view: &View,
        caller: &Principal,
        project: &Project,
        can_manage: bool,
    ) -> Result<ProjectSummary, AppError> {
        let summary = without_owners(view, caller, (project, &self.all(view)?), &[], can_manage)?;
        Ok(ProjectSummary { owners: self.owners(view, project)?, ..summary })
    }

    /// Returns the owners that still exist.
    pub(super) fn owners(&self, view: &View, project: &Project) -> Result<Vec<OwnerSummary>, AppError> {
        let reader = IdentityReader::new(view, &self.grants);
        let mut owners = Vec::new();
        for &(kind, id) in &project.owners {
            let Some(owner) = reader.find(kind, UniqueKey::Id(id))?.map(|found| found.identity) else {
                continue;
            };
            let rights = RightsReader::new(reader)?;
            let name =
                shown_login(&owner, rights.mounts()).map_or(owner.name.as_str(), |(_, name)| name).to_owned();
            owners.push(OwnerSummary { kind, id: owner.id, name, is_disabled: owner.is_disabled });
        }
        owners.sort_by(|one, other| (one.kind, &one.name).cmp(&(other.kind, &other.name)));
        owners.dedup_by_key(|owner| (owner.kind, owner.id));
        Ok(owners)
    }
}

fn without_owners(
    view: &View,
    caller: &Principal,
    (project, all): (&Project, &[Project]),
    unadopted: &[Child],
    can_manage: bool,
) -> Result<ProjectSummary, AppError> {
    let recorded = project.environments.iter().map(|it| (it.name.as_str(), it.is_folder));
    let mut environments = Vec::new();
    for (name, is_folder) in recorded.chain(unadopted.iter().map(|it| (it.name.as_str(), it.is_folder))) {
        let (_, path) = parse_environment(project, name)?;
        let inside = if is_folder { folder::below(view, &path)? } else { Vec::new() };
        let may = |operation| {
            caller.may(operation, &path) || inside.iter().any(|secret| caller.may(operation, &secret.name))
        };
        let can_read = may(Operation::Read);
        let can_write = may(Operation::Update) || may(Operation::Patch);
        if can_manage || can_read || can_write || may(Operation::List) {
            let recorded = project.environment(name);
            let layers = recorded.map(|it| Projects::layers_of(view, project, it, all)).transpose()?;
            environments.push(EnvironmentSummary {
                id: recorded.map(|it| project.id_of(it)),
                name: name.to_owned(),
                path: path.to_string(),
                is_folder,
                read_role: recorded.map(|it| it.read_role.to_string()),
                write_role: recorded.map(|it| it.write_role.to_string()),
                can_read,
                can_write,
                has_previews: recorded.is_some_and(|it| it.previews.is_some()),
                is_inherited: recorded.is_some_and(|it| project.is_layer(it)),
                layers: layers.unwrap_or_default(),
                shared_with: Vec::new(),
            });
        }
    }
    environments.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(ProjectSummary {
        name: project.folder.to_string(),
        mount: caller.mount.path().to_owned(),
        environments,
        owners: Vec::new(),
        owners_may_invite: project.owners_may_invite,
        expand: project.expand.is_some(),
        mask: project.mask.is_some(),
        can_manage,
        offered: Vec::new(),
        offered_logins: Vec::new(),
        login_shares: BTreeMap::new(),
    })
}

/// Adds what `project` and `other` share with each other.
fn add_shares(summary: &mut ProjectSummary, project: &Project, other: &Project) {
    let offered = other.environments.iter().filter(|environment| environment.is_shared_with(&project.id));
    summary.offered.extend(offered.map(|environment| format!("{}/{}", other.folder, environment.name)));
    for login in other.logins().iter().filter(|login| project.contains(&login.path)) {
        summary.login_shares.entry(login.path.to_string()).or_default().push(other.folder.to_string());
    }
    for listed in &mut summary.environments {
        if project.environment(&listed.name).is_some_and(|environment| environment.is_shared_with(&other.id))
        {
            listed.shared_with.push(other.folder.to_string());
        }
    }
}
