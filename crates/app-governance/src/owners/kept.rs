//! Lists what a person or group keeps after a right was taken away, and ends the items that the caller chooses.

mod end;
mod item;

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::access::ownership::is_owner;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Principal, ProjectPermit};
use hyperion_vault_core::policy_name::PolicyName;

pub use item::KeptItem;

use super::{Grantee, Owners, full_folder, parse_level};
use crate::projects::NO_SUCH_ENVIRONMENT;
use crate::record::PAGE_WAIT;
use crate::review::kept::{IssuedTokens, Loss};
use crate::review::{Directory, Grant, Subject, SubjectKind};
use item::Viewer;

/// The most roles, policies and groups in one question.
const LOST_MAX: usize = 256;

/// What was taken away, and who asks about it.
pub enum Taken<'a> {
    /// Access beyond the level of each environment. Without any, the ownership of the project.
    InProject { permit: &'a ProjectPermit, left: &'a BTreeMap<String, String> },
    /// Listing needs the review permission, and ending needs an admin.
    Rights {
        caller: &'a Principal,
        roles: &'a [String],
        policies: &'a [String],
        groups: &'a [String],
        /// The roles and policies that they got instead, which are left out.
        given: &'a [String],
    },
}

#[derive(Default)]
pub struct Kept {
    pub items: Vec<KeptItem>,
    pub ended: Vec<KeptItem>,
    pub is_partial: bool,
}

impl Owners {
    /// Without a `grantee`, lists what everyone would keep if the roles, policies and groups were deleted.
    pub async fn kept(&self, grantee: Option<&Grantee>, taken: &Taken<'_>) -> Result<Kept, AppError> {
        let viewer = match taken {
            Taken::InProject { permit, .. } if permit.is_admin() => Viewer::Admin,
            Taken::InProject { permit, .. } => {
                Viewer::Owner(self.projects.record(&self.replica.view(), permit)?)
            }
            Taken::Rights { caller, .. } if caller.acl.is_admin() => Viewer::Admin,
            Taken::Rights { caller, .. } => caller.authorize_review().map(|_| Viewer::Reviewer)?,
        };
        let person = grantee.filter(|it| it.kind == SubjectKind::Person).map(|it| it.name.clone());
        let roles = if let Taken::Rights { roles, .. } = taken { roles.to_vec() } else { Vec::new() };
        let directory = self.review.with_tokens(person, roles).await?;
        let Some(grantee) = grantee else {
            let loss = Box::pin(self.loss(&directory, None, taken)).await?;
            let (ways, is_partial) = self.review.ways_after_deletion(directory, loss).await?;
            return Ok(Kept { items: viewer.items(ways), ended: Vec::new(), is_partial });
        };
        let subject = match Box::pin(self.review.resolve(&directory, grantee.kind, &grantee.name)).await {
            Err(missing @ AppError::NotFound(_))
                if grantee.kind == SubjectKind::Person && !matches!(viewer, Viewer::Owner(_)) =>
            {
                self.review.unlisted_entity(&grantee.name)?.ok_or(missing)?
            }
            found => found?,
        };
        let loss = Box::pin(self.loss(&directory, Some(&subject), taken)).await?;
        // Owners cannot list a group's members.
        let with_members = !matches!(viewer, Viewer::Owner(_));
        let (ways, is_partial) = self.review.ways_kept(directory, subject, loss, with_members).await?;
        Ok(Kept { items: viewer.items(ways), ended: Vec::new(), is_partial })
    }

    /// Warns a client that has just set these levels, and may never ask for the list, if more access remains.
    pub async fn announce_kept(
        &self,
        permit: &ProjectPermit,
        grantee: &Grantee,
        left: &BTreeMap<String, String>,
    ) {
        if left.values().all(|level| level == "write") {
            return;
        }
        match Box::pin(self.kept(Some(grantee), &Taken::InProject { permit, left })).await {
            Ok(Kept { items, .. }) if items.is_empty() => {}
            Ok(Kept { items, .. }) => {
                let access =
                    BTreeSet::from_iter(items.iter().flat_map(|item| &item.way.access).map(String::as_str));
                let whose = if grantee.kind == SubjectKind::Group { " or a member" } else { "" };
                let access = Vec::from_iter(access).join(", ");
                request::notify(format!("{}{whose} can still get {access} by other means", grantee.name));
            }
            Err(error) => request::notify(format!(
                "cannot check whether {} has access in another way: {error}",
                grantee.name
            )),
        }
    }

    /// Ends the items with these IDs, each with its own audit record, and returns what is left.
    pub async fn end_kept(
        &self,
        grantee: Option<&Grantee>,
        taken: &Taken<'_>,
        ids: &[String],
        audit: &mut AuditContext,
    ) -> Result<Kept, AppError> {
        let permit = match taken {
            Taken::InProject { permit, .. } => Some(*permit),
            Taken::Rights { caller, .. } => caller.authorize_admin().map(|_| None)?,
        };
        let mut unknown = BTreeSet::from_iter(ids);
        let mut ended = self.kept(grantee, taken).await?.items;
        ended.retain(|item| unknown.remove(&item.id));
        if let Some(id) = unknown.first() {
            return Err(AppError::Conflict(format!(
                "they keep nothing with the ID {id:.32}; it may have ended, so list the items again (nothing was changed)"
            )));
        }
        if let Some(item) = ended.iter().find(|item| !item.is_endable) {
            return Err(AppError::Conflict(format!(
                "you cannot end the access through {} here (nothing was changed)",
                item.through
            )));
        }
        // A search for the project finds the records by this.
        audit.set_supplied(permit.map(|permit| (format!("{}/#none", full_folder(permit)), None)));
        for item in &ended {
            Box::pin(self.end_way(&item.way, permit, audit)).await?;
        }
        Ok(Kept { ended, ..self.kept(grantee, taken).await? })
    }

    async fn loss(
        &self,
        directory: &Directory,
        subject: Option<&Subject>,
        taken: &Taken<'_>,
    ) -> Result<Loss, AppError> {
        match taken {
            Taken::InProject { permit, left } => self.loss_in_project(permit, subject, left),
            Taken::Rights { roles, policies, groups, given, .. } => {
                if !(1..=LOST_MAX).contains(&(roles.len() + policies.len() + groups.len())) {
                    return Err(AppError::Invalid(format!(
                        "name from 1 to {LOST_MAX} roles, policies and groups"
                    )));
                }
                let mut left = Vec::new();
                for name in *groups {
                    left.push(self.review.resolve(directory, SubjectKind::Group, name).await?);
                }
                let mut loss =
                    self.review.loss_of(subject, existing_grants(directory, roles, policies)?, &left)?;
                loss.given = given.to_vec();
                loss.issued = Some(self.issued_tokens(directory).await?);
                Ok(loss)
            }
        }
    }

    async fn issued_tokens(&self, directory: &Directory) -> Result<IssuedTokens, AppError> {
        let recorded = Box::pin(self.record.current(PAGE_WAIT)).await?;
        let coverage = &recorded.coverage;
        if coverage.since.is_none() || !coverage.gaps.is_empty() || !coverage.unreachable.is_empty() {
            request::notify(
                "the access record is incomplete, so tokens that they created may be missing from the list",
            );
        }
        IssuedTokens::new(recorded, directory)
    }

    fn loss_in_project(
        &self,
        permit: &ProjectPermit,
        subject: Option<&Subject>,
        left: &BTreeMap<String, String>,
    ) -> Result<Loss, AppError> {
        let project = self.projects.record(&self.replica.view(), permit)?;
        let mut levels = Vec::new();
        for (name, level) in left {
            levels.push((project.environment(name).ok_or(NO_SUCH_ENVIRONMENT)?, parse_level(level)?));
        }
        if left.is_empty() {
            // The list leaves this out, so that it can preview a removal.
            if let Some(subject) = subject
                && subject.record().is_some_and(|record| is_owner(&project, record))
            {
                request::notify(format!("{} is still an owner of {}", subject.label(), project.folder));
            }
            levels.extend(project.environments.iter().map(|environment| (environment, None)));
        }
        let mut loss = self.review.loss_in_project(&project, &permit.caller().mount, &levels)?;
        loss.is_ownership = left.is_empty();
        Ok(loss)
    }
}

/// A name that no longer exists gave nothing. If none exists, an empty answer would hide a misspelling.
fn existing_grants(
    directory: &Directory,
    roles: &[String],
    policies: &[String],
) -> Result<Vec<Grant>, AppError> {
    let is_named = !roles.is_empty() || !policies.is_empty();
    let roles = roles.iter().filter_map(|name| RoleName::parse(name).ok()).map(Grant::Role);
    let policies = policies.iter().filter_map(|name| PolicyName::parse(name).ok()).map(Grant::Policy);
    let exists = |grant: &Grant| {
        directory.subjects.iter().any(|it| it.kind == grant.kind() && it.name == grant.name())
    };
    let grants = Vec::from_iter(roles.chain(policies).filter(exists));
    if is_named && grants.is_empty() { Err(AppError::NotFound("no such role or policy")) } else { Ok(grants) }
}
