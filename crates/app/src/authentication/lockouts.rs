//! This node's lockout table: the logic from `core`, with a clock and a mutex.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hyperion_vault_audit::{AuditContext, AuditError};
use hyperion_vault_core::lockout::{GuessId, LockedOut, Lockout, LockoutConfig, Lockouts};
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_telemetry::metrics::Metrics;

use crate::error::AppError;

/// Counts authentication failures by client address and locks out clients that exceed the limit.
pub struct LockoutGuard {
    lockouts: Mutex<Lockouts>,
    clock: Arc<dyn Clock>,
    metrics: Arc<Metrics>,
}

impl LockoutGuard {
    #[must_use]
    pub fn new(config: LockoutConfig, clock: Arc<dyn Clock>, metrics: Arc<Metrics>) -> LockoutGuard {
        LockoutGuard { lockouts: Mutex::new(Lockouts::new(config)), clock, metrics }
    }

    /// Fails with [`AppError::LockedOut`] if the client is locked out.
    pub fn check(&self, client: IpAddr) -> Result<(), AppError> {
        let checked = self.lock().check(client, self.clock.now());
        checked.map_err(locked_out)
    }

    /// Records a failure. Failures with the same `guess` count once.
    pub fn record_failure(&self, client: IpAddr, guess: Option<GuessId>) {
        let new_lockout = self.lock().record_failure(client, guess, self.clock.now());
        self.report_lockout(new_lockout);
    }

    /// Atomically rechecks the lockout and records a failure before the response is sent, so that concurrent guesses
    /// cannot exceed the limit.
    pub fn check_and_record(&self, client: IpAddr, guess: Option<GuessId>) -> Result<(), AppError> {
        let now = self.clock.now();
        let mut lockouts = self.lock();
        lockouts.check(client, now).map_err(locked_out)?;
        let new_lockout = lockouts.record_failure(client, guess, now);
        drop(lockouts);
        self.report_lockout(new_lockout);
        Ok(())
    }

    fn report_lockout(&self, new_lockout: Option<Lockout>) {
        if let Some(lockout) = new_lockout {
            self.metrics.lockout();
            tracing::warn!(client = %lockout.client, "locked out after too many failures");
        }
    }

    /// Returns the active lockouts.
    #[must_use]
    pub fn list(&self, _: AdminPermit) -> Vec<Lockout> {
        self.lock().list(self.clock.now())
    }

    /// Lifts a lockout and returns whether there was one. If auditing fails, the lockout remains.
    pub async fn lift(
        &self,
        _: AdminPermit,
        client: IpAddr,
        audit: &mut AuditContext,
    ) -> Result<bool, AuditError> {
        if self.lock().check(client, self.clock.now()).is_ok() {
            return Ok(false);
        }
        audit.record_before_change().await?;
        Ok(self.lock().lift(client, self.clock.now()))
    }

    fn lock(&self) -> MutexGuard<'_, Lockouts> {
        self.lockouts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn locked_out(locked: LockedOut) -> AppError {
    AppError::LockedOut { retry_after: locked.retry_after }
}
