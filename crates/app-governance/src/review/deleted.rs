//! Builds subjects for people whose user, entity or auth method was deleted. They may still know secrets and hold
//! credentials, so reviews and offboarding must be able to name them.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::auth::{AuthName, SettingKind};
use hyperion_vault_core::full_path::rest_below;

use super::directory::Collector;
use super::subject::Rights;
use super::{AccessReview, Finding, Reason, Subject, SubjectKind, Verdict};

const DELETED: &str = "deleted";

impl AccessReview {
    /// Returns the deleted users named `who` whose entity still exists. The caller must have checked that no current
    /// user has this name.
    pub(crate) fn deleted_users(&self, who: &str) -> Result<Vec<Subject>, AppError> {
        let view = self.replica.view();
        let collector = self.collector(&view)?;
        let mut found = Vec::new();
        for (path, mount) in collector.rights.mounts() {
            let name = rest_below(path.as_str(), who).unwrap_or(who).to_lowercase();
            let has_users = mount.method.role_kind().is_some_and(|(kind, _)| kind == SettingKind::User);
            if has_users && !name.is_empty() && AuthName::parse(&name).is_ok() {
                found.extend(
                    collector.deleted(&format!("{path}/{name}"))?.filter(|person| person.id.is_some()),
                );
            }
        }
        Ok(found)
    }

    /// Returns the person behind a past login, which is given as `METHOD/NAME`. Returns `None` if only machines log in
    /// at that auth method.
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
        let found = mounts.find_map(|(path, mount)| Some((path, mount, rest_below(path.as_str(), login)?)));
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

/// Returns the finding for a deleted user, who is always denied. Their entity's rights can only be used through its
/// other logins.
pub(super) fn finding(subject: Subject) -> Finding {
    let text = "the user was deleted; offboard them to list the credentials that they may still hold";
    Finding { subject, is_allowed: false, reasons: vec![Reason::new(Verdict::Denies, text)] }
}
