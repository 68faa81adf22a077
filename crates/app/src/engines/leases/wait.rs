//! Waits a limited time for leases to be revoked.
//!
//! The leader's worker normally does the work, and any node sees the rows disappear. If the worker stalls, the request
//! makes its own attempt. That skips the worker's backoff after an outage, and tells a follower the cause of a failure.

use std::fmt;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hyperion_vault_audit::{Action, AuditContext, Outcome};
use hyperion_vault_core::engine_row::RowId;
use hyperion_vault_core::state::table::engine_rows;
use tokio::time::{Instant, sleep, timeout};

use super::revoke::CONCURRENT_REVOCATIONS;
use super::{PAGE_LEASES, Revocation};
use crate::engines::Engines;
use crate::error::AppError;
use crate::progress::{self, WaitLimit};

/// One request follows at most this many leases.
pub(super) const WATCHED_LEASES_MAX: usize = 100_000;
/// The worker has stalled if it removes no lease for this long.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// With one last attempt, this stays below the 30 s after which the CLI and hvac give up.
const WAIT_MAX: Duration = Duration::from_secs(15);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Keeps the polling of many leases to a small share of the CPU.
const PAGE_PAUSE: Duration = Duration::from_millis(2);

/// What a wait has left.
pub(super) struct Unrevoked {
    pub count: usize,
    /// `None` if the time ran out without a failure.
    pub cause: Option<AppError>,
}

impl fmt::Display for Unrevoked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => write!(f, "1 lease is not revoked yet, and its credential may still work")?,
            count => write!(f, "{count} leases are not revoked yet, and their credentials may still work")?,
        }
        self.cause.as_ref().map_or(Ok(()), |cause| write!(f, " ({cause})"))
    }
}

struct Wait<'a> {
    engines: &'a Engines,
    left: Vec<RowId>,
    total: usize,
    limit: WaitLimit,
}

impl Engines {
    /// Leaves the leases to the worker until it stalls, and then revokes them.
    pub(super) async fn await_revocations(
        &self,
        leases: Vec<RowId>,
        audit: &AuditContext,
    ) -> Result<Unrevoked, AppError> {
        if let Some(pause) = self.pause()? {
            return Ok(Unrevoked { count: leases.len(), cause: Some(pause.refusal("revocations")) });
        }
        let mut wait =
            Wait { engines: self, total: leases.len(), left: leases, limit: WaitLimit::start(WAIT_MAX) };
        wait.watch().await?;
        let cause = Box::pin(wait.revoke(audit)).await.err();
        // The leader may succeed where this node has failed.
        wait.watch().await?;
        Ok(Unrevoked { count: wait.left.len(), cause })
    }
}

impl Wait<'_> {
    fn is_over(&mut self) -> bool {
        if self.left.is_empty() {
            return true;
        }
        progress::report("revoking leases", (self.total - self.left.len()) as u64, Some(self.total as u64));
        self.limit.is_exceeded() || self.engines.is_stopping.load(Ordering::Relaxed)
    }

    async fn watch(&mut self) -> Result<(), AppError> {
        let mut progressed_at = Instant::now();
        loop {
            let before = self.left.len();
            self.forget_removed().await?;
            if self.left.len() < before {
                progressed_at = Instant::now();
            }
            if self.is_over() || progressed_at.elapsed() >= STALLED_AFTER {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn forget_removed(&mut self) -> Result<(), AppError> {
        let view = self.engines.replica.view();
        for (number, lease) in (1_usize..).zip(std::mem::take(&mut self.left)) {
            if engine_rows::get(&*view, &lease.mount, lease.table, &lease.key)?.is_some() {
                self.left.push(lease);
            }
            if number.is_multiple_of(PAGE_LEASES) {
                sleep(PAGE_PAUSE).await;
            }
        }
        Ok(())
    }

    /// Starts at the end, because the worker starts at the beginning. A lease that was never confirmed keeps its row
    /// for a second revocation. No client has its credential, so the first one ends the wait for it.
    async fn revoke(&mut self, audit: &AuditContext) -> Result<(), AppError> {
        while !self.is_over()
            && let Some(mount) = self.left.last().map(|lease| lease.mount)
        {
            let batch = self.left.iter().rev().take_while(|lease| lease.mount == mount);
            let ids: Vec<_> = batch.take(CONCURRENT_REVOCATIONS).map(|lease| lease.key.as_str()).collect();
            self.attempt(&mount, &ids, audit.for_step(Action::LeaseRevoke)).await?;
            let rest = self.left.len() - ids.len();
            self.left.truncate(rest);
        }
        Ok(())
    }

    async fn attempt(&self, mount: &[u8; 16], ids: &[&str], mut audit: AuditContext) -> Result<(), AppError> {
        let mount = self.engines.mount(mount)?;
        audit.set_mount(Some(&mount.path));
        audit.set_name(&mount.path);
        let attempt = self.engines.revoke_or_queue(&mount, ids, Revocation::Sync, &mut audit);
        let result = match timeout(ATTEMPT_TIMEOUT, attempt).await {
            Ok(attempt) => attempt.and_then(|attempt| attempt.result(Revocation::Sync)),
            Err(_) => Err(AppError::External("a revocation timed out".to_owned())),
        };
        if result.is_err() {
            audit.retract(Outcome::Error).await?;
        }
        result.map(drop)
    }
}
