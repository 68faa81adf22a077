//! Finds the ways in which a person or group still has access that was taken from them.
//!
//! Each thing that they hold is compiled on its own and compared with the loss. It counts only if their combined rights
//! allow the request too, so the result agrees with an access check.

mod issued;
mod loss;

use std::collections::BTreeSet;
use std::sync::Arc;

use hyperion_vault_app::access::ownership::is_owner;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::identity::{Alias, Identity, IdentityId, ResolvedEntity, TemporaryGrant};
use hyperion_vault_core::policy::Acl;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::project_credential::{CredentialRow, ProjectCredential};
use hyperion_vault_core::state::table::tokens;

pub(crate) use issued::IssuedTokens;
pub(crate) use loss::Loss;

use super::focus::Focus;
use super::reasons::alone;
use super::subject::Rights;
use super::{AccessReview, Directory, Grant, Scope, Subject, SubjectKind};
use crate::projects::credentials::revocation;

/// The most ways that one answer lists.
const WAYS_MAX: usize = 1_000;

/// One way in which `holder` has a part of the lost access.
pub(crate) struct Way {
    pub holder: Arc<Subject>,
    pub source: Source,
    /// The parts of the loss that it gives.
    pub access: Vec<String>,
    /// Whether it gives or denies anything else.
    pub is_wider: bool,
}

pub(crate) enum Source {
    /// In the holder's entity or group.
    Assigned(Grant),
    Temporary(Box<TemporaryGrant>),
    /// In the holder's user, login role or group mapping.
    Login(Grant),
    /// Only in tokens from earlier logins.
    Tokens(Grant),
    /// The holder is in the group `direct`, which is or belongs to the group `giver`. That has `grant`, or else owns a project.
    Membership {
        direct: Box<Identity>,
        giver: String,
        grant: Option<Grant>,
    },
    Ownership(Box<Project>),
    /// The holder created it.
    Credential(Box<Project>, ProjectCredential),
    /// A token that the holder created outside a project.
    Issued(Box<Subject>),
}

impl AccessReview {
    /// Lists what is needed to examine one `person`, or else anyone, after the loss of `roles`. The caller must authorize
    /// whatever it shows of the result.
    pub(crate) async fn with_tokens(
        &self,
        person: Option<String>,
        roles: Vec<String>,
    ) -> Result<Directory, AppError> {
        let is_needed = move |subject: &Subject| match subject.kind {
            SubjectKind::Role => roles.contains(&subject.name),
            kind => !matches!(kind, SubjectKind::Person | SubjectKind::Machine | SubjectKind::LoginRole),
        };
        self.blocking(move |review| match person {
            Some(who) => review.load_named_and(Scope::Everything, &who, &is_needed),
            None => {
                let test = |it: &Subject, _: &Rights| Ok(it.kind == SubjectKind::Person || is_needed(it));
                review.load_for(Scope::Everything, Focus::rights(&test))
            }
        })
        .await
    }

    /// Covers the linked logins of a person, and a group's members if `with_members`. Also returns whether the list is partial.
    pub(crate) async fn ways_kept(
        &self,
        directory: Directory,
        subject: Subject,
        loss: Loss,
        with_members: bool,
    ) -> Result<(Vec<Way>, bool), AppError> {
        self.blocking(move |review| {
            let mut search = Search {
                review,
                loss: &loss,
                covered: BTreeSet::new(),
                is_deletion: false,
                ways: Vec::new(),
            };
            let is_listed = |id: &IdentityId| directory.subjects.iter().any(|it| it.id == Some(*id));
            // The linked logins of someone who was renamed in their directory were not found by name.
            let directory = match subject.id.filter(|id| !is_listed(id)) {
                Some(id) => review.load_named(Scope::Everything, &id.to_string())?,
                None => directory,
            };
            let subject = Arc::new(subject);
            search.examine(&subject)?;
            if subject.kind == SubjectKind::Group {
                search.covered =
                    subject.entity().iter().flat_map(|it| &it.groups).map(|group| group.id).collect();
            }
            for other in directory.subjects.into_iter().filter(|other| other.kind == SubjectKind::Person) {
                let is_affected = match subject.kind {
                    SubjectKind::Group => {
                        with_members && is_member(&other, &subject) && !search.stays_owner(&other)
                    }
                    _ => other.id.is_some() && other.id == subject.id && other.method != subject.method,
                };
                if is_affected && search.ways.len() >= WAYS_MAX {
                    return Ok((search.ways, true));
                }
                if is_affected {
                    search.examine(&Arc::new(other))?;
                }
            }
            Ok((search.ways, directory.is_partial))
        })
        .await
    }

    /// Like [`AccessReview::ways_kept`], for everyone who would lose something if the roles, policies and groups were deleted.
    pub(crate) async fn ways_after_deletion(
        &self,
        directory: Directory,
        loss: Loss,
    ) -> Result<(Vec<Way>, bool), AppError> {
        self.blocking(move |review| {
            let covered = loss.groups.iter().filter_map(|group| group.id).collect();
            let mut search = Search { review, loss: &loss, covered, is_deletion: true, ways: Vec::new() };
            let is_affected = |person: &Subject| {
                person.kind == SubjectKind::Person
                    && (loss.grants.iter().any(|grant| person.holds(grant))
                        || loss.groups.iter().any(|group| is_member(person, group)))
            };
            for person in directory.subjects.into_iter().filter(is_affected) {
                if search.ways.len() >= WAYS_MAX {
                    return Ok((search.ways, true));
                }
                search.examine(&Arc::new(person))?;
            }
            Ok((search.ways, directory.is_partial))
        })
        .await
    }
}

struct Search<'a> {
    review: &'a AccessReview,
    loss: &'a Loss,
    /// The groups whose rights are already listed as the group's own, and not again for each member.
    covered: BTreeSet<IdentityId>,
    /// Whether the lost roles, policies and groups are about to be deleted, and so no longer count.
    is_deletion: bool,
    ways: Vec<Way>,
}

impl Search<'_> {
    fn examine(&mut self, holder: &Arc<Subject>) -> Result<(), AppError> {
        for rights in holder.rights.iter().filter(|rights| !rights.is_disabled()) {
            let Some(effective) = self.review.acl(rights)? else { continue };
            for (grant, source) in self.sources(holder, rights) {
                if self.is_left_out(&grant) {
                    continue;
                }
                let Some(acl) = self.review.acl(&alone(&grant, rights))? else { continue };
                self.compare(holder, source, &acl, &effective);
            }
        }
        let Some((record, resolved)) = holder.record().zip(holder.entity()) else { return Ok(()) };
        let memberships = self.memberships(record, resolved);
        for project in self.loss.projects.iter() {
            let owning = memberships.iter().filter(|(_, giver)| is_owner(project, giver));
            let inherited = owning.map(|(direct, giver)| membership(direct, giver, None));
            let is_listed = is_owner(project, record) && !self.loss.is_ownership;
            let own = is_listed.then(|| Source::Ownership(Box::new(project.clone())));
            for source in own.into_iter().chain(inherited).filter(|_| !holder.is_disabled()) {
                let Some(acl) = self.review.project_acl(project)? else { continue };
                self.compare(holder, source, &acl, &acl);
            }
            self.examine_credentials(holder, record, project)?;
        }
        self.examine_issued(holder, record)
    }

    fn is_left_out(&self, grant: &Grant) -> bool {
        self.loss.given.iter().any(|name| name == grant.name())
            || (self.is_deletion && self.loss.grants.contains(grant))
    }

    fn examine_issued(&mut self, holder: &Arc<Subject>, record: &Identity) -> Result<(), AppError> {
        let loss = self.loss;
        let Some(issued) = &loss.issued else { return Ok(()) };
        for token in issued.by(record)? {
            let mut in_projects = loss.projects.iter().flat_map(|project| &project.credentials);
            if !in_projects.any(|own| own.creator.is_some() && own.row.full_name() == token.name)
                && let Some(rights) = token.rights.first()
                && let Some(acl) = self.review.acl(rights)?
            {
                self.compare(holder, Source::Issued(Box::new(token.clone())), &acl, &acl);
            }
        }
        Ok(())
    }

    fn examine_credentials(
        &mut self,
        holder: &Arc<Subject>,
        record: &Identity,
        project: &Project,
    ) -> Result<(), AppError> {
        let view = self.review.replica.view();
        let is_holder = |id: IdentityId| id == record.id || record.merged.contains(&id);
        for credential in
            project.credentials.iter().filter(|credential| credential.creator.is_some_and(is_holder))
        {
            let now = self.review.replica.now(&view)?;
            let is_live = match &credential.row {
                CredentialRow::Token(name) => {
                    tokens::get(&*view, name)?.is_some_and(|token| token.is_live(now))
                }
                CredentialRow::LoginRole { .. } => revocation(&view, credential)?.is_some(),
            };
            if is_live
                && let Some(acl) =
                    self.review.acl(&Rights::of_grant(&Grant::Role(credential.role.clone())))?
            {
                self.compare(
                    holder,
                    Source::Credential(Box::new(project.clone()), credential.clone()),
                    &acl,
                    &acl,
                );
            }
        }
        Ok(())
    }

    fn compare(&mut self, holder: &Arc<Subject>, source: Source, acl: &Acl, effective: &Acl) {
        let is_default = matches!(&source, Source::Login(Grant::Policy(name)) if name.is_default());
        let access = self.loss.given_by(acl, effective, is_default);
        if access.is_empty() {
            return;
        }
        let is_wider = match &source {
            // What a remaining owner has created serves the project's programs.
            Source::Credential(project, _) if !self.loss.is_ownership && holder.owns(project) => true,
            // A group may also have other roles, own projects, or require a second factor. A token may serve a colleague.
            Source::Membership { .. } | Source::Ownership(_) | Source::Issued(_) => true,
            // A new login brings back whatever they are still entitled to.
            Source::Tokens(_) => false,
            Source::Assigned(_) | Source::Temporary(_) | Source::Login(_) | Source::Credential(..) => {
                !self.loss.includes(acl)
            }
        };
        self.ways.push(Way { holder: Arc::clone(holder), source, access, is_wider });
    }

    /// Returns each role and policy of one token, with where it comes from.
    fn sources(&self, holder: &Subject, rights: &Rights) -> Vec<(Grant, Source)> {
        let next_login = holder.rights.first().map(token_grants).unwrap_or_default();
        let mut found = Vec::new();
        for grant in token_grants(rights) {
            let source = if next_login.contains(&grant) { Source::Login } else { Source::Tokens };
            found.push((grant.clone(), source(grant)));
        }
        let Some(resolved) = rights.entity.as_deref() else { return found };
        let record =
            holder.record().filter(|_| holder.kind == SubjectKind::Group).unwrap_or(&resolved.entity);
        found.extend(lasting_grants(record).map(|grant| (grant.clone(), Source::Assigned(grant))));
        for grant in in_force(record, rights) {
            found.push((Grant::Role(grant.role.clone()), Source::Temporary(Box::new(grant.clone()))));
        }
        for (direct, giver) in self.memberships(record, resolved) {
            let temporary = in_force(giver, rights).map(|grant| Grant::Role(grant.role.clone()));
            let grants = lasting_grants(giver).chain(temporary);
            found.extend(grants.map(|grant| (grant.clone(), membership(direct, giver, Some(grant)))));
        }
        found
    }

    /// Pairs each direct group of `member` with itself, and with every group that it belongs to.
    fn memberships<'r>(
        &self,
        member: &Identity,
        resolved: &'r ResolvedEntity,
    ) -> Vec<(&'r Identity, &'r Identity)> {
        let mut pairs = Vec::new();
        for direct in resolved.groups.iter().filter(|group| member.groups.contains(&group.id)) {
            let mut seen = self.covered.clone();
            let mut pending = vec![direct];
            while let Some(giver) = pending.pop() {
                if seen.insert(giver.id) {
                    pairs.push((direct, giver));
                    pending.extend(resolved.groups.iter().filter(|parent| giver.groups.contains(&parent.id)));
                }
            }
        }
        pairs
    }

    /// A member who owns the project in another way loses nothing when the group is removed from its owners.
    fn stays_owner(&self, member: &Subject) -> bool {
        let records = member.entity().into_iter().flat_map(|it| it.groups.iter().chain([&it.entity]));
        let mut others = records.filter(|record| !self.covered.contains(&record.id));
        self.loss.is_ownership
            && others.any(|record| self.loss.projects.iter().any(|project| is_owner(project, record)))
    }
}

/// The members of a group mapping are those whose last login at its auth method reported the group.
fn is_member(person: &Subject, group: &Subject) -> bool {
    person.entity().is_some_and(|resolved| {
        let mut reported = resolved.entity.aliases.iter().flat_map(Alias::last_groups);
        resolved.groups.iter().any(|own| Some(own.id) == group.id)
            || (group.method.is_some()
                && person.method == group.method
                && reported.any(|name| name.eq_ignore_ascii_case(group.short_name())))
    })
}

fn membership(direct: &Identity, giver: &Identity, grant: Option<Grant>) -> Source {
    Source::Membership { direct: Box::new(direct.clone()), giver: giver.name.to_string(), grant }
}

fn token_grants(rights: &Rights) -> Vec<Grant> {
    let policies = rights.policies.iter().cloned().map(Grant::Policy);
    rights.roles.iter().cloned().map(Grant::Role).chain(policies).collect()
}

fn lasting_grants(record: &Identity) -> impl Iterator<Item = Grant> {
    record.roles().iter().cloned().map(Grant::Role).chain(record.policies.iter().cloned().map(Grant::Policy))
}

fn in_force<'a>(record: &'a Identity, rights: &'a Rights) -> impl Iterator<Item = &'a TemporaryGrant> {
    record.temporary_grants().iter().filter(|grant| rights.temporary.contains(grant))
}
