//! Finds the people whom a name can mean, including those whom no alias names yet.

use hyperion_vault_audit::{Action, Outcome, Query, Record};
use hyperion_vault_auth::Declaration;
use hyperion_vault_core::policy::Principal;

use super::People;
use super::evidence::Evidence;
use crate::access::identity::SsoUser;
use crate::access::logins::{Account, Doubt};
use crate::access::review::{Directory, Scope, Subject, SubjectKind};
use crate::error::AppError;

impl People {
    /// Returns everyone who has this name, which may start with the path of an auth method. Needs an admin.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if there is nobody, or the error of a directory that could know them.
    pub async fn named(&self, caller: &Principal, name: &str) -> Result<Vec<Subject>, AppError> {
        let listed = self.review.directory(caller.authorize_admin()?, Scope::Configured).await?;
        let mut named =
            self.review.named(&listed, name, |subject| subject.kind == SubjectKind::Person).await?;
        let methods = self.auth_methods.logins()?;
        let within = |path: &str| name.strip_prefix(path).and_then(|rest| rest.strip_prefix('/'));
        let has_path = methods.iter().any(|method| within(&method.name).is_some());
        for method in &methods {
            let Some(name) = within(&method.name).or((!has_path).then_some(name)) else { continue };
            let is_here =
                |person: &Subject| person.sso_user.as_ref().is_some_and(|user| user.path == method.name);
            if !named.subjects.iter().any(is_here) {
                let declared = self.logins.declaration(method.mount.method);
                named
                    .subjects
                    .extend(self.find_sso_user(caller, &listed, declared, (&method.name, name)).await?);
            }
        }
        if !named.subjects.is_empty() {
            return Ok(named.subjects);
        }
        Err(
            match named
                .doubts
                .into_iter()
                .map(|(_, doubt)| doubt)
                .max_by_key(|doubt| matches!(doubt, Doubt::Failed(_)))
            {
                Some(Doubt::Failed(error)) => error,
                Some(Doubt::Unreadable) => AppError::NotFound(
                    "no such person; to find those who have never logged in, give the LDAP auth method a binddn and bindpass",
                ),
                None => AppError::NotFound("no such person"),
            },
        )
    }

    /// Warns of each other auth method at which the person's directory account has an entity that is still enabled.
    pub(super) async fn other_logins(&self, person: &Subject) -> Result<Vec<String>, AppError> {
        let Some(Account { verified, .. }) = person.account.as_deref() else { return Ok(Vec::new()) };
        let Some((own, name)) = verified.account.as_ref().zip(verified.display_name.as_deref()) else {
            return Ok(Vec::new());
        };
        let mut warnings = Vec::new();
        for mounted in self.logins.directories()? {
            if person.method.as_ref().is_some_and(|(path, _)| path == mounted.name()) {
                continue;
            }
            let Some(other) = Box::pin(self.logins.namesakes(&mounted, name)).await?.current else {
                continue;
            };
            if !other.entity.is_disabled
                && other.verified.account.as_ref().is_some_and(|other| other.id == own.id)
            {
                warnings.push(format!(
                    "they can also log in as {}/{name}; offboard that name too",
                    mounted.name()
                ));
            }
        }
        Ok(warnings)
    }

    /// Accepts the subject of a login, or a username that the audit logs know.
    async fn find_sso_user(
        &self,
        caller: &Principal,
        listed: &Directory,
        declared: &Declaration,
        (path, name): (&str, &str),
    ) -> Result<Option<Subject>, AppError> {
        if let Some(user) = SsoUser::of_login(declared, &format!("{path}/{name}")) {
            let person = Subject::of_sso_user(&user);
            return Ok(listed
                .named(&person.name, |subject| subject.kind == SubjectKind::Person)
                .pop()
                .or(Some(person)));
        }
        let Some(user) = SsoUser::new(declared, path, name) else { return Ok(None) };
        let query = Query {
            actor_part: format!("/{name}"),
            actions: vec![Action::LogIn],
            outcomes: vec![Outcome::Ok],
            ..Query::default()
        };
        let mut found = None;
        let mut visit = |_: &mut Evidence, login: &Record| {
            if user.has_login(&login.actor) {
                found = SsoUser::of_login(declared, &login.actor);
            }
            Ok(())
        };
        self.search(caller, query, &mut Evidence::default(), &mut visit).await?;
        Ok(found.as_ref().map(Subject::of_sso_user))
    }
}
