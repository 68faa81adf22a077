//! Constructs the configured key provider.
//!
//! From the outside in, the layers are: error logging, the data key cache, retries with a circuit breaker, and the
//! provider.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_app::logging_keys::LoggingKeyProvider;
use hyperion_vault_app::recovery::{RecoveryError, request_admin_recovery};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_kms::{
    AwsConfig, AwsProvider, CacheConfig, CachingKeyProvider, CheckStep, EncryptionContext, KeyProvider,
    KmsObserver, KmsRetryConfig, LocalProvider, RetryingKeyProvider, check,
};
use zeroize::Zeroizing;

use crate::adapters::entropy::OsEntropy;
use crate::config::{self, KmsMode, Settings};

/// Cache capacity. Each entry uses 32 bytes plus about 200 bytes of overhead.
const CACHED_DATA_KEYS_MAX: u64 = 100_000;
/// Bounds how long an expired data key stays in memory.
const CACHE_SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The key provider with all its layers.
pub(super) type Keys = LoggingKeyProvider<CachingKeyProvider<RetryingKeyProvider<Arc<dyn KeyProvider>>>>;

/// Moves the master keys out of `settings`, so that only the provider holds them.
pub(super) fn provider_chain(
    settings: &mut config::Keys,
    entropy: &Arc<dyn Entropy>,
    observer: Arc<dyn KmsObserver>,
) -> Keys {
    let provider = provider(&mut settings.mode, Arc::clone(entropy));
    let retry_config = KmsRetryConfig { retries_max: settings.retries_max };
    let retrying = RetryingKeyProvider::new(provider, retry_config, Arc::clone(entropy), observer);
    let cache_config = CacheConfig {
        ttl: Duration::from_secs(settings.data_key_cache_ttl.get()),
        outage_ttl: Duration::from_secs(settings.data_key_cache_outage_ttl.get()),
        entries_max: CACHED_DATA_KEYS_MAX,
    };
    LoggingKeyProvider::new(CachingKeyProvider::new(retrying, cache_config))
}

fn provider(mode: &mut KmsMode, entropy: Arc<dyn Entropy>) -> Arc<dyn KeyProvider> {
    match mode {
        KmsMode::Aws { key_id } => Arc::new(AwsProvider::new(AwsConfig { key_id: std::mem::take(key_id) })),
        KmsMode::Local { master_key, previous } => Arc::new(match master_key.take() {
            Some(current) => LocalProvider::new(current, std::mem::take(previous), entropy),
            None => LocalProvider::ephemeral(entropy),
        }),
    }
}

/// Runs each required KMS operation once and returns the results.
pub async fn check_keys(mut keys: config::Keys) -> Vec<CheckStep> {
    check(&*provider(&mut keys.mode, Arc::new(OsEntropy))).await
}

/// Creates a new admin token for a stopped node. See [`request_admin_recovery`].
///
/// # Errors
/// Fails if the state or integrity key cannot be opened, or the recovery file cannot be written.
pub async fn recover_admin(mut settings: Settings) -> Result<Zeroizing<String>, RecoveryError> {
    let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
    let keys = provider(&mut settings.keys.mode, Arc::clone(&entropy));
    request_admin_recovery(&settings.storage.state_file, &*keys, &*entropy).await
}

/// Periodically evicts expired data keys. Never returns.
pub(super) async fn sweep(keys: Arc<Keys>) {
    // The probe reveals the current master key ID, which is needed to count versions awaiting a rewrap.
    let _ = keys.generate_data_key(&EncryptionContext::for_probe()).await;
    loop {
        tokio::time::sleep(CACHE_SWEEP_INTERVAL).await;
        keys.provider().evict_expired().await;
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod tests {
    use std::ffi::OsString;

    use hyperion_vault_kms::KmsError;

    use super::*;
    use crate::adapters::kms_metrics::KmsMetrics;

    const OLD_KEY: (&str, &str) = ("VAULT_LOCAL_MASTER_KEY", "AwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwM=");
    const NEW_KEY: (&str, &str) = ("VAULT_LOCAL_MASTER_KEY", "BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQ=");

    fn settings(vars: &[(&str, &str)]) -> config::Keys {
        let local = [("VAULT_KMS_MODE", "local")];
        // The first of any duplicate variables wins.
        let vars =
            vars.iter().chain(&local).map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let no_files = |_: &std::path::Path| Err(std::io::ErrorKind::NotFound.into());
        Settings::from_env(vars, no_files).unwrap_or_else(|errors| panic!("{errors:?}")).0.keys
    }

    fn chain(vars: &[(&str, &str)]) -> Keys {
        let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
        provider_chain(&mut settings(vars), &entropy, Arc::new(KmsMetrics::default()))
    }

    #[tokio::test]
    async fn unwraps_with_previous_master_key() {
        let context = EncryptionContext::for_probe();
        let data_key = chain(&[OLD_KEY]).generate_data_key(&context).await.unwrap();
        let with_previous = chain(&[NEW_KEY, ("VAULT_LOCAL_PREVIOUS_KEYS", OLD_KEY.1)]);
        let unwrapped = with_previous.unwrap_data_key(&data_key.wrapped, &context).await.unwrap();
        assert_eq!(unwrapped.expose(), data_key.plaintext.expose());
        let rewrapped = with_previous.rewrap_data_key(&data_key.wrapped, &context).await.unwrap();

        let without_previous = chain(&[NEW_KEY]);
        let result = without_previous.unwrap_data_key(&data_key.wrapped, &context).await;
        assert!(matches!(result, Err(KmsError::Misconfigured { .. })));
        assert!(without_previous.unwrap_data_key(&rewrapped, &context).await.is_ok());
    }

    #[tokio::test]
    async fn applies_cache_ttl() {
        let context = EncryptionContext::for_probe();
        for (ttl, hits) in [("300", 1), ("0", 0)] {
            let keys = chain(&[OLD_KEY, ("VAULT_DEK_CACHE_TTL_SECS", ttl)]);
            let data_key = keys.generate_data_key(&context).await.unwrap();
            for _ in 0..2 {
                keys.unwrap_data_key(&data_key.wrapped, &context).await.unwrap();
            }
            assert_eq!(keys.provider().stats().hits, hits, "{ttl}");
        }
    }

    #[tokio::test]
    async fn checks_configured_provider() {
        let steps = check_keys(settings(&[OLD_KEY])).await;
        assert!(steps.len() >= 4 && steps.iter().all(|step| step.result.is_ok()), "{steps:?}");
    }
}
