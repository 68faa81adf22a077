//! Sets a project's owners. They are stored by ID, so a later person or group of the same name owns nothing.

use futures::future::BoxFuture;
use hyperion_vault_app::access::identity::{Assignee, Candidate, IdentityReader, Revised, RightsReader};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::auth::{AuthName, SettingKind};
use hyperion_vault_core::identity::{Identity, IdentityKind};
use hyperion_vault_core::policy::{AdminPermit, ProjectPermit};
use hyperion_vault_core::project::{PROJECT_OWNERS_MAX, Project};
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};

use super::holders::{display_name, logins_of};
use super::plan::Planner;
use super::{OwnersChange, Projects};

/// What projects need from access reviews, which are a layer above them.
pub trait OwnerNames: Send + Sync {
    /// Replaces the names of a directory's people with their IDs, because a stored name may have changed hands.
    fn replace_with_ids<'a>(
        &'a self,
        permit: AdminPermit,
        change: &'a mut OwnersChange,
    ) -> BoxFuture<'a, Result<(), AppError>>;
}

impl Projects {
    pub(super) async fn ask_directories(
        &self,
        permit: &ProjectPermit,
        change: &mut OwnersChange,
    ) -> Result<(), AppError> {
        let admin = permit.caller().authorize_admin()?;
        if change.add.len().max(change.remove.len()) > PROJECT_OWNERS_MAX {
            return Err(too_many());
        }
        self.owner_names.replace_with_ids(admin, change).await
    }
}

fn too_many() -> AppError {
    AppError::Invalid(format!("a project can have at most {PROJECT_OWNERS_MAX} owners; use a group"))
}

impl Planner<'_, '_> {
    pub(super) fn change_owners(
        &mut self,
        mut project: Project,
        change: &OwnersChange,
    ) -> Result<Project, AppError> {
        self.require_admin()?;
        // This drops deleted owners, and follows merged ones.
        project.owners =
            self.projects.owners(self.view, &project)?.iter().map(|it| (it.kind, it.id)).collect();
        for (kind, name) in &change.remove {
            let owner = self.find_owner(*kind, name)?.new;
            let name = self.readable_name(&owner, name)?;
            if project.owners.remove(&(*kind, owner.id)) {
                self.note("remove", format_args!("owner {name}"));
            } else {
                self.warn(format!("{name} is not listed as an owner, but may be in a group that is"));
            }
        }
        for (kind, name) in &change.add {
            let mut owner = self.find_owner(*kind, name)?;
            if project.owners.insert((*kind, owner.new.id)) {
                let name = self.confirmed_name(&project, &owner.new, name)?;
                self.note(
                    "add",
                    format_args!("owner {name}, who can give access to everything in {}/", project.folder),
                );
                if owner.old.is_none() && owner.new.is_external {
                    self.warn(format!("the members of {name} become owners at their next login"));
                }
                // An entity that a login created would otherwise be removed once it is unused.
                owner.new.expires = false;
                let command = self.assignments()?.command([owner], false)?;
                self.plan.commands.extend(command);
            }
        }
        if let Some(may_invite) = change.owners_may_invite.filter(|new| *new != project.owners_may_invite) {
            project.owners_may_invite = may_invite;
            self.note(if may_invite { "enable" } else { "disable" }, "invitations by owners");
        }
        if project.owners.len() > PROJECT_OWNERS_MAX { Err(too_many()) } else { Ok(project) }
    }

    /// A user who has not logged in yet gets an entity, and a group mapping an external group.
    fn find_owner(&self, kind: IdentityKind, text: &str) -> Result<Revised, AppError> {
        let all = RightsReader::new(IdentityReader::new(self.view, &self.projects.grants))?
            .candidates(kind, text)?;
        let found = Candidate::choose(all, text).map_err(|error| AppError::Conflict(error.to_string()))?;
        let Candidate { path, name, record, .. } = found.ok_or_else(|| {
            AppError::missing(match kind {
                IdentityKind::Group => format!("there is no group {text:?}"),
                IdentityKind::Entity => {
                    format!("there is no person {text:?}; someone who uses single sign-on or LDAP must log in once first")
                }
            })
        })?;
        let id = record.map(|record| record.id);
        self.assignments()?.record_of(&Assignee { kind, id, mount: path.as_ref(), alias: &name, name: text })
    }

    /// Returns `given`, or the owner's name if it is their ID.
    fn readable_name(&self, owner: &Identity, given: &str) -> Result<String, AppError> {
        if !given.eq_ignore_ascii_case(&owner.id.to_string()) {
            return Ok(given.to_owned());
        }
        let rights = RightsReader::new(IdentityReader::new(self.view, &self.projects.grants))?;
        Ok(display_name(owner, rights.mounts()))
    }

    fn user(&self, method: &AuthName, name: &str) -> Result<Option<StoredSetting>, AppError> {
        let Ok(name) = AuthName::parse(&name.to_lowercase()) else { return Ok(None) };
        self.projects.grants.verified(cluster_settings::get(&**self.view, method, SettingKind::User, &name)?)
    }

    /// Returns a new owner's full name. Another project's owners could have invited someone under a colleague's name, so
    /// such a person must be `given` in full.
    fn confirmed_name(&self, project: &Project, owner: &Identity, given: &str) -> Result<String, AppError> {
        let rights = RightsReader::new(IdentityReader::new(self.view, &self.projects.grants))?;
        for (path, name) in logins_of(owner, rights.mounts()) {
            let inviter = self.user(path, name)?.and_then(|row| row.setting.token_settings()?.project);
            let is_short = owner.kind == IdentityKind::Entity && given.eq_ignore_ascii_case(name);
            if is_short && inviter.is_some_and(|id| id != project.id) {
                return Err(AppError::Conflict(format!(
                    "the owners of another project invited {path}/{name}; if this is the person you mean, use that \
                     full name"
                )));
            }
        }
        Ok(display_name(owner, rights.mounts()))
    }
}
