//! Replaces a pending password that PostgreSQL may have logged. A target of type `postgres_plaintext` receives each
//! password only once, so after an attempt with an unknown outcome, the password is either in effect or discarded.

use hyperion_vault_audit::Action;
use hyperion_vault_core::limits::ATTEMPT_MAX;
use hyperion_vault_core::rotation::RotationProgress;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::FailRotation;
use hyperion_vault_core::target::TargetKind;
use hyperion_vault_sql::rotation::{is_in_effect, unsettled};

use super::attempt::{AttemptError, PendingLogin, RotationDependencies, retract_on_error};
use super::target::pending_secret;
use crate::error::AppError;
use crate::secrets::Secrets;

impl Secrets {
    /// Returns the changed secret if its pending password was sent without effect. Fails while that is unknown.
    pub(super) async fn discard_spent_password(
        &self,
        secret: &Secret,
        dependencies: &RotationDependencies,
    ) -> Result<Option<Secret>, AttemptError> {
        let target = secret.target.as_ref().filter(|target| target.kind == TargetKind::PostgresPlaintext);
        let sent_at = secret.rotation.as_ref().and_then(RotationProgress::sent_at);
        let (Some(target), Some(sent_at)) = (target, sent_at) else { return Ok(None) };
        // A failed test proves nothing unless the last attempt had ended before it.
        let now = self.replica.now(&self.replica.view()).map_err(AppError::from)?;
        let is_settled = sent_at.plus(ATTEMPT_MAX) <= now;

        let PendingLogin { logins, role, password } = self.open_pending(secret, target).await?;
        let passwords = self.open_database(dependencies)?;
        if logins.call(|login| is_in_effect(passwords, login, &role, &password)).await? {
            return Ok(None);
        }
        let mut error = AttemptError::from(unsettled());
        if !is_settled {
            return Err(error);
        }
        error.discards_password = true;
        let attempt = secret.pending().map(|pending| pending.attempts);
        let command = Secrets::failure_command(secret, attempt, &error, 0);
        let _change = dependencies.changes.read().await;
        let mut audit = dependencies.audit(&self.replica, Action::SecretPrepare, &secret.name);
        audit.detail("discarded the password of an unanswered attempt");
        let discarded = self.replica.change(command, &mut audit).await.map_err(AttemptError::from);
        Ok(Some(pending_secret(retract_on_error(discarded, &mut audit).await?)?))
    }

    /// Returns the command that records a failed attempt, in a form that every member understands.
    pub(super) fn failure_command(
        secret: &Secret,
        attempt: Option<u32>,
        error: &AttemptError,
        retry_after_ms: u64,
    ) -> Command {
        Command::FailRotation(FailRotation {
            name: secret.name.clone(),
            id: secret.id,
            expected: secret.current,
            attempt,
            fault: error.fault(),
            retry_after_ms,
            discards_password: error.discards_password.then_some(true),
        })
    }
}
