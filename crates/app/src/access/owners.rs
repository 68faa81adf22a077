//! The access that a project's owners give: to people and groups, to CI jobs, and to those whom they invite.
//!
//! An owner names only an environment and a level. The use cases choose every role, policy and stored name.

mod credentials;
mod logins;
mod members;

use std::collections::BTreeMap;
use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{ClusterSetting, SettingKind, TokenSettings};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::identity::Identity;
use hyperion_vault_core::policy::{Policy, Principal, ProjectPermit};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::project::{AccessLevel, PROJECT_ENVIRONMENTS_MAX, PROJECTS_MAX, Project};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::PutPolicy;
use hyperion_vault_core::state::table::{cluster_settings, policies};
use hyperion_vault_core::time::Timestamp;

pub use credentials::{ListedCredential, NewCredential, ProjectToken};
pub use logins::{LOGIN_PROVIDERS, login_questions};
pub use members::{Access, Grantee, Member};

pub(crate) use credentials::revocation;

use crate::access::cluster_settings::ClusterSettings;
use crate::access::logins::{Invited, Invitee, Inviter, Logins};
use crate::access::review::AccessReview;
use crate::access::tokens::Tokens;
use crate::error::AppError;
use crate::ports::View;
use crate::projects::Projects;
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;

/// Takes the place of `default`, to which an admin may have added rules for other secrets.
const BASE_POLICY: &str = "project-default";

pub struct Owners {
    pub replica: Arc<Replica>,
    pub settings: Arc<ClusterSettings>,
    pub entropy: Arc<dyn Entropy>,
    pub projects: Projects,
    pub logins: Arc<Logins>,
    pub tokens: Tokens,
    pub review: AccessReview,
}

impl Owners {
    /// Returns the permit for a project that exists.
    pub fn authorize(&self, caller: &Principal, name: &str) -> Result<ProjectPermit, AppError> {
        let permit = self.projects.authorize(caller, name)?;
        self.projects.record(&self.replica.view(), &permit)?;
        Ok(permit)
    }

    /// Returns when the project got its name. Earlier audit records may be those of another project, so only an admin
    /// has no such bound.
    pub(crate) fn visible_since(&self, permit: &ProjectPermit) -> Result<Option<Timestamp>, AppError> {
        let name = Project::row_name(permit.folder()).ok_or(AppError::NO_SUCH_PROJECT)?;
        let row =
            cluster_settings::get(&*self.replica.view(), &Project::namespace(), SettingKind::Project, &name)?;
        let created_at = row.ok_or(AppError::NO_SUCH_PROJECT)?.created_at;
        Ok((!permit.is_admin()).then_some(created_at))
    }

    /// Invites a new person, who gets a level in each of the named environments and nothing else.
    pub async fn invite(
        &self,
        permit: &ProjectPermit,
        invitee: Invitee<'_>,
        access: &BTreeMap<String, String>,
        audit: &mut AuditContext,
    ) -> Result<Invited, AppError> {
        let inviter = |view: &View| {
            let project = self.projects.record(view, permit)?;
            if !project.owners_may_invite && !permit.is_admin() {
                return Err(AppError::denied(
                    "permission denied: an admin has not allowed the owners of this project to invite people",
                ));
            }
            let mut roles = Vec::new();
            for (environment, level) in access {
                if let Some(level) = parse_level(level)? {
                    roles.push(self.projects.confined_role(view, permit, &project, environment, level)?);
                }
            }
            if roles.is_empty() {
                return Err(AppError::Invalid("give access to at least one environment".to_owned()));
            }
            Ok(Inviter::Owner { project, roles })
        };
        let about = audited_levels(permit, access)?;
        Box::pin(self.logins.invite_as(permit.caller(), invitee, &inviter, about, audit)).await
    }
}

impl ClusterSettings {
    /// Returns the projects of all mounts. One whose row was altered has no owners, and is omitted.
    pub(crate) fn projects(&self) -> Result<Vec<Project>, AppError> {
        let view = self.replica().view();
        let mut projects = Vec::new();
        for row in
            cluster_settings::page(&*view, &Project::namespace(), SettingKind::Project, None, PROJECTS_MAX)?
        {
            if let Some(ClusterSetting::Project(project)) = self.grants.authentic(row)?.map(|row| row.setting)
            {
                projects.push(*project);
            }
        }
        Ok(projects)
    }
}

/// Whether the project lists this entity or group, or one that was merged into it.
pub(crate) fn is_owner(project: &Project, identity: &Identity) -> bool {
    identity.merged.iter().chain([&identity.id]).any(|id| project.owners.contains(&(identity.kind, *id)))
}

pub(crate) fn full_folder(permit: &ProjectPermit) -> FullPath {
    FullPath::of(permit.caller().mount.path(), permit.folder().as_str())
}

/// Returns the settings of a login that a project's owners create. Adds the command that creates its policy, if needed.
pub(crate) fn confined_settings(
    view: &View,
    grants: &GrantVerifier,
    project: &Project,
    commands: &mut Vec<Command>,
) -> Result<TokenSettings, AppError> {
    let name = PolicyName::parse(BASE_POLICY).map_err(AppError::internal)?;
    let text = Policy::built_in_default().text().to_owned();
    match grants.verified(policies::get(&**view, &name)?)? {
        Some(stored) if stored.text == text => {}
        Some(_) => {
            return Err(AppError::Conflict(format!(
                "the policy {name} differs from the built-in default policy, and could give access outside the \
                 project; ask an admin to delete it, and then try again"
            )));
        }
        None => {
            let mac = GrantMac::from_bytes([0; 32]);
            let mut put = PutPolicy { name: name.clone(), text, mac, sealed: None, allows_slashes: None };
            put.mac = grants.mac(&put.mac_input())?;
            commands.push(Command::PutPolicy(put));
        }
    }
    Ok(TokenSettings {
        policies: PolicyNames::new([name]).map_err(AppError::internal)?,
        no_default_policy: true,
        project: Some(project.id),
        ..TokenSettings::default()
    })
}

fn parse_level(text: &str) -> Result<Option<AccessLevel>, AppError> {
    match text {
        "read" => Ok(Some(AccessLevel::Read)),
        "write" => Ok(Some(AccessLevel::Write)),
        "none" => Ok(None),
        _ => Err(AppError::Invalid("the level must be read, write or none".to_owned())),
    }
}

/// An audit record lists `/MOUNT/PROJECT/ENVIRONMENT#LEVEL`, so that a search for the project finds it.
fn audited_level(permit: &ProjectPermit, environment: &str, level: &str) -> (String, Option<u64>) {
    (format!("{}/{environment:.128}#{level:.5}", full_folder(permit)), None)
}

fn audited_levels(
    permit: &ProjectPermit,
    access: &BTreeMap<String, String>,
) -> Result<Vec<(String, Option<u64>)>, AppError> {
    let max = PROJECT_ENVIRONMENTS_MAX;
    if access.is_empty() || access.len() > max {
        return Err(AppError::Invalid(format!("access must name from 1 to {max} environments")));
    }
    Ok(access.iter().map(|(environment, level)| audited_level(permit, environment, level)).collect())
}
