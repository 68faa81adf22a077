//! Lists the secrets visible to a principal, for folder views, counts and alerts.

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::Refusal;
use hyperion_vault_core::state::table::secrets;

use super::{DescribedSecret, Secrets};
use crate::error::AppError;

/// Page size for scanning the state.
const CHUNK: usize = 1_000;

impl Secrets {
    /// Returns all secrets under `prefix` that `principal` may list, sorted by name and without history settings.
    /// Callers count and compare them, so the scan has no limit and may block for long.
    pub fn visible(&self, principal: &Principal, prefix: &str) -> Result<Vec<Secret>, AppError> {
        let view = self.replica.view();
        let mut visible = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let chunk = secrets::page(&*view, principal.scope(prefix), after.as_deref(), CHUNK)?;
            let is_last = chunk.len() < CHUNK;
            after = chunk.last().map(|secret| secret.name.to_string());
            visible.extend(chunk.into_iter().filter(|secret| principal.may(Operation::List, &secret.name)));
            if is_last {
                return Ok(visible);
            }
        }
    }

    /// Looks up one secret, without its value, for a principal that is about to perform `operation`.
    ///
    /// # Errors
    /// [`AppError::NotFound`], also if the operation is not granted.
    pub fn find(
        &self,
        principal: &Principal,
        operation: Operation,
        name: &SecretName,
    ) -> Result<DescribedSecret, AppError> {
        let view = self.replica.view();
        let secret = secrets::get(&*view, name)?.filter(|_| principal.may(operation, name));
        self.described(&view, secret.ok_or(Refusal::SecretNotFound)?)
    }
}
