//! A mock key provider with scripted results and call counters.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_crypto::DataKey;
use hyperion_vault_kms::{
    Backend, CallResult, CurrentKey, EncryptionContext, GeneratedDataKey, KeyProvider, KmsError, KmsObserver,
    LocalProvider, Operation, Outage, ProviderKind, WrappedDataKey,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::fixture::local_provider;

/// The scripted behaviour of one call.
#[derive(Clone)]
pub(crate) enum Behavior {
    Succeed,
    Fail(KmsError),
    Hang,
}

/// Follows `script` until it is exhausted, then applies `fallback` to every call.
pub(crate) struct MockProvider {
    local: LocalProvider,
    script: Mutex<VecDeque<Behavior>>,
    fallback: Mutex<Behavior>,
    latency: Mutex<Duration>,
    quota: Mutex<Option<Quota>>,
    calls: AtomicUsize,
    in_flight: AtomicUsize,
    in_flight_max: AtomicUsize,
}

/// A token bucket that holds one second of calls.
struct Quota {
    calls_per_sec: f64,
    tokens: f64,
    filled_at: Instant,
}

impl Quota {
    fn admits(&mut self) -> bool {
        let added = self.filled_at.elapsed().as_secs_f64() * self.calls_per_sec;
        self.tokens = (self.tokens + added).min(self.calls_per_sec);
        self.filled_at = Instant::now();
        let is_admitted = self.tokens >= 1.0;
        self.tokens -= f64::from(u8::from(is_admitted));
        is_admitted
    }
}

pub(crate) fn outage(outage: Outage) -> Behavior {
    Behavior::Fail(KmsError::Unavailable { outage, detail: "scripted".to_owned() })
}

impl MockProvider {
    pub(crate) fn new(script: impl IntoIterator<Item = Behavior>, fallback: Behavior) -> MockProvider {
        MockProvider {
            local: local_provider(),
            script: Mutex::new(script.into_iter().collect()),
            fallback: Mutex::new(fallback),
            latency: Mutex::default(),
            quota: Mutex::default(),
            calls: AtomicUsize::new(0),
            in_flight: AtomicUsize::new(0),
            in_flight_max: AtomicUsize::new(0),
        }
    }

    pub(crate) fn calls(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }

    pub(crate) fn in_flight_max(&self) -> usize {
        self.in_flight_max.load(Ordering::SeqCst)
    }

    pub(crate) fn set_fallback(&self, behavior: Behavior) {
        *self.fallback.lock() = behavior;
    }

    pub(crate) fn set_latency(&self, latency: Duration) {
        *self.latency.lock() = latency;
    }

    pub(crate) fn set_quota(&self, calls_per_sec: u32) {
        let calls_per_sec = f64::from(calls_per_sec);
        *self.quota.lock() = Some(Quota { calls_per_sec, tokens: calls_per_sec, filled_at: Instant::now() });
    }

    async fn simulate_call(&self) -> Result<(), KmsError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let in_flight = self.in_flight.fetch_add(1, Ordering::SeqCst) + 1;
        self.in_flight_max.fetch_max(in_flight, Ordering::SeqCst);
        let _guard = InFlightGuard(&self.in_flight);
        let latency = *self.latency.lock();
        tokio::time::sleep(latency).await;
        let is_admitted = self.quota.lock().as_mut().is_none_or(Quota::admits);
        let scripted =
            if is_admitted { self.script.lock().pop_front() } else { Some(outage(Outage::Throttled)) };
        match scripted.unwrap_or_else(|| self.fallback.lock().clone()) {
            Behavior::Succeed => Ok(()),
            Behavior::Fail(error) => Err(error),
            Behavior::Hang => std::future::pending().await,
        }
    }
}

/// Decrements the in-flight count on drop, including when the call is cancelled.
struct InFlightGuard<'a>(&'a AtomicUsize);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Backend for MockProvider {
    fn kind(&self) -> ProviderKind {
        self.local.kind()
    }

    fn handles(&self, key_id: &str) -> bool {
        self.local.handles(key_id)
    }

    fn wrap_data_key<'a>(
        &'a self,
        key: &'a DataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        self.local.wrap_data_key(key, context)
    }

    fn generate_data_key_under<'a>(
        &'a self,
        key_id: &'a str,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        self.local.generate_data_key_under(key_id, context)
    }

    fn has_spare_capacity(&self) -> bool {
        true
    }

    fn permission(&self, operation: Operation) -> &'static str {
        self.local.permission(operation)
    }

    fn renew_credentials(&self) -> BoxFuture<'_, ()> {
        self.local.renew_credentials()
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<Option<String>, KmsError>> {
        self.local.cluster_id()
    }
}

impl KeyProvider for MockProvider {
    fn generate_data_key<'a>(
        &'a self,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            self.simulate_call().await?;
            self.local.generate_data_key(context).await
        })
    }

    fn unwrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<DataKey, KmsError>> {
        Box::pin(async move {
            self.simulate_call().await?;
            // Only Transit keys have versions, and the local provider cannot make one.
            if wrapped.key_version().is_some() {
                return Ok(DataKey::from_bytes(&[0; 32]));
            }
            self.local.unwrap_data_key(wrapped, context).await
        })
    }

    fn rewrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move {
            self.simulate_call().await?;
            self.local.rewrap_data_key(wrapped, context).await
        })
    }

    fn current_key(&self) -> BoxFuture<'_, Result<CurrentKey, KmsError>> {
        Box::pin(async move {
            self.simulate_call().await?;
            self.local.current_key().await
        })
    }

    fn health(&self) -> BoxFuture<'_, Result<(), KmsError>> {
        Box::pin(self.simulate_call())
    }

    fn key_material<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<Option<String>, KmsError>> {
        Box::pin(async move { self.unwrap_data_key(wrapped, context).await.map(|_| None) })
    }

    fn is_rotating(&self) -> BoxFuture<'_, Result<Option<bool>, KmsError>> {
        Box::pin(async { Ok(Some(false)) })
    }

    fn is_reachable(&self) -> bool {
        true
    }

    fn other_service_for(&self, _: &str) -> Option<String> {
        None
    }
}

/// Records every observed call.
#[derive(Default)]
pub(crate) struct RecordingObserver(Mutex<Vec<(Operation, CallResult)>>);

impl KmsObserver for RecordingObserver {
    fn called(&self, operation: Operation, result: CallResult, _: Duration) {
        self.0.lock().push((operation, result));
    }
}

impl RecordingObserver {
    pub(crate) fn all(&self) -> Vec<(Operation, CallResult)> {
        self.0.lock().clone()
    }
}
