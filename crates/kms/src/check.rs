//! Diagnostics that exercise every key provider operation, to help operators validate their setup.

use std::time::Duration;

use hyperion_vault_crypto::EncryptionContext;
use tokio::time::{Instant, sleep, timeout};

use crate::aws::ROTATION_STATUS_PERMISSION;
use crate::observe::Operation;
use crate::provider::{Backend, GeneratedDataKey, KmsError, Outage, ProviderKind};
use crate::ring::KeyRing;

/// Timeout for one step, allowing for region and credential lookup on a cold start.
const STEP_MAX: Duration = Duration::from_secs(10);
/// Transient errors are retried, as they would be by a running vault.
const TRIES_MAX: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The result of one diagnostic step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckStep {
    pub name: &'static str,
    /// The permission that the step requires in the KMS. May be empty.
    pub permission: &'static str,
    /// `false` if the operation is needed only for rewrapping.
    pub required: bool,
    /// Whether rewrapping works without this step, only less well.
    pub is_advisory: bool,
    /// A description of the result, or the error.
    pub result: Result<String, KmsError>,
    pub took: Duration,
}

/// The diagnostic steps for one backend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderCheck {
    pub kind: ProviderKind,
    /// The identity that made the calls, if the backend knows it.
    pub caller: Option<String>,
    pub steps: Vec<CheckStep>,
}

/// Checks the current backend first, then the others. If there are others, also checks that data keys can be moved to
/// the current one.
pub async fn check(ring: &KeyRing) -> Vec<ProviderCheck> {
    let current = &**ring.current();
    let context = EncryptionContext::for_probe();
    let caller = current.caller().await;
    let (mut steps, generated) = check_round_trip(current, &context).await;
    if let Some(generated) = &generated {
        steps.extend(check_rewrap(current, generated, &context).await);
        if current.kind() == ProviderKind::Aws {
            steps.push(check_rotation_status(current).await);
        }
        if !ring.others().is_empty() {
            steps.push(check_wrap(current, generated, &context).await);
        }
    }
    let mut checks = vec![ProviderCheck { kind: current.kind(), caller, steps }];
    for other in ring.others() {
        let caller = other.caller().await;
        let steps = check_former_key(&**other, &context).await;
        checks.push(ProviderCheck { kind: other.kind(), caller, steps });
    }
    checks
}

/// A former key only has to unwrap, so it is asked to wrap only if there is no other way to test that.
async fn check_former_key(provider: &dyn Backend, context: &EncryptionContext) -> Vec<CheckStep> {
    if provider.test_unwrap().is_none() {
        return check_round_trip(provider, context).await.0;
    }
    let (tested, took) = step(|| provider.test_unwrap().unwrap_or_else(|| provider.health())).await;
    let summary = tested.map(|()| "permitted".to_owned());
    vec![required("unwrap a data key", provider.permission(Operation::Unwrap), summary, took)]
}

/// Generates and unwraps a data key, and checks that a wrong context is rejected. Stores nothing. If key generation
/// fails, the remaining steps are skipped.
async fn check_round_trip(
    provider: &dyn Backend,
    context: &EncryptionContext,
) -> (Vec<CheckStep>, Option<GeneratedDataKey>) {
    let (generated, took) = step(|| provider.generate_data_key(context)).await;
    let summary =
        generated.as_ref().map(|generated| generated.wrapped.key_id.clone()).map_err(KmsError::clone);
    let mut steps =
        vec![required("generate a data key", provider.permission(Operation::Generate), summary, took)];
    if let Ok(generated) = &generated {
        steps.push(check_unwrap(provider, generated, context).await);
        steps.push(check_wrong_context(provider, generated).await);
    }
    (steps, generated.ok())
}

async fn check_wrap(
    provider: &dyn Backend,
    generated: &GeneratedDataKey,
    context: &EncryptionContext,
) -> CheckStep {
    let (wrapped, took) = step(|| provider.wrap_data_key(&generated.plaintext, context)).await;
    let summary = wrapped.map(|wrapped| wrapped.key_id);
    optional("wrap an existing data key", provider.permission(Operation::Wrap), summary, took)
}

async fn check_unwrap(
    provider: &dyn Backend,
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
    required("unwrap the data key", provider.permission(Operation::Unwrap), summary, took)
}

/// A provider that ignores the encryption context would allow wrapped keys to be moved between secrets.
async fn check_wrong_context(provider: &dyn Backend, generated: &GeneratedDataKey) -> CheckStep {
    let wrong_context = EncryptionContext::for_integrity_key(&[0; 16]);
    let (unwrapped, took) = step(|| provider.unwrap_data_key(&generated.wrapped, &wrong_context)).await;
    let summary = match unwrapped {
        Err(KmsError::Tampered { .. }) => Ok("rejected as expected".to_owned()),
        Err(other) => Err(other),
        Ok(_) => Err(KmsError::Misconfigured {
            detail: "the KMS does not enforce the encryption context".to_owned(),
        }),
    };
    required("unwrap with a wrong context", provider.permission(Operation::Unwrap), summary, took)
}

async fn check_rewrap(
    provider: &dyn Backend,
    generated: &GeneratedDataKey,
    context: &EncryptionContext,
) -> [CheckStep; 2] {
    let rotations = check_rotations(provider).await;
    let (rewrapped, took) = step(|| provider.rewrap_data_key(&generated.wrapped, context)).await;
    let summary = rewrapped.map(|rewrapped| rewrapped.key_id);
    [rotations, optional("rewrap the data key", provider.permission(Operation::Rewrap), summary, took)]
}

async fn check_rotations(provider: &dyn Backend) -> CheckStep {
    let permission = provider.permission(Operation::CurrentKey);
    let (current, took) = step(|| provider.current_key()).await;
    if provider.kind().has_versioned_ids() {
        return optional("find the current version", permission, current.map(|current| current.key_id), took);
    }
    let summary = current.and_then(|current| current.rotated_at).map(|newest| match newest {
        Some(_) => "rotated before".to_owned(),
        None => "never rotated".to_owned(),
    });
    optional("list the key's rotations", permission, summary, took)
}

async fn check_rotation_status(provider: &dyn Backend) -> CheckStep {
    let (is_rotating, took) = step(|| provider.is_rotating()).await;
    let summary = is_rotating.and_then(|is_rotating| match is_rotating {
        Some(true) => Ok("one is running".to_owned()),
        Some(false) => Ok("none is running".to_owned()),
        None => Err(KmsError::Misconfigured {
            detail: "without this permission, `kms rewrap` does not wait for a rotation to finish".to_owned(),
        }),
    });
    CheckStep {
        is_advisory: true,
        ..optional("see a running rotation", ROTATION_STATUS_PERMISSION, summary, took)
    }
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
    CheckStep { name, permission, required: true, is_advisory: false, result, took }
}

fn optional(
    name: &'static str,
    permission: &'static str,
    result: Result<String, KmsError>,
    took: Duration,
) -> CheckStep {
    CheckStep { required: false, ..required(name, permission, result, took) }
}
