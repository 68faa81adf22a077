//! Generates and unwraps the cluster's integrity key.

use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::state::table::meta::WrappedIntegrityKey;
use hyperion_vault_core::wrap::WrapEpoch;
use hyperion_vault_crypto::{EncryptionContext, IntegrityKey};
use hyperion_vault_kms::{KeyProvider, KmsError, WrappedDataKey};

/// Generates a wrapped integrity key. `known` is the latest master key rotation recorded in the state.
pub async fn generate_integrity_key(
    keys: &dyn KeyProvider,
    known: Option<WrapEpoch>,
    cluster_id: &[u8; 16],
) -> Result<WrappedIntegrityKey, KmsError> {
    let generated = keys.generate_data_key(&EncryptionContext::for_integrity_key(cluster_id)).await?.wrapped;
    let known = known.filter(|known| known.kms_key_id == generated.key_id);
    Ok(WrappedIntegrityKey {
        ring: None,
        kms_key_id: generated.key_id,
        wrapped: generated.bytes,
        wrapped_rotation_at: known.and_then(|known| known.rotation_at),
        recovery: None,
    })
}

/// Unwraps the integrity key. Fails if it belongs to another cluster.
pub async fn unwrap_integrity_key(
    _: InternalCall,
    keys: &dyn KeyProvider,
    stored: WrappedIntegrityKey,
    cluster_id: &[u8; 16],
) -> Result<IntegrityKey, KmsError> {
    let wrapped = WrappedDataKey { key_id: stored.kms_key_id, bytes: stored.wrapped };
    let data_key = keys.unwrap_data_key(&wrapped, &EncryptionContext::for_integrity_key(cluster_id)).await?;
    Ok(IntegrityKey::from_data_key(&data_key))
}
