//! Answers "can X do this, and why?", "who can do this?" and "who holds this role or policy?".
//!
//! Every decision comes from the ACL that authorizes requests. `question.rs` interprets the path, `directory.rs`
//! collects the subjects, `decision.rs` decides for one of them, and `reasons.rs` explains that.

mod cache;
mod concern;
mod decision;
mod deleted;
mod directory;
mod effective;
mod focus;
pub(crate) mod kept;
pub(crate) mod layers;
mod namesakes;
mod owner_names;
mod ownership;
mod pages;
mod previews;
mod question;
mod reasons;
mod resolve;
mod second_factors;
mod sessions;
mod subject;
pub(crate) mod temporary;

use std::sync::Arc;

use hyperion_vault_app::access::authentication::ServiceAcls;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_core::policy::ReviewPermit;

pub use directory::{Directory, Scope};
pub use effective::Effective;
use focus::Focus;
pub use question::{FixedRoutes, Question, Questions, RouteRule};
pub use reasons::{Reason, Verdict};
pub(crate) use resolve::only;
use subject::Rights;
pub use subject::{Grant, Subject, SubjectKind};

/// The decision for one subject.
#[derive(Debug, Clone)]
pub struct Finding {
    pub subject: Subject,
    /// Whether some request can succeed. Reasons with [`Verdict::Depends`] state the conditions.
    pub is_allowed: bool,
    pub reasons: Vec<Reason>,
}

/// The result of a review.
#[derive(Debug, Clone)]
pub struct Findings {
    /// Sorted by kind and name.
    pub findings: Vec<Finding>,
    /// See [`Directory::is_partial`].
    pub is_partial: bool,
}

#[derive(Clone)]
pub struct AccessReview {
    pub questions: Arc<Questions>,
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    acls: Arc<ServiceAcls>,
    caches: Arc<cache::Caches>,
}

impl AccessReview {
    #[must_use]
    pub fn new(replica: Arc<Replica>, grants: Arc<GrantVerifier>, questions: Questions) -> AccessReview {
        AccessReview {
            questions: Arc::new(questions),
            replica,
            grants,
            acls: Arc::default(),
            caches: Arc::default(),
        }
    }

    /// Lists the subjects in `scope`.
    pub async fn directory(&self, _: impl Into<ReviewPermit>, scope: Scope) -> Result<Directory, AppError> {
        self.blocking(move |review| review.load(scope)).await
    }

    /// Lists a person with the rights of their tokens, and those of their roles and policies that exist.
    pub async fn around(&self, _: impl Into<ReviewPermit>, person: &Subject) -> Result<Directory, AppError> {
        let name = person.name.clone();
        let grants = person.grants();
        let is_held =
            move |it: &Subject| grants.iter().any(|own| own.kind() == it.kind && own.name() == it.name);
        self.blocking(move |review| review.load_people(Scope::Everything, &name, &is_held)).await
    }

    /// Decides the question for the subjects named `who`. See [`Subject::is_named`]. It also asks the directories.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if there are none.
    pub async fn check(
        &self,
        _: impl Into<ReviewPermit>,
        who: &str,
        question: Question,
    ) -> Result<Findings, AppError> {
        let name = who.to_owned();
        let directory = self.blocking(move |review| review.load_named(Scope::Everything, &name)).await?;
        let mut subjects = self.named(&directory, who, |_| true).await?.subjects;
        let who = who.to_owned();
        self.blocking(move |review| {
            subjects.extend(review.session_subject(&who)?.filter(|_| subjects.is_empty()));
            let gone = if subjects.is_empty() { review.deleted_users(&who)? } else { Vec::new() };
            if subjects.is_empty() && gone.is_empty() {
                return Err(AppError::NotFound(
                    "no person, machine, group, token, role or policy has this name",
                ));
            }
            let projects = review.projects_of(&question)?;
            let decide = |mut subject: Subject| {
                subject.name = subject.exact_name().to_owned();
                let mut finding = review.decide(subject, &question)?;
                finding.reasons.extend(finding.subject.ownership(&projects));
                Ok(reasons::with_tokenless(finding, &question))
            };
            let mut findings = subjects.into_iter().map(decide).collect::<Result<Vec<_>, AppError>>()?;
            findings.extend(
                gone.into_iter().map(|user| reasons::with_tokenless(deleted::finding(user), &question)),
            );
            Ok(Findings { findings, is_partial: directory.is_partial })
        })
        .await
    }

    /// Returns the subjects in `scope` that their own rights allow or that own the secret's project, after any tokenless readers.
    pub async fn who_can(
        &self,
        _: impl Into<ReviewPermit>,
        question: Question,
        scope: Scope,
    ) -> Result<Findings, AppError> {
        self.blocking(move |review| {
            let projects = review.projects_of(&question)?;
            let concerned = review.concerned(&[&question])?;
            let may_have_access = |subject: &Subject, rights: &Rights| {
                Ok(concerned.has_rights(rights) || projects.iter().any(|project| subject.owns(project)))
            };
            let Directory { subjects, is_partial, .. } =
                review.load_for(scope, Focus::rights(&may_have_access))?;
            let mut findings = Vec::from_iter(reasons::tokenless_reader(&question));
            for subject in subjects {
                let ownership = subject.ownership(&projects);
                if concerned.has_subject(&subject) && review.allowing(&subject, &question)?.is_some() {
                    let mut finding = review.decide(subject, &question)?;
                    finding.reasons.retain(|reason| reason.verdict != Verdict::Irrelevant);
                    finding.reasons.extend(ownership);
                    findings.push(finding);
                } else if let Some(ownership) = ownership {
                    let text = "depends on giving themselves access".to_owned();
                    let reasons = vec![ownership, Reason { verdict: Verdict::Depends, grant: None, text }];
                    findings.push(Finding { subject, is_allowed: true, reasons });
                }
            }
            Ok(Findings { findings, is_partial })
        })
        .await
    }

    /// Returns the subjects that hold a role or policy, directly or through a group or an earlier login.
    pub async fn holders(&self, _: impl Into<ReviewPermit>, grant: &Grant) -> Result<Directory, AppError> {
        let sought = grant.clone();
        let load = move |review: &AccessReview| {
            review.load_for(
                Scope::Everything,
                Focus::rights(&|_, rights| Ok(rights.grants().contains(&sought))),
            )
        };
        let mut directory = self.blocking(load).await?;
        let exists = directory
            .subjects
            .iter()
            .any(|subject| subject.kind == grant.kind() && subject.name == grant.name());
        directory.subjects.retain(|subject| subject.holds(grant));
        if !exists && directory.subjects.is_empty() {
            return Err(AppError::NotFound("no such role or policy"));
        }
        Ok(directory)
    }

    /// Scans can take a second in a large vault.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&AccessReview) -> Result<T, AppError> + Send + 'static,
    ) -> Result<T, AppError> {
        let review = self.clone();
        tokio::task::spawn_blocking(move || work(&review)).await.map_err(AppError::internal)?
    }
}
