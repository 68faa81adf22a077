//! Describes people whose user, entity or auth method was deleted. They may still know secrets and hold credentials.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::auth::{AuthName, SettingKind};

use super::directory::Collector;
use super::subject::Rights;
use super::{AccessReview, Finding, Reason, Subject, SubjectKind, Verdict};

const DELETED: &str = "deleted";

impl AccessReview {
    /// Returns the users named `who` who have an entity. The caller has found that no such user exists.
    pub(crate) fn deleted_users(&self, who: &str) -> Result<Vec<Subject>, AppError> {
        let view = self.replica.view();
        let collector = self.collector(&view)?;
        let mut found = Vec::new();
        for (path, mount) in collector.rights.mounts() {
            let name = name_within(path, who).unwrap_or(who).to_lowercase();
            let has_users = mount.method.role_kind().is_some_and(|(kind, _)| kind == SettingKind::User);
            if has_users && !name.is_empty() && AuthName::parse(&name).is_ok() {
                found.extend(
                    collector.deleted(&format!("{path}/{name}"))?.filter(|person| person.id.is_some()),
                );
            }
        }
        Ok(found)
    }

    /// Describes the person behind a past login as `METHOD/NAME`. Returns `None` for a machine.
    pub(crate) fn deleted_person(&self, login: &str) -> Result<Option<Subject>, AppError> {
        let view = self.replica.view();
        self.collector(&view)?.deleted(login)
    }
}

impl Collector<'_> {
    fn deleted(&self, login: &str) -> Result<Option<Subject>, AppError> {
        let mut person = Subject::new(SubjectKind::Person, &login, Rights::default());
        DELETED.clone_into(&mut person.description);
        let mut mounts = self.rights.mounts().iter().rev();
        let found = mounts.find_map(|(path, mount)| Some((path, mount, name_within(path, login)?)));
        let Some((path, mount, name)) = found else { return Ok(Some(person)) };
        let declared = self.rights.declaration(mount);
        let has_users = [SettingKind::User, SettingKind::UserMapping]
            .into_iter()
            .any(|kind| declared.route_for(kind).is_some());
        if !has_users && !mount.is_oidc() {
            return Ok(None);
        }
        let entity = self.rights.entity_at(mount, name)?;
        person.method = Some((path.clone(), mount.method));
        if entity.revision > 0 {
            person.id = Some(entity.id);
            person.rights = vec![Rights { entity: self.resolve(entity.id)?, ..Rights::default() }];
        }
        Ok(Some(person))
    }
}

/// The rights of their entity apply only to their other logins.
pub(super) fn finding(subject: Subject) -> Finding {
    let text =
        "the user was deleted; offboard them to list the credentials that they may still hold".to_owned();
    Finding {
        subject,
        is_allowed: false,
        reasons: vec![Reason { verdict: Verdict::Denies, grant: None, text }],
    }
}

pub(super) fn name_within<'a>(path: &AuthName, login: &'a str) -> Option<&'a str> {
    login.strip_prefix(path.as_str())?.strip_prefix('/')
}
