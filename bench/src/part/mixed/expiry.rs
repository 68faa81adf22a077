//! Creates tokens that expire during a later measurement.

use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use tokio::time::Instant;

use crate::company::{CONCURRENCY, run_all};
use crate::vault_api::VaultApi;

/// The time to create the tokens is estimated with this many that don't expire.
const TRIAL_TOKENS: u32 = 1_000;
/// A server may slow down as it fills up.
const ESTIMATE_FACTOR: f64 = 1.5;
/// Lets the server finish its flushes.
const MARGIN: Duration = Duration::from_secs(10);

/// Creates `count` tokens that expire evenly over `seconds`, and returns when that period begins.
pub(super) async fn create_tokens(admin: &VaultApi, count: u32, seconds: u32) -> anyhow::Result<Instant> {
    let trial_start = Instant::now();
    let far = trial_start + Duration::from_secs(86_400);
    run_all((0..TRIAL_TOKENS).map(|_| create(admin, far)), CONCURRENCY).await?;
    let estimate = trial_start.elapsed() * count / TRIAL_TOKENS;
    let begin = Instant::now() + estimate.mul_f64(ESTIMATE_FACTOR) + MARGIN;
    let expiries = (0..count).map(|number| begin + Duration::from_secs(seconds.into()) * number / count);
    run_all(expiries.map(|expiry| create(admin, expiry)), CONCURRENCY).await?;
    ensure!(Instant::now() < begin, "creating the tokens took much longer than the estimated {estimate:?}");
    Ok(begin)
}

async fn create(admin: &VaultApi, expiry: Instant) -> anyhow::Result<()> {
    let ttl = expiry.duration_since(Instant::now()).as_secs() + 1;
    admin
        .post("auth/token/create", &json!({"policies": ["default"], "ttl": format!("{ttl}s")}))
        .await
        .map(drop)
}
