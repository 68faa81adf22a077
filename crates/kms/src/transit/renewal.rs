//! Keeps the Transit token alive by renewing it halfway through its TTL.

use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use hyperion_vault_calendar::Instant;
use reqwest::Method;
use serde::Deserialize;
use tokio::sync::Mutex;

use super::session::{LOOKUP_PATH, Session, Token};
use crate::provider::KmsError;

/// Maximum interval between renewals, so that a long outage finds the token with most of its TTL left.
const INTERVAL_MAX: Duration = Duration::from_secs(3_600);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
/// Delay after the server rejected the token. A new token ends it.
const REJECTED_PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct TokenRenewal(Mutex<Schedule>);

#[derive(Default)]
struct Schedule {
    /// `None` before the first attempt.
    due_at: Option<Instant>,
    failures: u32,
    /// The token that `due_at` is for.
    token: Option<Token>,
}

#[derive(Deserialize)]
struct Lookup {
    /// Remaining seconds. Zero for a token that does not expire.
    ttl: u64,
    #[serde(default)]
    renewable: bool,
    /// Present for a periodic token.
    #[serde(default)]
    period: u64,
    #[serde(default)]
    explicit_max_ttl: u64,
}

#[derive(Deserialize)]
struct Renewed {
    auth: Lease,
}

#[derive(Deserialize)]
struct Lease {
    lease_duration: u64,
}

impl TokenRenewal {
    pub(super) async fn renew_if_due(&self, session: &Session) {
        let mut schedule = self.0.lock().await;
        if session.reload().await == schedule.token && schedule.due_at.is_some_and(|at| at > Instant::now()) {
            return;
        }
        let pause = match renew(session).await {
            Ok(pause) => {
                schedule.failures = 0;
                pause.min(INTERVAL_MAX)
            }
            Err(error) => {
                schedule.failures = schedule.failures.saturating_add(1);
                if schedule.failures.is_power_of_two() {
                    tracing::warn!("failed to renew the Transit token: {error}");
                }
                match error {
                    KmsError::Unavailable { .. } => RETRY_BACKOFF.pause(schedule.failures),
                    _ => REJECTED_PAUSE,
                }
            }
        };
        schedule.token = session.reload().await;
        schedule.due_at = Some(Instant::now() + pause);
    }
}

/// Returns the time until the next renewal.
async fn renew(session: &Session) -> Result<Duration, KmsError> {
    let Lookup { ttl, renewable, period, explicit_max_ttl } = session.get(LOOKUP_PATH).await?;
    if !session.logs_in() && ttl > 0 && (!renewable || period == 0 || explicit_max_ttl > 0) {
        tracing::warn!(
            ttl_secs = ttl,
            "VAULT_TRANSIT_TOKEN may expire despite renewals; use a periodic token, or keep its file current"
        );
    }
    if !renewable {
        return Ok(INTERVAL_MAX);
    }
    let renewed: Renewed = session.send(Method::POST, "auth/token/renew-self", Some(&[])).await?;
    Ok(Duration::from_secs(renewed.auth.lease_duration) / 2)
}
