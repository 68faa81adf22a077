//! Diagnostics that exercise every key provider operation, to help operators validate their setup.

use std::time::Duration;

use hyperion_vault_crypto::EncryptionContext;
use tokio::time::{Instant, sleep, timeout};

use crate::provider::{GeneratedDataKey, KeyProvider, KmsError, Outage};

/// Timeout for one step, allowing for region and credential lookup on a cold start.
const STEP_MAX: Duration = Duration::from_secs(10);
/// Transient errors are retried, as they would be by a running vault.
const TRIES_MAX: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The result of one diagnostic step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckStep {
    pub name: &'static str,
    /// The IAM permission that the step requires in AWS KMS.
    pub permission: &'static str,
    /// `false` if the operation is needed only for rewrapping.
    pub required: bool,
    /// A description of the result, or the error.
    pub result: Result<String, KmsError>,
    pub took: Duration,
}

/// Generates and unwraps a data key, checks that a wrong context is rejected and tests rewrapping. Stores nothing. If
/// key generation fails, the remaining steps are skipped.
pub async fn check(provider: &dyn KeyProvider) -> Vec<CheckStep> {
    let context = EncryptionContext::for_probe();
    let (generated, took) = step(|| provider.generate_data_key(&context)).await;
    let summary =
        generated.as_ref().map(|generated| generated.wrapped.key_id.clone()).map_err(KmsError::clone);
    let mut steps = vec![required("generate a data key", "kms:GenerateDataKey", summary, took)];
    if let Ok(generated) = generated {
        steps.push(check_unwrap(provider, &generated, &context).await);
        steps.push(check_wrong_context(provider, &generated).await);
        steps.extend(check_rewrap(provider, &generated, &context).await);
    }
    steps
}

async fn check_unwrap(
    provider: &dyn KeyProvider,
    generated: &GeneratedDataKey,
    context: &EncryptionContext,
) -> CheckStep {
    let (unwrapped, took) = step(|| provider.unwrap_data_key(&generated.wrapped, context)).await;
    let summary = unwrapped.and_then(|key| match key.expose() == generated.plaintext.expose() {
        true => Ok("key matches".to_owned()),
        false => {
            Err(KmsError::Tampered { detail: "the unwrapped key differs from the generated key".to_owned() })
        }
    });
    required("unwrap the data key", "kms:Decrypt", summary, took)
}

/// A provider that ignores the encryption context would allow wrapped keys to be moved between secrets.
async fn check_wrong_context(provider: &dyn KeyProvider, generated: &GeneratedDataKey) -> CheckStep {
    let wrong_context = EncryptionContext::for_integrity_key(&[0; 16]);
    let (unwrapped, took) = step(|| provider.unwrap_data_key(&generated.wrapped, &wrong_context)).await;
    let summary = match unwrapped {
        Err(KmsError::Tampered { .. }) => Ok("rejected as expected".to_owned()),
        Err(other) => Err(other),
        Ok(_) => Err(KmsError::Misconfigured {
            detail: "the KMS does not enforce the encryption context".to_owned(),
        }),
    };
    required("unwrap with a wrong context", "kms:Decrypt", summary, took)
}

async fn check_rewrap(
    provider: &dyn KeyProvider,
    generated: &GeneratedDataKey,
    context: &EncryptionContext,
) -> [CheckStep; 2] {
    let (current, took) = step(|| provider.current_key()).await;
    let summary = current.and_then(|current| current.rotated_at).map(|newest| match newest {
        Some(_) => "rotated before".to_owned(),
        None => "never rotated".to_owned(),
    });
    let rotations = optional("list the key's rotations", "kms:ListKeyRotations", summary, took);
    let (rewrapped, took) = step(|| provider.rewrap_data_key(&generated.wrapped, context)).await;
    let summary = rewrapped.map(|rewrapped| rewrapped.key_id);
    [rotations, optional("rewrap the data key", "kms:ReEncryptFrom, kms:ReEncryptTo", summary, took)]
}

async fn step<T, Fut>(call: impl Fn() -> Fut) -> (Result<T, KmsError>, Duration)
where
    Fut: Future<Output = Result<T, KmsError>>,
{
    let started = Instant::now();
    let result = timeout(STEP_MAX, with_retries(call)).await.unwrap_or_else(|_| {
        let detail = format!("no response within {} s", STEP_MAX.as_secs());
        Err(KmsError::Unavailable { outage: Outage::TimedOut, detail })
    });
    (result, started.elapsed())
}

async fn with_retries<T, Fut>(call: impl Fn() -> Fut) -> Result<T, KmsError>
where
    Fut: Future<Output = Result<T, KmsError>>,
{
    let mut tries = 1;
    loop {
        match call().await {
            Err(KmsError::Unavailable { .. }) if tries < TRIES_MAX => tries += 1,
            result => return result,
        }
        sleep(RETRY_DELAY).await;
    }
}

fn required(
    name: &'static str,
    permission: &'static str,
    result: Result<String, KmsError>,
    took: Duration,
) -> CheckStep {
    CheckStep { name, permission, required: true, result, took }
}

fn optional(
    name: &'static str,
    permission: &'static str,
    result: Result<String, KmsError>,
    took: Duration,
) -> CheckStep {
    CheckStep { required: false, ..required(name, permission, result, took) }
}
