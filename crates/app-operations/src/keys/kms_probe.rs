//! Finds out on every node whether it can use the KMS, and tells the cluster (ADR 0051).

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_app::jobs::{Job, RunsOn};
use hyperion_vault_app::keys::stored::KeyOwner;
use hyperion_vault_app::ports::KmsFinding;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_kms::{ATTEMPT_MAX, EncryptionContext, KeyProvider, KmsError, Outage, is_same_key};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::keys::sample::KeySample;
use crate::readiness::Readiness;

const INTERVAL: Duration = Duration::from_secs(1);
/// The oldest failure that an open circuit breaker can report: the attempt, a pause of 2 s, and [`INTERVAL`] until the
/// next attempt.
const OPEN_CIRCUIT_AGE_MAX: Duration = ATTEMPT_MAX.saturating_add(Duration::from_secs(3));

pub struct KmsProbe {
    pub replica: Arc<Replica>,
    /// Must not cache data keys.
    pub keys: Arc<dyn KeyProvider>,
    pub sample: Arc<KeySample>,
    pub readiness: Readiness,
    pub stop: CancellationToken,
}

impl Job for KmsProbe {
    fn name(&self) -> &'static str {
        "KMS probe"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            let Some((finding, cause)) = self.stop.run_until_cancelled(self.probe()).await else {
                return INTERVAL;
            };
            self.sample.record_probe(cause.clone());
            match (self.replica.can_use_kms(), cause) {
                (true, Some(cause)) => tracing::warn!("this node cannot use the KMS: {cause}"),
                (false, None) => tracing::info!("this node can use the KMS again"),
                _ => {}
            }
            self.replica.report_kms(finding);
            INTERVAL
        })
    }
}

impl KmsProbe {
    /// Also returns the cause of a failure.
    async fn probe(&self) -> (KmsFinding, Option<String>) {
        if let Some(fault) = self.readiness.integrity_key_fault() {
            return (KmsFinding::Keyless, Some(fault));
        }
        // The cached check is enough until some node fails. Then the nodes compare results, which must be current.
        let is_in_doubt = self.sample.take_integrity_key_failure()
            || self.replica.is_refused_by_kms()
            || self.replica.is_any_node_without_kms()
            || self.keys.health().await.is_err_and(|error| !is_throttling(&error));
        if !is_in_doubt {
            return (KmsFinding::Unconfirmed, None);
        }
        let started = Instant::now();
        let result = self.round_trip().await;
        if !matches!(result, Err(KmsError::Unavailable { .. })) {
            self.replica.set_refused_by_kms(result.is_err());
        }
        match result {
            Ok(()) if self.readiness.check_components().is_ok() => {
                (KmsFinding::Confirmed { took: started.elapsed() }, None)
            }
            Ok(()) => (KmsFinding::Unconfirmed, None),
            Err(error) if is_throttling(&error) => (KmsFinding::Throttled, None),
            Err(error) => {
                (KmsFinding::Failed { age: started.elapsed() + age_of(&error) }, Some(error.to_string()))
            }
        }
    }

    /// Wraps under the current master key, and unwraps the integrity key. That is the last to leave an old master key.
    async fn round_trip(&self) -> Result<(), KmsError> {
        let context = EncryptionContext::for_probe();
        let generated = self.keys.generate_data_key(&context).await?;
        // The rows of a node that is catching up can be under a version that has been retired since.
        let stored = KeyOwner::IntegrityKey.load(&*self.replica.view()).ok().flatten();
        let stored = stored.filter(|_| self.replica.check_can_initialize().is_ok());
        if let Some(stored) = stored {
            self.keys.unwrap_data_key(&stored.wrapped, &stored.context).await?;
            if is_same_key(&stored.wrapped.key_id, &generated.wrapped.key_id) {
                return Ok(());
            }
        }
        self.keys.unwrap_data_key(&generated.wrapped, &context).await.map(drop)
    }
}

fn is_throttling(error: &KmsError) -> bool {
    matches!(error, KmsError::Unavailable { outage: Outage::Throttled, .. })
}

/// How long before the call the KMS may have given this error.
fn age_of(error: &KmsError) -> Duration {
    match error {
        KmsError::Unavailable { outage: Outage::CircuitOpen, .. } => OPEN_CIRCUIT_AGE_MAX,
        _ => Duration::ZERO,
    }
}
