//! Recovery copies of data keys, which make a backup readable with an offline private key instead of the KMS.
//!
//! The recipients come only from this node's settings. If they were replicated, write access to a disk would be enough
//! to have every data key encrypted to another recipient.

use std::sync::Arc;

use hyperion_vault_core::state::table::{meta, wraps};
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::wrap::{RecipientsId, RecoveryCopy};
use hyperion_vault_crypto::{DataKey, EncryptionContext, IntegrityKey, recipients_id, recovery_plaintext};
use hyperion_vault_kms::Recipients;

use crate::error::AppError;
use crate::state::grants::GrantVerifier;

/// Encrypts data keys to the configured recipients.
pub struct RecoveryKeys {
    recipients: Recipients,
    grants: Arc<GrantVerifier>,
}

/// How much of the state can be recovered without the KMS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coverage {
    /// This node's recipients. Empty if it has none.
    pub recipients: Vec<String>,
    pub total_versions: u64,
    /// Versions with a copy for exactly these recipients.
    pub covered_versions: u64,
    /// Versions with a copy for other recipients, or from another cluster.
    pub outdated_versions: u64,
    /// Nothing can be recovered without the integrity key.
    pub is_integrity_key_covered: bool,
}

impl RecoveryKeys {
    #[must_use]
    pub fn new(recipients: Recipients, grants: Arc<GrantVerifier>) -> RecoveryKeys {
        RecoveryKeys { recipients, grants }
    }

    /// Returns `None` until the integrity key is unwrapped.
    pub fn id(&self) -> Option<RecipientsId> {
        Some(self.id_under(&*self.grants.key().ok()?))
    }

    fn id_under(&self, integrity_key: &IntegrityKey) -> RecipientsId {
        let canonical = self.recipients.public_keys().collect::<Vec<_>>().join(",");
        recipients_id(&canonical, integrity_key)
    }

    /// Whether copies can be made.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.grants.key().is_ok()
    }

    pub fn copy(&self, key: &DataKey, context: &EncryptionContext) -> Result<RecoveryCopy, AppError> {
        self.copy_under(&*self.grants.key()?, key, context)
    }

    /// The copy of an integrity key authenticates itself, so that of a replaced key never counts as current.
    pub fn copy_integrity_key(
        &self,
        key: &DataKey,
        context: &EncryptionContext,
    ) -> Result<RecoveryCopy, AppError> {
        self.copy_under(&IntegrityKey::from_data_key(key), key, context)
    }

    fn copy_under(
        &self,
        integrity_key: &IntegrityKey,
        key: &DataKey,
        context: &EncryptionContext,
    ) -> Result<RecoveryCopy, AppError> {
        let encrypted = self.recipients.encrypt(&recovery_plaintext(key, context, integrity_key));
        let copy =
            encrypted.map(|encrypted| RecoveryCopy { recipients: self.id_under(integrity_key), encrypted });
        copy.ok_or_else(|| AppError::internal("failed to encrypt a data key to the recovery recipients"))
    }
}

impl Coverage {
    /// Computes the coverage from counters, without a scan.
    pub fn of(keys: Option<&RecoveryKeys>, rows: &dyn Rows) -> Result<Coverage, StateFault> {
        let id = keys.and_then(RecoveryKeys::id);
        let total_versions = meta::counts(rows)?.versions;
        let covered_versions = if id.is_some() { wraps::count_for_recipients(rows, id)? } else { 0 };
        let with_copy = total_versions.saturating_sub(wraps::count_for_recipients(rows, None)?);
        let integrity_key = meta::integrity_key(rows)?.and_then(|key| key.recovery);
        Ok(Coverage {
            recipients: keys
                .iter()
                .flat_map(|keys| keys.recipients.public_keys())
                .map(str::to_owned)
                .collect(),
            total_versions,
            covered_versions,
            outdated_versions: with_copy.saturating_sub(covered_versions),
            is_integrity_key_covered: integrity_key.is_some_and(|copy| Some(copy.recipients) == id),
        })
    }

    /// Returns the number of uncovered versions, or 1 if only the integrity key remains.
    #[must_use]
    pub fn pending(&self) -> u64 {
        self.total_versions
            .saturating_sub(self.covered_versions)
            .max(u64::from(!self.is_integrity_key_covered))
    }
}
