//! On-demand rotation of a secret with a target. The receiving node stores the new password as a pending version and
//! waits for the leader's worker to apply it.

use std::time::Duration;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::{Action, SecretPermit};
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::command::{ExpediteRotation, PrepareRotation};
use hyperion_vault_core::state::table::{secrets, versions};
use hyperion_vault_core::state::{Command, Effect, Refusal};
use tokio::time::Instant;

use super::rotatable;
use crate::error::AppError;
use crate::ports::View;
use crate::secrets::key_timeout::KeyTimeout;
use crate::secrets::{CONFLICT_RETRY_TIMEOUT, ExpectedVersion, OpenedSecret, Secrets};
use crate::state::pause::Pause;
use crate::state::replica::ChangeError;

/// Keeps the total response time below 30 seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(25);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The error returned if a concurrent change replaced the new password.
const SUPERSEDED: &str = "the password was changed concurrently; read the secret, or rotate it again";

/// A secret with a pending version. The nonce distinguishes it from other versions with the same number.
pub(super) struct Prepared {
    pub(super) secret: Secret,
    nonce: [u8; 24],
}

impl Prepared {
    /// Returns whether the prepared version is now the current one.
    fn is_current(&self, view: &View, secret: &Secret) -> Result<bool, AppError> {
        let current = versions::get(&**view, &secret.name, secret.current)?;
        Ok(current.is_some_and(|current| current.sealed.nonce == self.nonce))
    }
}

impl Secrets {
    /// Fails while this vault is paused as a copy.
    pub(crate) fn require_targets_enabled(&self) -> Result<(), AppError> {
        if !self.changes_targets {
            return Err(AppError::Conflict(
                "database rotation is disabled: VAULT_ROTATION_ENABLED is false".to_owned(),
            ));
        }
        Pause::check(&*self.replica.view(), self.changes_targets)
    }

    /// Prepares a pending version, or expedites an existing one, and waits for the leader to promote it.
    pub(super) async fn rotate_with_target(
        &self,
        permit: &SecretPermit,
        expected_version: Option<&ExpectedVersion>,
        audit: &mut AuditContext,
    ) -> Result<OpenedSecret, AppError> {
        self.require_targets_enabled()?;
        let name = permit.name_for(Action::Rotate)?;
        let deadline = Instant::now() + CONFLICT_RETRY_TIMEOUT;
        while Instant::now() < deadline {
            let (view, secret) =
                self.replica.check_state(|view| rotatable(view, name, expected_version)).await?;
            let result = match secret.pending().filter(|pending| !pending.is_refused()) {
                Some(_) => self.expedite(&view, &secret, audit).await,
                None => self.prepare(&view, secret, audit).await,
            };
            match result {
                Ok(prepared) => return self.wait_for_rotation(&prepared).await,
                Err(ChangeError::Refused(Refusal::RotationPending | Refusal::NothingPending)) => {}
                Err(error) if error.is_race() => {}
                Err(other) => return Err(other.into()),
            }
        }
        Err(AppError::unavailable(
            "too many concurrent changes to this secret; try again",
            "repeated write conflicts",
        ))
    }

    async fn expedite(
        &self,
        view: &View,
        secret: &Secret,
        audit: &mut AuditContext,
    ) -> Result<Prepared, ChangeError> {
        let command = ExpediteRotation { name: secret.name.clone(), id: secret.id, expected: secret.current };
        let stored = versions::get(&**view, &secret.name, secret.current.next()).map_err(AppError::from)?;
        let nonce = stored.ok_or_else(|| AppError::internal("a pending version is missing"))?.sealed.nonce;
        let secret = pending_secret(self.replica.change(Command::ExpediteRotation(command), audit).await?)?;
        Ok(Prepared { secret, nonce })
    }

    /// Stores the next version as pending.
    pub(super) async fn prepare<E: From<AppError> + From<ChangeError>>(
        &self,
        view: &View,
        secret: Secret,
        audit: &mut AuditContext,
    ) -> Result<Prepared, E> {
        let kms_timeout = KeyTimeout::begin();
        let _lock = kms_timeout.lock(&self.replica, &secret.name).await?;
        let (_, sealed) = kms_timeout.of(self.seal_rotated(view, &secret)).await?;
        let nonce = sealed.nonce;
        let command = PrepareRotation {
            name: secret.name,
            id: secret.id,
            expected: secret.current,
            sealed,
            author: audit.author(),
        };
        let secret = pending_secret(self.replica.change(Command::PrepareRotation(command), audit).await?)?;
        Ok(Prepared { secret, nonce })
    }

    /// Waits for a rotation that an earlier attempt of the same request started.
    pub(in crate::secrets) async fn resume_rotation_wait(
        &self,
        secret: Secret,
        nonce: [u8; 24],
    ) -> Result<OpenedSecret, AppError> {
        self.wait_for_rotation(&Prepared { secret, nonce }).await
    }

    /// Polls the local state until the pending version is promoted or another attempt fails.
    async fn wait_for_rotation(&self, prepared: &Prepared) -> Result<OpenedSecret, AppError> {
        let pending = &prepared.secret;
        let failures = |secret: &Secret| secret.rotation.as_ref().map_or(0, |rotation| rotation.failures);
        let until = Instant::now() + RESPONSE_TIMEOUT;
        loop {
            let view = self.replica.view();
            let found = secrets::get(&*view, &pending.name)?;
            let secret = found.filter(|found| found.id == pending.id).ok_or(Refusal::SecretNotFound)?;
            if secret.current > pending.current {
                return match prepared.is_current(&view, &secret)? {
                    true => self.open_current(&view, secret).await,
                    false => Err(AppError::Conflict(SUPERSEDED.to_owned())),
                };
            }
            if failures(&secret) > failures(pending) {
                return Err(rotation_failed(&secret));
            }
            if Instant::now() >= until {
                let message =
                    "the new password is still being applied; check the secret's metadata for progress";
                return Err(AppError::unavailable(message, "timed out waiting for the rotation attempt"));
            }
            drop(view);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn rotation_failed(secret: &Secret) -> AppError {
    let fault = secret.rotation.as_ref().and_then(|rotation| rotation.last_fault);
    let why = fault.map_or("", RotationFault::message);
    let message = format!("the rotation failed and will be retried: {why}");
    AppError::unavailable(message, fault.map_or("", RotationFault::as_str))
}

/// Extracts the secret from the effect of a command on its pending version.
pub(super) fn pending_secret(effect: Effect) -> Result<Secret, ChangeError> {
    match effect {
        Effect::Pending(secret) => Ok(*secret),
        _ => Err(AppError::internal("unexpected result from rotation command").into()),
    }
}
