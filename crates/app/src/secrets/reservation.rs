//! Reserves request memory for stored values. A request that has to wait holds no value meanwhile.

use hyperion_vault_core::limits::{BATCH_RESPONSE_BYTES_MAX, VALUE_BYTES_MAX};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::SecretPermit;
use hyperion_vault_core::secret::{Secret, Version};
use hyperion_vault_core::state::table::{secrets, versions};

use super::Secrets;
use crate::error::AppError;
use crate::limits::memory::{Checkpoint, reserve_values, try_reserve_values, yield_before};
use crate::ports::View;

/// Measuring a batch loads its values. Beyond this, the remaining ones are assumed to have the maximum size.
const MEASURED_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;

/// `None` for a missing secret. Boxed to keep the buffered futures cheap to move.
pub(super) type BatchEntry = Option<Box<(Secret, Version)>>;

/// Loads a version, and reserves the memory for returning it.
pub(super) async fn load_reserved(load: impl Fn() -> Result<Version, AppError>) -> Result<Version, AppError> {
    let version = load()?;
    let bytes = version.sealed.ciphertext.len();
    if try_reserve_values(bytes) {
        yield_before(bytes).await;
        return Ok(version);
    }
    drop(version);
    reserve_values(bytes as u64).await?;
    load()
}

impl Secrets {
    /// Reserves the memory for a whole batch. Returns its first entries, so that a small batch is loaded only once.
    pub(super) async fn reserve_batch(
        &self,
        view: &View,
        permits: &[SecretPermit],
    ) -> Result<Vec<BatchEntry>, AppError> {
        let mut loaded = Vec::with_capacity(permits.len());
        let mut bytes = 0;
        for permit in permits {
            let entry = self.stored_current(view, permit)?;
            bytes += entry.as_ref().map_or(0, |entry| entry.1.sealed.ciphertext.len());
            loaded.push(entry);
            if bytes > MEASURED_BYTES_MAX {
                bytes =
                    BATCH_RESPONSE_BYTES_MAX.min(bytes + (permits.len() - loaded.len()) * VALUE_BYTES_MAX);
                break;
            }
        }
        if !try_reserve_values(bytes) {
            loaded = Vec::new();
            reserve_values(bytes as u64).await?;
        }
        Ok(loaded)
    }

    /// Reserves the memory for a change that decrypts any one version of a secret. Call it before locking the name.
    pub(super) async fn reserve_any_version(&self, name: &SecretName) -> Result<Checkpoint, AppError> {
        let reserved = Checkpoint::now();
        let largest = {
            let view = self.replica.view();
            let Some(secret) = secrets::get(&*view, name)? else { return Ok(reserved) };
            let history = versions::history(&*view, &secret, self.replica.now(&view)?)?;
            history.versions.iter().map(|version| version.ciphertext_bytes).max()
        };
        reserve_values(largest.unwrap_or(0)).await?;
        Ok(reserved)
    }
}
