//! Queues revocations that must wait for the KMS. The worker finishes them once the leader can open the mount's key.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{EngineCommand, QueueRevocations};

use super::{Revocation, Revoked};
use crate::engines::host::MountHost;
use crate::engines::{EngineMount, Engines};
use crate::error::{AppError, KEYS_UNAVAILABLE, Unavailability};

/// How far a revocation got.
pub(super) enum Attempt {
    Done(Revoked),
    /// The leases were queued because of this error.
    AwaitsKms(Revoked, AppError),
}

impl Attempt {
    /// A caller that waits for the credentials to be gone must not see a success.
    pub(super) fn result(self, mode: Revocation) -> Result<Revoked, AppError> {
        match self {
            Attempt::AwaitsKms(_, cause) if mode != Revocation::Queued => Err(queued_error(&cause)),
            Attempt::Done(revoked) | Attempt::AwaitsKms(revoked, _) => Ok(revoked),
        }
    }
}

pub(super) fn queued_error(cause: &AppError) -> AppError {
    let message = format!(
        "{KEYS_UNAVAILABLE}: the revocation is queued, and finishes as soon as the leader can use the KMS"
    );
    AppError::unavailable(message, cause.detail().unwrap_or_default())
}

impl Engines {
    /// Revokes leases of one mount, or queues them if this node can't get the mount's key.
    pub(super) async fn revoke_or_queue(
        &self,
        mount: &EngineMount,
        ids: &[&str],
        mode: Revocation,
        audit: &mut AuditContext,
    ) -> Result<Attempt, AppError> {
        let revoked = async { MountHost::open(self, mount, None, audit).await?.revoke(ids, mode).await };
        match revoked.await {
            Err(cause) if is_from_kms(&cause) => {
                Ok(Attempt::AwaitsKms(self.queue(mount, ids, audit).await?, cause))
            }
            result => result.map(Attempt::Done),
        }
    }

    pub(super) async fn queue(
        &self,
        mount: &EngineMount,
        ids: &[&str],
        audit: &mut AuditContext,
    ) -> Result<Revoked, AppError> {
        let command =
            QueueRevocations { mount: mount.id, leases: ids.iter().map(|id| (*id).to_owned()).collect() };
        self.replica.change(Command::Engine(EngineCommand::QueueRevocations(command)), audit).await?;
        Ok(Revoked { queued_leases: ids.len(), ..Revoked::default() })
    }
}

fn is_from_kms(error: &AppError) -> bool {
    error.is_caused_by(Unavailability::Kms) || matches!(error, AppError::Misconfigured { .. })
}
