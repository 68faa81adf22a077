//! Verifies passwords that a caller claims are already set on the target. Until a login succeeds, the vault keeps the
//! earlier passwords as fallbacks.

use hyperion_vault_audit::Action;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::ConfirmVersion;
use hyperion_vault_core::target::{DatabaseIdentifier, Target};
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_sql::{DatabaseError, Login, Verification};
use tokio::time::timeout;

use super::attempt::{ATTEMPT_TIMEOUT, AttemptError, RotationDependencies, database_role, retract_on_error};
use crate::secrets::Secrets;
use crate::secrets::key_timeout::KeyTimeout;

impl Secrets {
    /// Returns whether the current version only needs a test login. A secret that is due is rotated instead.
    pub(super) fn needs_verification(&self, secret: &Secret) -> bool {
        let now = self.replica.now(&self.replica.view()).unwrap_or_default();
        let is_due = secret.next_rotation_at.is_none_or(|at| at <= now);
        secret.pending().is_none() && !secret.fallbacks().is_empty() && !is_due
    }

    /// Releases the fallback versions if the target accepts the current password.
    pub(super) async fn confirm(
        &self,
        secret: &Secret,
        dependencies: &RotationDependencies,
    ) -> Result<(), AttemptError> {
        let verified = timeout(ATTEMPT_TIMEOUT, self.verify_current(secret, dependencies)).await;
        match verified.unwrap_or_else(|_| {
            Err(AttemptError::of(RotationFault::TimedOut, "password verification exceeded its deadline"))
        })? {
            Verification::Accepted => {}
            Verification::Refused => {
                let detail = "the supplied password was rejected; the previous one is retained";
                return Err(AttemptError::of(RotationFault::LoginRefused, detail));
            }
        }
        let command = ConfirmVersion { name: secret.name.clone(), id: secret.id, expected: secret.current };
        let _change = dependencies.changes.read().await;
        let mut audit = dependencies.audit(&self.replica, Action::SecretConfirm, &secret.name);
        let confirmed = self.replica.change(Command::ConfirmVersion(command), &mut audit).await;
        retract_on_error(confirmed.map_err(AttemptError::from), &mut audit).await?;
        Ok(())
    }

    async fn verify_current(
        &self,
        secret: &Secret,
        dependencies: &RotationDependencies,
    ) -> Result<Verification, AttemptError> {
        let Some(target) = &secret.target else {
            return Err(AttemptError::of(RotationFault::Internal, "the secret has no target"));
        };
        let view = self.replica.view();
        let opened = self.open_login(&view, secret, secret.current);
        let (username, password) = KeyTimeout::begin().of(opened).await?;
        drop(view);
        Ok(dependencies.target.verify_password(target, &database_role(target, &username)?, &password).await?)
    }

    /// Sets the role's new password. If the secret's own login is refused, tries its fallback versions, newest first.
    pub(super) async fn apply_as(
        &self,
        started: &Secret,
        target: &Target,
        dependencies: &RotationDependencies,
        (login, role, password): (&Login, &DatabaseIdentifier, &Plaintext),
    ) -> Result<(), DatabaseError> {
        let mut applied = dependencies.target.apply(target, login, role, password).await;
        let fallbacks = if target.login_secret.is_none() { started.fallbacks() } else { &[] };
        for number in fallbacks.iter().rev() {
            if !applied.as_ref().is_err_and(|fault| fault.fault == RotationFault::LoginRefused) {
                break;
            }
            let view = self.replica.view();
            // If decryption fails, report the login error. The next attempt retries.
            let opened = KeyTimeout::begin().of(self.open_login(&view, started, *number)).await;
            drop(view);
            let Ok((username, known)) = opened else { break };
            let Ok(username) = database_role(target, &username) else { break };
            applied =
                dependencies.target.apply(target, &Login { username, password: known }, role, password).await;
        }
        applied
    }
}
