//! Diagnostics that exercise every key provider operation, to help operators validate their setup.

use std::time::Duration;

use hyperion_vault_crypto::EncryptionContext;
use tokio::time::{Instant, sleep, timeout};

use crate::provider::{GeneratedDataKey, KeyProvider, KmsError, Outage};

/// Timeout for one step, allowing for region and credential lookup on a cold start.
const STEP_MAX: Duration = Duration::from_secs(10);
/// Transient errors are retried, as they would be by a running vault.
const TRIES_MAX: u32 = 5;
const PAUSE: Duration = Duration::from_millis(100);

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
    let (made, took) = step(|| provider.generate_data_key(&context)).await;
    let found = made.as_ref().map(|made| made.wrapped.key_id.clone()).map_err(KmsError::clone);
    let mut steps = vec![required("make a data key", "kms:GenerateDataKey", found, took)];
    if let Ok(made) = made {
        steps.push(unwrapped(provider, &made, &context).await);
        steps.push(refused_elsewhere(provider, &made).await);
        steps.extend(for_rewrapping(provider, &made, &context).await);
    }
    steps
}

async fn unwrapped(
    provider: &dyn KeyProvider,
    made: &GeneratedDataKey,
    context: &EncryptionContext,
) -> CheckStep {
    let (unwrapped, took) = step(|| provider.unwrap_data_key(&made.wrapped, context)).await;
    let found = unwrapped.and_then(|key| match key.expose() == made.plaintext.expose() {
        true => Ok("the same key".to_owned()),
        false => Err(KmsError::Tampered { detail: "another data key came back".to_owned() }),
    });
    required("unwrap it", "kms:Decrypt", found, took)
}

/// A provider that ignores the encryption context would allow wrapped keys to be moved between secrets.
async fn refused_elsewhere(provider: &dyn KeyProvider, made: &GeneratedDataKey) -> CheckStep {
    let elsewhere = EncryptionContext::for_integrity_key(&[0; 16]);
    let (unwrapped, took) = step(|| provider.unwrap_data_key(&made.wrapped, &elsewhere)).await;
    let found = match unwrapped {
        Err(KmsError::Tampered { .. }) => Ok("refused, as it must be".to_owned()),
        Err(other) => Err(other),
        Ok(_) => Err(KmsError::Misconfigured {
            detail: "it was unwrapped: the encryption context isn't bound".to_owned(),
        }),
    };
    required("unwrap it for another place", "kms:Decrypt", found, took)
}

async fn for_rewrapping(
    provider: &dyn KeyProvider,
    made: &GeneratedDataKey,
    context: &EncryptionContext,
) -> [CheckStep; 2] {
    let (current, took) = step(|| provider.current_key()).await;
    let found = current.and_then(|current| current.rotated_at).map(|newest| match newest {
        Some(_) => "rotated before".to_owned(),
        None => "never rotated".to_owned(),
    });
    let rotations = optional("list the key's rotations", "kms:ListKeyRotations", found, took);
    let (rewrapped, took) = step(|| provider.rewrap_data_key(&made.wrapped, context)).await;
    let found = rewrapped.map(|rewrapped| rewrapped.key_id);
    [rotations, optional("re-wrap it", "kms:ReEncryptFrom, kms:ReEncryptTo", found, took)]
}

async fn step<T, Calling>(call: impl Fn() -> Calling) -> (Result<T, KmsError>, Duration)
where
    Calling: Future<Output = Result<T, KmsError>>,
{
    let begun = Instant::now();
    let answered = timeout(STEP_MAX, patiently(call)).await.unwrap_or_else(|_| {
        let detail = format!("no answer within {} s", STEP_MAX.as_secs());
        Err(KmsError::Unavailable { outage: Outage::TimedOut, detail })
    });
    (answered, begun.elapsed())
}

async fn patiently<T, Calling>(call: impl Fn() -> Calling) -> Result<T, KmsError>
where
    Calling: Future<Output = Result<T, KmsError>>,
{
    let mut tries = 1;
    loop {
        match call().await {
            Err(KmsError::Unavailable { .. }) if tries < TRIES_MAX => tries += 1,
            answered => return answered,
        }
        sleep(PAUSE).await;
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
