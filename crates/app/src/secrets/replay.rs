//! Results for retries of writes that were already applied.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::{Action, SecretPermit};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::command::{MetadataChange, SetHistory};
use hyperion_vault_core::state::table::receipts::{self, IdempotencyKey, Receipt};
use hyperion_vault_core::state::table::{secrets, versions};
use hyperion_vault_core::state::{Command, Refusal};

use super::{OpenedSecret, SecretChange, Secrets};
use crate::error::AppError;
use crate::replica::ChangeError;

impl Secrets {
    /// Returns the receipt of the write with this key, if it was applied.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the key was used for a different request.
    pub fn receipt(&self, key: &IdempotencyKey) -> Result<Option<Receipt>, AppError> {
        let view = self.replica.view();
        match receipts::get(&*view, key, self.replica.now(&view)?)? {
            Some(receipt) if receipt.key != *key => Err(AppError::Invalid(
                "the idempotency key was used for a different request; use a new key".to_owned(),
            )),
            receipt => Ok(receipt),
        }
    }

    /// Opens the version that the caller created, and never a later one.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if that version has been removed.
    pub async fn replay_create(
        &self,
        permit: SecretPermit,
        receipt: Receipt,
    ) -> Result<OpenedSecret, AppError> {
        let removed = || {
            AppError::Conflict("the secret was created, but that version has since been removed".to_owned())
        };
        let (view, number) = (self.replica.view(), receipt.secret.current);
        let secret = secrets::get(&*view, permit.name_for(Action::Create)?)?;
        let secret = secret.filter(|secret| secret.id == receipt.secret.id).ok_or_else(removed)?;
        let found = versions::find(&*view, &secret, number, self.replica.now(&view)?)?;
        let version = found
            .filter(|found| found.state.is_readable())
            .and_then(|found| found.version)
            .ok_or_else(removed)?;
        self.open_version(secret, number, &version).await
    }

    /// Writes the custom metadata of an update if the first attempt ended before that step.
    ///
    /// # Errors
    /// [`AppError`] if that write fails.
    pub async fn replay_update(
        &self,
        permit: SecretPermit,
        change: SecretChange,
        receipt: Receipt,
        audit: &mut AuditContext,
    ) -> Result<Secret, AppError> {
        let name = permit.name_for_all(&change.operations())?;
        let Some(metadata) = change.custom_metadata.filter(|_| !receipt.has_custom_metadata) else {
            return Ok(receipt.secret);
        };
        let command = Command::SetHistory(SetHistory {
            name: name.clone(),
            id: receipt.secret.id,
            creates: false,
            versions_max: None,
            requires_check_and_set: None,
            delete_after: None,
            custom_metadata: Some(MetadataChange::Replace(metadata)),
        });
        match self.replica.change(command, audit).await {
            Ok(_) | Err(ChangeError::Refused(Refusal::IdempotencyKeyUsed | Refusal::SecretNotFound)) => {
                Ok(receipt.secret)
            }
            Err(error) => Err(error.into()),
        }
    }
}
