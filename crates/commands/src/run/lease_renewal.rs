//! Renews a lease for as long as the server allows, and reports when it or its token is about to end.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_admin::{Admin, AdminError, Lease};
use hyperion_vault_api::client::ClientError;
use hyperion_vault_backoff::Backoff;
use hyperion_vault_calendar::{Instant, sleep};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{bounded, report_from_background};
use crate::duration::format_secs;
use crate::output::printable;
use crate::token_renewer::CappedTtl;
use crate::watch::is_temporary;

/// A lease is ending once a renewal leaves it no more than its longest TTL divided by this.
const RESERVE_DIVISOR: u32 = 4;
const RENEW_INTERVAL_MIN: Duration = Duration::from_millis(250);
/// The client's timeout for writes is too long to spend on a node that hangs.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// The server rounds TTLs down to this.
const TTL_PRECISION: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));

/// A lease that can no longer be renewed.
pub(super) struct Ending {
    /// The position of its source, or `None` if the token ends, and all leases with it.
    pub(super) index: Option<usize>,
    expires_at: Instant,
    /// Names the lease and the cause.
    pub(super) message: String,
}

impl Ending {
    fn new(index: Option<usize>, subject: &str, expires_at: Instant, cause: &str) -> Ending {
        let state = match expires_at.remaining() {
            remaining if remaining.is_zero() => "has ended".to_owned(),
            remaining => format!("expires in {}", format_secs(remaining.as_secs().max(1))),
        };
        Ending { index, expires_at, message: printable(&format!("{subject} {state}: {cause}")) }
    }

    /// A replacement must last longer than this to be worth a restart.
    pub(super) fn replacement_ttl_min(&self) -> Duration {
        2 * self.expires_at.remaining() + TTL_PRECISION
    }
}

/// Returns when a quarter of the token's usual TTL is left. A lease's own TTL does not reflect every limit of its token.
pub(super) async fn token_ending(capped: oneshot::Receiver<CappedTtl>) -> Ending {
    let Ok(CappedTtl { granted_secs, usual_secs }) = capped.await else { return pending().await };
    let granted = bounded(granted_secs);
    let reserve = bounded(usual_secs) / RESERVE_DIVISOR;
    let expires_at = Instant::now() + granted;
    sleep(granted.saturating_sub(reserve)).await;
    Ending::new(None, "each lease", expires_at, "its token has reached its maximum lifetime")
}

/// Renews the lease when half of its remaining time has passed, which leaves the other half for an outage. Returns
/// when it has ended, or a quarter of its TTL before it does. `requested` is when the request for it was sent.
pub(super) async fn keep_alive(admin: Arc<Admin>, index: usize, lease: Lease, requested: Instant) -> Ending {
    let id = &lease.id;
    let ending =
        |expires_at, cause: &str| Ending::new(Some(index), &format!("lease {id}"), expires_at, cause);
    let ttl = bounded(lease.ttl_secs);
    let mut reserve = ttl / RESERVE_DIVISOR;
    let mut expires_at = requested + ttl;
    let cause = loop {
        if !lease.is_renewable {
            break "it is not renewable".to_owned();
        }
        let remaining = expires_at.remaining();
        sleep((remaining / 2).min(remaining.saturating_sub(reserve)).max(RENEW_INTERVAL_MIN)).await;
        match renew(&admin, id).await {
            Ok((requested, ttl)) => {
                (expires_at, reserve) = (requested + ttl, reserve.max(ttl / RESERVE_DIVISOR));
                if ttl <= reserve {
                    break "it has reached its maximum lifetime, or that of its token".to_owned();
                }
            }
            Err(error) if error.is_denied() => break "the token needs update on sys/leases/renew".to_owned(),
            Err(error) if error.is_not_found() => return ending(Instant::now(), "it expired or was revoked"),
            Err(AdminError::Unauthenticated(_)) => {
                return ending(Instant::now(), "its token expired or was revoked");
            }
            Err(error) => break error.to_string(),
        }
    };
    sleep(expires_at.remaining().saturating_sub(reserve)).await;
    ending(expires_at, &cause)
}

/// Retries until the server decides, even after the lease should have expired. Returns the time of the successful
/// request, and the new TTL.
async fn renew(admin: &Admin, id: &str) -> Result<(Instant, Duration), AdminError> {
    let mut failures = 0_u32;
    loop {
        let requested = Instant::now();
        let problem = match with_failover(admin, || admin.renew_lease(id, None)).await {
            Ok(lease) => return Ok((requested, bounded(lease.ttl_secs))),
            Err(error) if may_pass(&error) => error,
            Err(error) => return Err(error),
        };
        if failures == 0 {
            report_from_background(&printable(&format!(
                "failed to renew lease {id}, and will try again: {problem}"
            )));
        }
        failures = failures.saturating_add(1);
        sleep(RETRY_BACKOFF.pause(failures)).await;
    }
}

/// Repeats a renewal or revocation on another node if the first one hangs or fails before it responds.
pub(super) async fn with_failover<T, F>(admin: &Admin, request: impl Fn() -> F) -> Result<T, AdminError>
where
    F: Future<Output = Result<T, AdminError>>,
{
    match timeout(FIRST_ATTEMPT_TIMEOUT, request()).await {
        Ok(Err(error)) if matches!(error.client_error(), Some(ClientError::Unconfirmed { .. })) => {}
        Ok(result) => return result,
        Err(_) => {}
    }
    // The client moves on from such a node only for a read, and then stays with the node that responds.
    let _ = admin.client().token_life().await;
    request().await
}

fn may_pass(error: &AdminError) -> bool {
    error.client_error().is_some_and(is_temporary)
}
