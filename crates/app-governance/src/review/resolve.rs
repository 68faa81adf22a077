//! Finds subjects by name, and gives people the names by which colleagues know them. The rule is [`Naming`].

use std::collections::BTreeMap;

use hyperion_vault_app::access::identity::{IdentityReader, RightsReader};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_core::identity::{Ambiguous, Fit, IdentityKind, Naming};
use hyperion_vault_core::policy::fold_case;

use super::{AccessReview, Directory, Subject, SubjectKind};

impl AccessReview {
    /// Appends the known name to each recorded `METHOD/NAME` that has an ID. The ID stays, because names can be shared.
    pub fn label_logins<'a>(&self, logins: impl IntoIterator<Item = &'a mut String>) -> Result<(), AppError> {
        let view = self.replica.view();
        let rights = RightsReader::new(IdentityReader::new(&view, &self.grants))?;
        for login in logins {
            if let Some(known) = rights.known_as(login)? {
                *login = format!("{login} ({})", known.rsplit('/').next().unwrap_or(&known));
            }
        }
        Ok(())
    }

    /// Returns the person or group that `who` means.
    ///
    /// # Errors
    /// [`AppError::NotFound`], or [`AppError::Invalid`] with the choices.
    pub(crate) async fn resolve(
        &self,
        listed: &Directory,
        kind: SubjectKind,
        who: &str,
    ) -> Result<Subject, AppError> {
        if kind != SubjectKind::Person {
            let found = listed.named(who, |subject| subject.kind == kind);
            return only(found, who)?.ok_or(AppError::NotFound("no such group"));
        }
        let found = self.named(listed, who, |subject| subject.kind == SubjectKind::Person).await?.subjects;
        only(found, who)?.ok_or(AppError::NotFound(
            "no such person; someone who uses single sign-on must have logged in once",
        ))
    }
}

/// Returns the one that `who` means among the subjects that it fits best.
pub(crate) fn only(mut found: Vec<Subject>, who: &str) -> Result<Option<Subject>, AppError> {
    let choices = Ambiguous(found.iter().map(Subject::choice).collect());
    // Of a person's linked logins, only a user has roles of its own, which a change must reach.
    found.sort_by_key(|subject| !matches!(subject.method, Some((_, AuthMethod::UserPass))));
    Ambiguous::check(found, who.strip_prefix("person:").unwrap_or(who), Subject::naming)
        .map_err(|_| choices.into())
}

/// Labels the people whose alias is an ID, unless the label would not tell them from someone else.
pub(super) fn assign_labels(subjects: &mut [Subject]) {
    if subjects.iter().all(|subject| subject.alias.is_none()) {
        return;
    }
    let known = |subject: &Subject| {
        let Naming { path, alias, name, .. } = subject.naming();
        let known = alias.filter(|alias| alias.known_name() != alias.name.as_str());
        Some(format!("{}/{}", path?, known.map_or(name, |alias| alias.known_name())))
    };
    let mut counts = BTreeMap::<String, usize>::new();
    for label in subjects.iter().filter(|subject| subject.kind == SubjectKind::Person).filter_map(known) {
        *counts.entry(fold_case(&label)).or_default() += 1;
    }
    for person in subjects.iter_mut().filter(|subject| subject.kind == SubjectKind::Person) {
        person.known_as =
            known(person).filter(|label| *label != person.name && counts.get(&fold_case(label)) == Some(&1));
    }
}

impl Directory {
    /// Returns the subjects that pass `filter` and that `who` fits best.
    #[must_use]
    pub fn named(&self, who: &str, filter: impl Fn(&Subject) -> bool) -> Vec<Subject> {
        let all = self.subjects.iter().filter(|subject| filter(subject));
        Fit::best(all, |subject| subject.fit(who)).into_iter().cloned().collect()
    }
}

impl Subject {
    /// The name to show. It also finds the subject, but can change with the person's address.
    #[must_use]
    pub fn label(&self) -> &str {
        self.known_as.as_deref().unwrap_or(&self.name)
    }

    /// Tells the subject from others that an ambiguous name can mean.
    #[must_use]
    pub fn choice(&self) -> String {
        match &self.exact {
            Some((name, description)) => format!("{name} ({description})"),
            None => self.naming().choice(),
        }
    }

    /// Whether `who` is one of the subject's own names, which may follow the kind, as in `role:shop`.
    #[must_use]
    pub fn is_named(&self, who: &str) -> bool {
        self.fit(who) >= Some(Fit::Direct)
    }

    pub(super) fn fit(&self, who: &str) -> Option<Fit> {
        let fit = |who: &str| match self.kind {
            SubjectKind::Person | SubjectKind::Group => self.naming().fit(who),
            _ if self.method.is_some() && self.name == who => Some(Fit::Exact),
            _ => (self.short_name() == who).then_some(Fit::Direct),
        };
        let without_kind = who.strip_prefix(self.kind.as_str()).and_then(|rest| rest.strip_prefix(':'));
        fit(who).max(without_kind.and_then(fit))
    }

    fn naming(&self) -> Naming<'_> {
        let kind = if self.kind == SubjectKind::Group { IdentityKind::Group } else { IdentityKind::Entity };
        let mut records = self.entity().into_iter().flat_map(|own| own.groups.iter().chain([&own.entity]));
        Naming {
            record: records.find(|record| Some(record.id) == self.id),
            alias: self.alias.as_deref(),
            source: self.source.as_ref().map(|(path, name)| (path.as_str(), name.as_str())),
            ..Naming::new(kind, self.method.as_ref().map(|(path, _)| path.as_str()), self.short_name())
        }
    }
}
