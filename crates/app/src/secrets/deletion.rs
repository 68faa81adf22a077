//! Soft deletion. The name is released immediately, and the secret is kept under a hidden name until it is undeleted or
//! its retention period ends.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::history::VersionState;
use hyperion_vault_core::limits::PAGE_ITEMS_MAX;
use hyperion_vault_core::name::{Author, SecretName};
use hyperion_vault_core::policy::{Operation, Principal, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretId, VersionNumber};
use hyperion_vault_core::state::command::{ChangeVersions, Conditional, HideSecret, UndeleteSecret};
use hyperion_vault_core::state::table::{secrets, versions};
use hyperion_vault_core::state::{Command, Outcome, Refusal};
use hyperion_vault_core::time::Timestamp;
use tokio::time::Instant;

use super::change::changed_secret;
use super::{CONFLICT_RETRY_TIMEOUT, ExpectedVersion, NO_SUCH_VERSION, Secrets, environments};
use crate::error::AppError;
use crate::ports::View;
use crate::state::replica::ChangeError;
use crate::state::replica::request::{self, Basis};
use crate::state::scan::Scan;

/// Maximum deleted secrets scanned per request. A caller with access to few of them may get a short page.
const LIST_SCANNED_MAX: usize = 200_000;
const ID_BYTES: usize = 16;

/// Returned when there is nothing to undelete.
const NOT_RECOVERABLE: AppError = AppError::NotFound("no recoverable deleted secret has this name");

/// Selects the deleted secrets to list.
#[derive(Debug, Clone)]
pub struct DeletedQuery {
    pub prefix: String,
    /// Resumes the listing after this cursor.
    pub after: Option<DeletedCursor>,
    /// At most [`PAGE_ITEMS_MAX`].
    pub limit: usize,
}

/// One page of deleted secrets.
#[derive(Debug, Clone)]
pub struct DeletedPage {
    pub secrets: Vec<Secret>,
    /// Cursor for the next page, or `None` on the last page.
    pub next_after: Option<DeletedCursor>,
}

/// A position in the list of deleted secrets. Includes the ID because several may share a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedCursor {
    name: SecretName,
    id: SecretId,
}

impl DeletedCursor {
    /// Parses the [`fmt::Display`] form.
    #[must_use]
    pub fn parse(text: &str) -> Option<DeletedCursor> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (name, id) = bytes.split_last_chunk::<ID_BYTES>()?;
        let name = SecretName::parse(std::str::from_utf8(name).ok()?).ok()?;
        Some(DeletedCursor { name, id: SecretId::from_bytes(*id) })
    }

    fn of(secret: &Secret) -> DeletedCursor {
        DeletedCursor { name: secret.name.visible(), id: secret.id }
    }

    fn hidden_name(&self) -> SecretName {
        self.name.hidden(self.id.as_bytes())
    }
}

/// Uses base64url, so the cursor needs no escaping in headers or query strings.
impl fmt::Display for DeletedCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = [self.name.as_str().as_bytes(), self.id.as_bytes()].concat();
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl Secrets {
    /// Soft-deletes all versions given a permit for [`Operation::Hide`], or only the current version given one for
    /// [`Operation::DeleteCurrent`].
    ///
    /// # Errors
    /// [`AppError::OtherVersion`] if the expected version does not match, or [`AppError::Conflict`] if the secret is
    /// too large to retain.
    pub async fn delete_recoverably(
        &self,
        permit: SecretPermit,
        expected: Option<&ExpectedVersion>,
        author: Option<Author>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        if let Ok(name) = permit.name_for(Operation::DeleteCurrent) {
            let command = |_: &View, secret: &Secret, audit: &mut AuditContext| {
                audit.version(secret.current.get());
                audit.detail("current version only");
                let change = self.empty_version_change(secret, audit)?;
                Ok(Command::ChangeVersions(ChangeVersions { delete: vec![secret.current], ..change }))
            };
            return self.delete_with(name, expected, audit, command).await;
        }
        let name = permit.name_for(Operation::Hide)?;
        self.delete_with(name, expected, audit, |view, secret, _| {
            Ok(Command::HideSecret(HideSecret {
                name: name.clone(),
                id: Some(secret.id),
                expected: expected.map(|_| secret.current),
                keep_for: self.deleted_retention,
                author: author.clone(),
                is_protected: self.replica.deletion_mark(view, name)?,
            }))
        })
        .await
    }

    /// Proposes the deletion that `build` returns. The state machine checks the expected version again, so that a
    /// concurrent write at another node is not deleted.
    pub(super) async fn delete_with(
        &self,
        name: &SecretName,
        expected: Option<&ExpectedVersion>,
        audit: &mut AuditContext,
        build: impl Fn(&View, &Secret, &mut AuditContext) -> Result<Command, AppError>,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_name(name).await;
        let deadline = Instant::now() + CONFLICT_RETRY_TIMEOUT;
        if request::basis() != Some(Basis::Current) {
            // The state machine can't repeat all the checks below, so they need the latest state.
            self.replica.barrier().await?;
        }
        loop {
            let view = self.replica.view();
            let secret = expected_secret(&view, name, expected)?;
            let mut command = build(&view, &secret, audit)?;
            drop(view);
            if expected.is_some() {
                command =
                    Command::Conditional(Conditional { expected: Some((&secret).into()), ..command.into() });
            }
            match self.replica.change(command, audit).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is_race() && Instant::now() < deadline => {}
                Err(other) => return Err(other.into()),
            }
        }
    }

    /// Undeletes the secret with `id`, or by default the most recently deleted one. If only the current version was
    /// deleted, as Vault clients do, undeletes that version.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if there is nothing to undelete, or [`AppError::Conflict`] if the name has been reused.
    pub async fn undelete(
        &self,
        permit: SecretPermit,
        id: Option<SecretId>,
        audit: &mut AuditContext,
    ) -> Result<Secret, AppError> {
        let name = permit.name_for(Operation::Restore)?;
        let _lock = self.replica.lock_name(name).await;
        if id.is_none() {
            // The state machine does not check which deletion was the latest, so the view must be up to date.
            self.replica.barrier().await?;
        }
        if let Some(secret) = self.find_with_deleted_current(&self.replica.view(), name, id)? {
            audit.version(secret.current.get());
            let command = self.undeletion(&secret, vec![secret.current], audit)?;
            return changed_secret(self.replica.change(command, audit).await?);
        }
        let hidden = self.replica.check_state(|view| find_deleted(view, name, id)).await?;
        let secret = self.undelete_hidden(hidden.name, audit).await?;
        environments::warn_of_undeletion(&self.replica.view(), &secret);
        Ok(secret)
    }

    /// Undeletes one version of an existing secret.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if the version is no longer stored, or [`AppError::Conflict`] if it is not deleted.
    pub async fn undelete_version(
        &self,
        permit: SecretPermit,
        number: VersionNumber,
        audit: &mut AuditContext,
    ) -> Result<Secret, AppError> {
        let name = permit.name_for(Operation::Restore)?;
        let _lock = self.replica.lock_name(name).await;
        let found = |view: &View| {
            let secret = secrets::get(&**view, name)?.ok_or(Refusal::SecretNotFound)?;
            match self.version_state(view, &secret, number)? {
                Some(VersionState::Deleted) => Ok(secret),
                None | Some(VersionState::Destroyed | VersionState::Pending) => Err(NO_SUCH_VERSION.into()),
                Some(_) => Err(AppError::Conflict("this version is not deleted".to_owned()).into()),
            }
        };
        let secret = self.replica.check_state(found).await?;
        let command = self.undeletion(&secret, vec![number], audit)?;
        changed_secret(self.replica.change(command, audit).await?)
    }

    /// Permanently erases the value of a past version, such as a password pasted by mistake.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if the version is no longer stored, or [`AppError::Conflict`] if it is current or in use
    /// by a rotation target.
    pub async fn destroy_version(
        &self,
        permit: SecretPermit,
        number: VersionNumber,
        expected: Option<&ExpectedVersion>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.name_for(Operation::DestroyVersions)?;
        self.delete_with(name, expected, audit, |view, secret, audit| {
            if self.stored_version_state(view, secret, number)? == VersionState::Current {
                let message =
                    "cannot destroy the current version; write a new value first, or delete the secret";
                return Err(AppError::Conflict(message.to_owned()));
            }
            let change = self.empty_version_change(secret, audit)?;
            Ok(Command::ChangeVersions(ChangeVersions { destroy: vec![number], ..change }))
        })
        .await
    }

    /// Soft-deletes one version.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if the version is no longer stored, or [`AppError::Conflict`] if a rotation target uses
    /// it.
    pub async fn soft_delete_version(
        &self,
        permit: SecretPermit,
        number: VersionNumber,
        expected: Option<&ExpectedVersion>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.name_for(Operation::DeleteVersions)?;
        self.delete_with(name, expected, audit, |view, secret, audit| {
            self.stored_version_state(view, secret, number)?;
            let change = self.empty_version_change(secret, audit)?;
            Ok(Command::ChangeVersions(ChangeVersions { delete: vec![number], ..change }))
        })
        .await
    }

    fn stored_version_state(
        &self,
        view: &View,
        secret: &Secret,
        number: VersionNumber,
    ) -> Result<VersionState, AppError> {
        let state = self.version_state(view, secret, number)?;
        state
            .filter(|state| !matches!(state, VersionState::Destroyed | VersionState::Pending))
            .ok_or(NO_SUCH_VERSION)
    }

    /// Undeletes a soft-deleted secret if it has any of the given versions. Otherwise does nothing.
    pub(super) async fn undelete_with_versions(
        &self,
        name: &SecretName,
        numbers: &[VersionNumber],
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.replica.barrier().await?;
        let hidden = match find_deleted(&self.replica.view(), name, None) {
            Ok(hidden) if numbers.iter().any(|number| *number <= hidden.current) => hidden,
            Ok(_) | Err(ChangeError::Failed(AppError::NotFound(_))) => return Ok(()),
            Err(other) => return Err(other.into()),
        };
        audit.set_affected_versions(name, &numbers.iter().map(|number| number.get()).collect::<Vec<_>>());
        let secret = self.undelete_hidden(hidden.name, audit).await?;
        // Some versions may also have been deleted individually. The first command's audit record covers both.
        let command = self.undeletion(&secret, numbers.to_vec(), audit)?;
        match self.replica.propose_recorded(InternalCall, command).await? {
            Outcome::Applied(_) => Ok(()),
            Outcome::Refused(refusal) => Err(refusal.into()),
        }
    }

    async fn undelete_hidden(
        &self,
        hidden: SecretName,
        audit: &mut AuditContext,
    ) -> Result<Secret, AppError> {
        self.replica.check_state(|view| Ok(self.replica.check_undeletion(view, &hidden)?)).await?;
        let command = Command::UndeleteSecret(UndeleteSecret { hidden });
        match self.replica.change(command, audit).await {
            Ok(effect) => changed_secret(effect),
            Err(ChangeError::Refused(Refusal::SecretNotFound)) => Err(NOT_RECOVERABLE),
            Err(other) => Err(other.into()),
        }
    }

    fn undeletion(
        &self,
        secret: &Secret,
        undelete: Vec<VersionNumber>,
        audit: &AuditContext,
    ) -> Result<Command, AppError> {
        let change = self.empty_version_change(secret, audit)?;
        Ok(Command::ChangeVersions(ChangeVersions { undelete, ..change }))
    }

    /// Returns a command with empty version lists for the caller to fill in.
    pub(super) fn empty_version_change(
        &self,
        secret: &Secret,
        audit: &AuditContext,
    ) -> Result<ChangeVersions, AppError> {
        let name = secret.name.clone();
        let id = secret.id;
        let author = audit.author();
        let delete = Vec::new();
        let undelete = Vec::new();
        let destroy = Vec::new();
        Ok(ChangeVersions { name, id, delete, undelete, destroy, author })
    }

    /// Returns the secret if its current version is soft-deleted.
    fn find_with_deleted_current(
        &self,
        view: &View,
        name: &SecretName,
        id: Option<SecretId>,
    ) -> Result<Option<Secret>, AppError> {
        let found = secrets::get(&**view, name)?.filter(|secret| id.is_none_or(|id| id == secret.id));
        let Some(secret) = found else { return Ok(None) };
        let state = self.version_state(view, &secret, secret.current)?;
        Ok((state == Some(VersionState::Deleted)).then_some(secret))
    }

    fn version_state(
        &self,
        view: &View,
        secret: &Secret,
        number: VersionNumber,
    ) -> Result<Option<VersionState>, AppError> {
        let now = self.replica.now(view)?;
        let history = versions::history(&**view, secret, now)?;
        Ok(history.version(number).map(|version| version.state(secret, now)))
    }

    /// Lists the soft-deleted secrets visible to `principal`, sorted by name. May block on a long scan.
    pub fn list_deleted(&self, principal: &Principal, query: &DeletedQuery) -> Result<DeletedPage, AppError> {
        let view = self.replica.view();
        let mut page = DeletedPage { secrets: Vec::new(), next_after: query.after.clone() };
        let limit = query.limit.min(PAGE_ITEMS_MAX);
        let start = query.after.as_ref().map(|after| after.hidden_name().in_mount(principal.mount.id()));
        let scan = Scan::new(|last: Option<&Secret>, limit| {
            let last = last.map(|last| &last.name).or(start.as_ref());
            secrets::deleted_page(&*view, principal.scope(&query.prefix), last, limit)
        });
        for (scanned, secret) in scan.enumerate() {
            let secret = secret?;
            if page.secrets.len() == limit || scanned == LIST_SCANNED_MAX {
                return Ok(page);
            }
            page.next_after = Some(DeletedCursor::of(&secret));
            if principal.is_visible(&secret.name, &query.prefix) {
                page.secrets.push(secret);
            }
        }
        Ok(DeletedPage { next_after: None, ..page })
    }
}

/// Looks up a secret and checks its expected version.
pub(super) fn expected_secret(
    view: &View,
    name: &SecretName,
    expected: Option<&ExpectedVersion>,
) -> Result<Secret, ChangeError> {
    let secret = secrets::get(&**view, name)?.ok_or(Refusal::SecretNotFound)?;
    if let Some(expected) = expected {
        expected.check(&secret)?;
    }
    Ok(secret)
}

/// Finds the deleted secret with `id`, or by default the most recently deleted one.
fn find_deleted(view: &View, name: &SecretName, id: Option<SecretId>) -> Result<Secret, ChangeError> {
    if let Some(id) = id {
        let found = secrets::get(&**view, &name.hidden(id.as_bytes()))?;
        return Ok(found.filter(Secret::is_deleted).ok_or(NOT_RECOVERABLE)?);
    }
    let mut latest: Option<Secret> = None;
    let page = |last: Option<&Secret>, limit| {
        secrets::deleted_by_name(&**view, name, last.map(|last| &last.name), limit)
    };
    for secret in Scan::new(page) {
        latest = latest.into_iter().chain([secret?]).max_by_key(deleted_at);
    }
    Ok(latest.ok_or(NOT_RECOVERABLE)?)
}

/// The secrets that a project's rename has moved differ only in the end of their retention.
fn deleted_at(secret: &Secret) -> Option<(Timestamp, Timestamp)> {
    secret.hidden.as_ref().map(|hidden| (hidden.since, hidden.until))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips() {
        for name in ["db/password", "Schlüssel/für alle"] {
            let name = SecretName::parse(name).unwrap();
            let cursor = DeletedCursor { name: name.clone(), id: SecretId::from_bytes([0xab; 16]) };
            let text = cursor.to_string();
            assert!(text.bytes().all(|byte| byte.is_ascii_graphic()));
            assert_eq!(DeletedCursor::parse(&text), Some(cursor.clone()));
            assert_eq!(cursor.hidden_name(), name.hidden(&[0xab; 16]));
        }
        for other in ["", "db/password", "AAAA", "!"] {
            assert_eq!(DeletedCursor::parse(other), None, "{other}");
        }
    }
}
