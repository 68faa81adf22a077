//! Ends one way in which someone keeps access.

use hyperion_vault_app::access::token_selection::TokenSelection;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_core::identity::{Identity, IdentityId};
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::ProjectPermit;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::RevokeToken;
use hyperion_vault_core::state::token_index::TokenProfile;

use crate::owners::Owners;
use crate::owners::members::{assignee, remove_grants};
use crate::projects::credentials::revocation;
use crate::review::kept::{Source, Way};
use crate::review::{Grant, Subject, SubjectKind};

impl Owners {
    /// Without a `permit`, the caller must be an admin.
    pub(super) async fn end_way(
        &self,
        way: &Way,
        permit: Option<&ProjectPermit>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let holder = format!("{}:{}", way.holder.kind.as_str(), way.holder.name);
        let (action, name) = match &way.source {
            Source::Credential(_, credential) => (Action::TokenRevoke, credential.row.full_name()),
            Source::Issued(token) => (Action::TokenRevoke, token.name.clone()),
            Source::Tokens(_) => (Action::TokenRevoke, holder),
            Source::Ownership(project) => (Action::ProjectOwners, project.folder.to_string()),
            Source::Assigned(_) | Source::Temporary(_) | Source::Login(_) | Source::Membership { .. } => {
                (Action::IdentityWrite, holder)
            }
        };
        audit.begin_next(action);
        audit.set_name(&name);
        if let Source::Issued(token) = &way.source
            && token.kind == SubjectKind::ServiceToken
        {
            let tokens =
                TokenSelection::of(&self.replica, Accessor::parse(&name).into_iter().collect()).await?;
            return tokens.revoke(&self.replica, audit).await;
        }
        let plan = |view: &View| {
            if let Some(permit) = permit {
                self.projects.record(view, permit)?;
            }
            Ok((self.ending(view, way)?, ()))
        };
        self.replica.change_all(plan, audit).await?;
        if let Source::Login(grant) | Source::Tokens(grant) = &way.source
            && way.holder.kind == SubjectKind::Person
            && permit.is_none_or(ProjectPermit::is_admin)
        {
            let tokens = TokenSelection::find(&self.replica, tokens_with(&way.holder, grant.clone())).await?;
            if !tokens.accessors.is_empty() {
                audit.begin_next(Action::TokenRevoke);
                tokens.revoke(&self.replica, audit).await?;
            }
        }
        Ok(())
    }

    fn ending(&self, view: &View, Way { holder, source, .. }: &Way) -> Result<Vec<Command>, AppError> {
        let assignments = self.assignments(view)?;
        let assignee = assignee(holder);
        let command = match source {
            Source::Assigned(grant) => assignments.revise(&assignee, |record| unassign(record, grant))?,
            Source::Temporary(grant) => assignments.revise(&assignee, |record| {
                record.end_temporary_grants(assignments.now, |own| own.id == grant.id);
                Ok(())
            })?,
            Source::Membership { direct, .. } => assignments.revise(&assignee, |record| {
                record.groups.remove(&direct.id);
                Ok(())
            })?,
            Source::Login(grant) => match self.login_row(view, holder)? {
                Some(row) => self.without_grants(row, std::slice::from_ref(grant))?,
                None => None,
            },
            Source::Tokens(_) => None,
            Source::Issued(token) => {
                let name = TokenName::parse(&token.name).map_err(AppError::internal)?;
                Some(Command::RevokeToken(RevokeToken { name }))
            }
            Source::Ownership(project) => {
                let mut project = self.current(view, project)?;
                let ids = ids_of(holder);
                project.owners.retain(|(kind, id)| *kind != assignee.kind || !ids.contains(id));
                Some(self.projects.put_command(view, &project)?)
            }
            Source::Credential(project, credential) => {
                let mut project = self.current(view, project)?;
                project.credentials.retain(|own| own != credential);
                let put = self.projects.put_command(view, &project)?;
                return Ok(revocation(view, credential)?.into_iter().chain([put]).collect());
            }
        };
        Ok(Vec::from_iter(command))
    }

    fn current(&self, view: &View, project: &Project) -> Result<Project, AppError> {
        self.projects
            .all(view)?
            .iter()
            .find(|found| found.id == project.id)
            .cloned()
            .ok_or(AppError::NO_SUCH_PROJECT)
    }
}

fn unassign(record: &mut Identity, grant: &Grant) -> Result<(), AppError> {
    let mut roles = record.roles().to_vec();
    remove_grants(&mut roles, &mut record.policies, std::slice::from_ref(grant))?;
    record.roles = Some(roles).filter(|roles| !roles.is_empty());
    Ok(())
}

/// Includes the entities that were merged into the holder's.
fn ids_of(holder: &Subject) -> Vec<IdentityId> {
    holder.record().into_iter().flat_map(|record| record.merged.iter().copied()).chain(holder.id).collect()
}

fn tokens_with(person: &Subject, grant: Grant) -> impl Fn(&TokenProfile) -> bool + Send + use<> {
    let ids = ids_of(person);
    let login = person.name.clone();
    move |token| {
        // A token from before the upgrade to entities has only the name of its login.
        let is_theirs =
            token.entity.map_or(token.is_login && token.identity.as_str() == login, |id| ids.contains(&id));
        is_theirs
            && match &grant {
                Grant::Role(name) => token.roles.contains(name),
                Grant::Policy(name) => token.policies.contains(name),
            }
    }
}
