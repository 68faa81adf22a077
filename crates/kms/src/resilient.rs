//! Retries, timeouts, a concurrency limit and per-service circuit breakers for key providers.
//!
//! Only transient errors are retried: throttling, timeouts and outages. Permission and tampering errors are returned
//! immediately.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_crypto::{DataKey, EncryptionContext};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::Instrument;

use crate::circuit::{AttemptOutcome, CallPermit, Circuit, CircuitChange};
use crate::observe::{CallResult, KmsObserver, Operation};
use crate::provider::{CurrentKey, GeneratedDataKey, KeyProvider, KmsError, Outage, WrappedDataKey};
use crate::retry;

/// Timeout for a single attempt.
pub const ATTEMPT_MAX: Duration = Duration::from_secs(2);
/// Timeout for a call, including retries. A request makes at most two sequential calls, so clients wait less than ten
/// seconds.
pub const CALL_MAX: Duration = Duration::from_secs(4);
/// Latest start of an attempt, relative to the start of the call. Leaves each attempt at least one second, so that a
/// timeout indicates a slow provider rather than an exhausted budget.
const BEGIN_MAX: Duration = Duration::from_secs(3);
/// Maximum number of concurrent provider calls. Time spent queuing counts towards the call timeout.
const CALLS_AT_ONCE_MAX: usize = 64;
/// Maximum number of additional services with their own circuit breaker. AWS has about 40 regions.
const SERVICES_MAX: usize = 64;
/// How long a successful health check is cached.
const HEALTHY_FOR: Duration = Duration::from_secs(30);
/// How long a failed health check is cached.
const UNHEALTHY_FOR: Duration = Duration::from_secs(5);

/// The retry policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResilientConfig {
    /// Maximum number of retries after transient failures. Zero disables retries.
    pub retries_max: u32,
}

/// A key provider wrapper that retries transient failures within a deadline.
pub struct RetryingKeyProvider<P> {
    provider: P,
    config: ResilientConfig,
    entropy: Arc<dyn Entropy>,
    observer: Arc<dyn KmsObserver>,
    /// The service that hosts the current master key.
    service: Arc<Service>,
    /// Services that host other master keys.
    others: std::sync::Mutex<HashMap<String, Arc<Service>>>,
    slots: Semaphore,
    /// Time and result of the last health check.
    last_trip: Mutex<Option<(Instant, Result<(), KmsError>)>>,
}

/// Circuit breaker state for one failure domain, such as an AWS region.
#[derive(Default)]
struct Service {
    circuit: Circuit,
    /// The error that last opened the circuit.
    opened_by: std::sync::Mutex<String>,
}

impl Service {
    fn report(&self, change: Option<CircuitChange>, error: Option<&KmsError>) {
        match (change, error) {
            (Some(CircuitChange::Closed), _) => tracing::info!("key management can be reached again"),
            (Some(CircuitChange::Open), Some(error)) => {
                tracing::warn!("key management is not asked for a while: {error}");
                *self.opened_by.lock().unwrap_or_else(PoisonError::into_inner) = error.to_string();
            }
            _ => {}
        }
    }

    fn circuit_open(&self) -> KmsError {
        let why = self.opened_by.lock().unwrap_or_else(PoisonError::into_inner);
        KmsError::Unavailable {
            outage: Outage::CircuitOpen,
            detail: format!("it is not asked for now, as {why}"),
        }
    }
}

impl<P: KeyProvider> RetryingKeyProvider<P> {
    #[must_use]
    pub fn new(
        provider: P,
        config: ResilientConfig,
        entropy: Arc<dyn Entropy>,
        observer: Arc<dyn KmsObserver>,
    ) -> RetryingKeyProvider<P> {
        RetryingKeyProvider {
            provider,
            config,
            entropy,
            observer,
            service: Arc::default(),
            others: std::sync::Mutex::default(),
            slots: Semaphore::new(CALLS_AT_ONCE_MAX),
            last_trip: Mutex::new(None),
        }
    }

    /// Returns the service that hosts `key_id`.
    fn service_of(&self, key_id: &str) -> Arc<Service> {
        let Some(other) = self.provider.other_service_of(key_id) else { return Arc::clone(&self.service) };
        let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        if others.len() >= SERVICES_MAX && !others.contains_key(&other) {
            return Arc::default();
        }
        Arc::clone(others.entry(other).or_default())
    }

    /// Retries transient failures until the retry limit or deadline is reached or the circuit opens. Returns the last
    /// attempt's result.
    async fn call<T, Calling>(
        &self,
        service: &Service,
        operation: Operation,
        attempt: impl Fn() -> Calling + Send + Sync,
    ) -> Result<T, KmsError>
    where
        Calling: Future<Output = Result<T, KmsError>> + Send,
        T: Send,
    {
        let begun = Instant::now();
        let mut failures = 0;
        loop {
            let answered = self.attempt(service, operation, begun, &attempt).await;
            let Err(KmsError::Unavailable { outage, .. }) = &answered else { return answered };
            failures += 1;
            let again_at = Instant::now() + retry::pause(*outage, failures, &*self.entropy);
            let late = again_at > begun + BEGIN_MAX;
            if late || failures > self.config.retries_max || !service.circuit.is_closed() {
                return answered;
            }
            sleep_until(again_at).await;
        }
    }

    /// Makes one attempt within the call's remaining time.
    async fn attempt<T, Calling>(
        &self,
        service: &Service,
        operation: Operation,
        call_begun: Instant,
        attempt: &(impl Fn() -> Calling + Send + Sync),
    ) -> Result<T, KmsError>
    where
        Calling: Future<Output = Result<T, KmsError>> + Send,
        T: Send,
    {
        let (_slot, permit) = match self.enter(service, call_begun + BEGIN_MAX).await {
            Ok(entered) => entered,
            Err(turned_away) => {
                let turned_away = Err(turned_away);
                self.observer.called(operation, CallResult::of(&turned_away), Duration::ZERO);
                return turned_away;
            }
        };
        let begun = Instant::now();
        let until = (begun + ATTEMPT_MAX).min(call_begun + CALL_MAX);
        let step = tracing::debug_span!("key_management", operation = operation.as_str());
        let answered = timeout_at(until, attempt()).instrument(step).await;
        let answered = answered.unwrap_or_else(|_| Err(timed_out(begun.elapsed())));
        self.observer.called(operation, CallResult::of(&answered), begun.elapsed());
        let change = permit.ended(outcome(&answered));
        service.report(change, answered.as_ref().err());
        answered
    }

    /// A place among the calls, by then, and the circuit's leave to make one.
    async fn enter<'a>(
        &'a self,
        service: &'a Service,
        by: Instant,
    ) -> Result<(SemaphorePermit<'a>, CallPermit<'a>), KmsError> {
        let Ok(Ok(slot)) = timeout_at(by, self.slots.acquire()).await else { return Err(crowded()) };
        let permit = service.circuit.enter().ok_or_else(|| service.circuit_open())?;
        Ok((slot, permit))
    }

    async fn round_trip(&self) -> Result<(), KmsError> {
        let context = EncryptionContext::for_probe();
        let made = self.generate_data_key(&context).await?;
        self.unwrap_data_key(&made.wrapped, &context).await.map(|_| ())
    }
}

/// Reports the local concurrency limit as throttling.
fn crowded() -> KmsError {
    let detail = format!("{CALLS_AT_ONCE_MAX} calls at once left no place for this one");
    KmsError::Unavailable { outage: Outage::Throttled, detail }
}

fn timed_out(after: Duration) -> KmsError {
    let detail = format!("no answer within {:.1} s", after.as_secs_f32());
    KmsError::Unavailable { outage: Outage::TimedOut, detail }
}

fn outcome<T>(answered: &Result<T, KmsError>) -> AttemptOutcome {
    match answered {
        Err(KmsError::Unavailable { outage: Outage::TimedOut, .. }) => AttemptOutcome::TimedOut,
        Err(KmsError::Unavailable { outage, .. }) if *outage != Outage::Throttled => {
            AttemptOutcome::Unanswered
        }
        _ => AttemptOutcome::Answered,
    }
}

#[async_trait]
impl<P: KeyProvider> KeyProvider for RetryingKeyProvider<P> {
    async fn generate_data_key(&self, context: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        self.call(&self.service, Operation::Generate, || self.provider.generate_data_key(context)).await
    }

    async fn unwrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        self.call(&self.service_of(&wrapped.key_id), Operation::Unwrap, || {
            self.provider.unwrap_data_key(wrapped, context)
        })
        .await
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.call(&self.service_of(&wrapped.key_id), Operation::Rewrap, || {
            self.provider.rewrap_data_key(wrapped, context)
        })
        .await
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.call(&self.service, Operation::CurrentKey, || self.provider.current_key()).await
    }

    /// Generates and unwraps a key. The result is cached and shared between callers.
    async fn health(&self) -> Result<(), KmsError> {
        let mut last = self.last_trip.lock().await;
        match &*last {
            Some((at, Ok(()))) if self.service.circuit.is_closed() && at.elapsed() < HEALTHY_FOR => {
                return Ok(());
            }
            Some((at, failed @ Err(_))) if at.elapsed() < UNHEALTHY_FOR => return failed.clone(),
            _ => {}
        }
        let tripped = self.round_trip().await;
        *last = Some((Instant::now(), tripped.clone()));
        tripped
    }

    fn is_reachable(&self) -> bool {
        self.service.circuit.is_closed() && self.provider.is_reachable()
    }
}
