//! Refuses a change after which a value that needed a token would need none, unless the caller insists.
//!
//! Protection belongs to names, so it does not follow a value. Each use case that gives a value another name, brings one
//! back, or removes what protects it says which names that concerns, and [`Replica::check_protected`] decides.

use std::sync::Arc;

use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Protection;
use hyperion_vault_core::project::{Project, SharedLogin};
use hyperion_vault_core::state::WHOLE_ENVIRONMENTS_SINCE;
use hyperion_vault_core::state::table::{histories, secrets};

use super::{Replica, request};
use crate::error::AppError;
use crate::ports::View;

/// The first feature level at which shared logins and deleted secrets record their protection.
pub const PROTECTION_MARKS_SINCE: u32 = WHOLE_ENVIRONMENTS_SINCE;
/// The most secrets that a refusal names.
const NAMED_MAX: usize = 4;

/// Tells which secrets need a token, on a node that serves the others without one.
pub(crate) trait ProtectionSource: Send + Sync {
    fn protection_in(&self, view: &View) -> Result<Arc<Protection>, AppError>;
}

/// How a change would take the protection from a value.
#[derive(Clone, Copy)]
pub enum Exposure {
    /// A copy or move.
    Transfer,
    /// An undeletion or restore of what a project had.
    Return,
    ProjectDeletion,
    /// The end of a login's sharing with the last project that has it.
    Withdrawal,
}

impl Exposure {
    fn remedy(self) -> &'static str {
        match self {
            Exposure::Transfer => "choose a destination in a project, under a deny rule or in another mount",
            Exposure::Return => {
                "a project protected it before, so first make its folder a project with `project create`"
            }
            Exposure::ProjectDeletion => "first delete it, or protect it with a policy's deny rule",
            Exposure::Withdrawal => {
                "it needs one only while it is shared with a project, so first protect it with a policy's deny rule"
            }
        }
    }
}

/// Whether reading the secret `name` needs a token because of this project.
#[must_use]
pub fn protects(project: &Project, name: &SecretName) -> bool {
    project.contains(name) || project.login_at(name).is_some_and(SharedLogin::is_protected)
}

impl Replica {
    pub(crate) fn check_protection_with(&self, source: Arc<dyn ProtectionSource>) {
        self.protection.get_or_init(|| source);
    }

    fn protection_to_keep(&self) -> Option<&dyn ProtectionSource> {
        self.protection.get().filter(|_| !request::allows_tokenless_reads()).map(|source| &**source)
    }

    /// Fails if one of `names`, which get or keep protected values, needs no token in `view`.
    pub fn check_protected(
        &self,
        view: &View,
        names: &[SecretName],
        exposure: Exposure,
    ) -> Result<(), AppError> {
        let Some(source) = self.protection_to_keep() else { return Ok(()) };
        if names.iter().all(|name| name.mount().is_some()) {
            return Ok(());
        }
        let protection = source.protection_in(view)?;
        let mut open = names.iter().filter(|name| !protection.covers(name)).map(SecretName::as_str);
        let named = Vec::from_iter(open.by_ref().take(NAMED_MAX)).join(", ");
        if named.is_empty() {
            return Ok(());
        }
        let more = if open.next().is_some() { " and others" } else { "" };
        Err(AppError::Rejected(
            ErrorCode::ProtectionLost,
            format!(
                "nothing was changed, because every allowed address could then read {named}{more} without a token; {}",
                exposure.remedy()
            ),
        ))
    }

    /// Checks copies or moves, which are given as sources and their destinations.
    pub fn check_transfers(&self, view: &View, pairs: &[(&SecretName, &SecretName)]) -> Result<(), AppError> {
        let Some(source) = self.protection_to_keep() else { return Ok(()) };
        if pairs.iter().all(|(_, to)| to.mount().is_some()) {
            return Ok(());
        }
        let protection = source.protection_in(view)?;
        let protected = pairs.iter().filter(|(from, _)| protection.covers(from));
        let destinations = Vec::from_iter(protected.map(|(_, to)| (*to).clone()));
        self.check_protected(view, &destinations, Exposure::Transfer)
    }

    pub(crate) fn check_undeletion(&self, view: &View, hidden: &SecretName) -> Result<(), AppError> {
        if was_deleted_from_project(view, hidden)? {
            self.check_protected(view, &[hidden.visible()], Exposure::Return)?;
        }
        Ok(())
    }

    /// Returns what the deletion of `name` records about its protection. The project may be gone when it is undeleted.
    pub fn deletion_mark(&self, view: &View, name: &SecretName) -> Result<Option<bool>, AppError> {
        let Some(grants) = self.grants.get() else { return Ok(None) };
        let is_protected = grants.projects(view)?.iter().any(|project| protects(project, name));
        if is_protected { self.protection_mark(name) } else { Ok(None) }
    }

    /// Like [`Replica::deletion_mark`], for a secret that is known to be in a project.
    pub(crate) fn protection_mark(&self, name: &SecretName) -> Result<Option<bool>, AppError> {
        Ok((name.mount().is_none() && self.has_level(PROTECTION_MARKS_SINCE)?).then_some(true))
    }
}

/// Whether a project protected the secret that is now stored under the name `hidden`.
pub fn was_deleted_from_project(view: &View, hidden: &SecretName) -> Result<bool, AppError> {
    let Some(deletion) = secrets::get(&**view, hidden)?.and_then(|secret| secret.hidden) else {
        return Ok(false);
    };
    // Deletions before 0.10.0 have no mark. Only the maps that a project created have their own retention by age.
    Ok(deletion.was_protected.is_some() || histories::settings(&**view, hidden)?.keep_for.is_some())
}
