//! Answers "can X do this, and why?", "who can do this?" and "who holds this role or policy?".
//!
//! Every decision comes from the ACL that authorizes requests. `directory.rs` collects the subjects, and `reasons.rs`
//! explains a decision.

mod directory;
mod reasons;
mod sessions;
mod subject;

use std::sync::Arc;

use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{AdminPermit, Operation};

pub use directory::{Directory, Scope};
pub use reasons::{Reason, Verdict};
pub use subject::{Grant, Subject, SubjectKind};

pub(crate) use directory::scan;

use crate::authentication::ServiceAcls;
use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::replica::Replica;

/// The operations that can be checked, by their names in the API, the CLI and the web UI.
pub const ACTIONS: [(&str, Operation); 12] = [
    ("read", Operation::Read),
    ("list", Operation::List),
    ("create", Operation::Create),
    ("update", Operation::Update),
    ("patch", Operation::Patch),
    ("rotate", Operation::Rotate),
    ("delete", Operation::DeleteRecoverably),
    ("undelete", Operation::Restore),
    ("destroy", Operation::DestroyVersions),
    ("purge", Operation::Delete),
    ("read-metadata", Operation::ReadMetadata),
    ("update-metadata", Operation::UpdateMetadata),
];

/// An operation on a secret, which need not exist.
#[derive(Debug, Clone)]
pub struct Question {
    pub mount: Mount,
    pub operation: Operation,
    pub name: SecretName,
    /// Whether this node serves reads without a token.
    pub reads_without_token: bool,
}

impl Question {
    /// # Errors
    /// [`AppError::Invalid`] for an unknown action or an invalid name.
    pub fn parse(
        mount: Mount,
        action: &str,
        name: &str,
        reads_without_token: bool,
    ) -> Result<Question, AppError> {
        let Some((_, operation)) = ACTIONS.into_iter().find(|(known, _)| *known == action) else {
            let names = ACTIONS.map(|(name, _)| name).join(", ");
            return Err(AppError::Invalid(format!("action must be one of {names}")));
        };
        let name = mount.name(name).map_err(|error| AppError::Invalid(format!("name {error}")))?;
        Ok(Question { mount, operation, name, reads_without_token })
    }

    /// Whether an allowed address is enough for the operation.
    #[must_use]
    pub fn is_tokenless(&self) -> bool {
        self.reads_without_token && self.operation == Operation::Read && self.mount.is_built_in()
    }
}

/// The decision for one subject.
#[derive(Debug, Clone)]
pub struct Finding {
    pub subject: Subject,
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
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    acls: Arc<ServiceAcls>,
}

impl AccessReview {
    #[must_use]
    pub fn new(replica: Arc<Replica>, grants: Arc<GrantVerifier>) -> AccessReview {
        AccessReview { replica, grants, acls: Arc::default() }
    }

    /// Lists the subjects in `scope`.
    pub async fn directory(&self, _: AdminPermit, scope: Scope) -> Result<Directory, AppError> {
        self.blocking(move |review| review.load(scope)).await
    }

    /// Decides the question for the subjects named `who`. See [`Subject::is_named`].
    ///
    /// # Errors
    /// [`AppError::NotFound`] if there are none.
    pub async fn check(&self, _: AdminPermit, who: &str, question: Question) -> Result<Findings, AppError> {
        let who = who.to_owned();
        self.blocking(move |review| {
            let directory = review.load(Scope::Everything)?;
            let mut subjects = directory.named(&who, |_| true);
            subjects.extend(review.session_subject(&who)?.filter(|_| subjects.is_empty()));
            if subjects.is_empty() {
                return Err(AppError::NotFound(
                    "no person, machine, group, token, role or policy has this name",
                ));
            }
            let decide = |subject| Ok(reasons::with_tokenless(review.decide(subject, &question)?, &question));
            let findings = subjects.into_iter().map(decide).collect::<Result<_, AppError>>()?;
            Ok(Findings { findings, is_partial: directory.is_partial })
        })
        .await
    }

    /// Returns the subjects in `scope` that their own rights allow, after any tokenless readers.
    pub async fn who_can(
        &self,
        _: AdminPermit,
        question: Question,
        scope: Scope,
    ) -> Result<Findings, AppError> {
        self.blocking(move |review| {
            let Directory { subjects, is_partial } = review.load(scope)?;
            let mut findings = Vec::from_iter(reasons::tokenless_reader(&question));
            for subject in subjects {
                if review.allows(&subject, &question)? {
                    let mut finding = review.decide(subject, &question)?;
                    finding.reasons.retain(|reason| reason.verdict != Verdict::Irrelevant);
                    findings.push(finding);
                }
            }
            Ok(Findings { findings, is_partial })
        })
        .await
    }

    /// Returns the subjects that hold a role or policy, directly or through a group or an earlier login.
    pub async fn holders(&self, permit: AdminPermit, grant: &Grant) -> Result<Directory, AppError> {
        let mut directory = self.directory(permit, Scope::Everything).await?;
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
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&AccessReview) -> Result<T, AppError> + Send + 'static,
    ) -> Result<T, AppError> {
        let review = self.clone();
        tokio::task::spawn_blocking(move || work(&review)).await.map_err(AppError::internal)?
    }
}
