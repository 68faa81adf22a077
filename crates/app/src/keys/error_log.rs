//! Logs key provider errors that need an operator's attention.
//!
//! A missing permission or a disabled key fails every request in the same way, so the log messages are throttled.

use async_trait::async_trait;
use hyperion_vault_crypto::{DataKey, EncryptionContext};
use hyperion_vault_kms::{CurrentKey, GeneratedDataKey, KeyProvider, KmsError, WrappedDataKey};
use hyperion_vault_telemetry::throttle::LogThrottle;
use parking_lot::Mutex;

/// Wraps a key provider and logs its configuration errors.
pub struct LoggingKeyProvider<P> {
    provider: P,
    throttle: LogThrottle,
    /// The master key that wrapped the latest new data key.
    sealing_key_id: Mutex<Option<String>>,
}

impl<P: KeyProvider> LoggingKeyProvider<P> {
    #[must_use]
    pub fn new(provider: P) -> LoggingKeyProvider<P> {
        LoggingKeyProvider { provider, throttle: LogThrottle::default(), sealing_key_id: Mutex::default() }
    }

    /// Returns the wrapped provider.
    #[must_use]
    pub fn provider(&self) -> &P {
        &self.provider
    }

    /// Returns the ID of the master key that wrapped the most recently generated data key, if any.
    #[must_use]
    pub fn sealing_key_id(&self) -> Option<String> {
        self.sealing_key_id.lock().clone()
    }

    fn report<T>(&self, result: Result<T, KmsError>) -> Result<T, KmsError> {
        if let Err(error @ KmsError::Misconfigured { detail }) = &result
            && self.throttle.allows(detail)
        {
            tracing::error!("{error}");
        }
        result
    }
}

#[async_trait]
impl<P: KeyProvider> KeyProvider for LoggingKeyProvider<P> {
    async fn generate_data_key(&self, context: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        let generated = self.report(self.provider.generate_data_key(context).await)?;
        let mut seen = self.sealing_key_id.lock();
        if seen.as_ref() != Some(&generated.wrapped.key_id) {
            *seen = Some(generated.wrapped.key_id.clone());
        }
        drop(seen);
        Ok(generated)
    }

    async fn unwrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        self.report(self.provider.unwrap_data_key(wrapped, context).await)
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.report(self.provider.rewrap_data_key(wrapped, context).await)
    }

    async fn is_rotating(&self) -> Result<Option<bool>, KmsError> {
        self.report(self.provider.is_rotating().await)
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.report(self.provider.current_key().await)
    }

    async fn health(&self) -> Result<(), KmsError> {
        self.report(self.provider.health().await)
    }

    fn is_reachable(&self) -> bool {
        self.provider.is_reachable()
    }

    async fn key_material(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<Option<String>, KmsError> {
        self.report(self.provider.key_material(wrapped, context).await)
    }

    fn other_service_for(&self, key_id: &str) -> Option<String> {
        self.provider.other_service_for(key_id)
    }
}
