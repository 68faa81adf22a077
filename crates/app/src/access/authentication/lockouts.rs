//! This node's lockout table: the logic from `core`, with a clock and a mutex.

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_audit::{AuditContext, AuditError};
use hyperion_vault_core::lockout::{Guess, LockedOut, Lockout, LockoutConfig, Lockouts};
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_telemetry::metrics::Metrics;
use parking_lot::Mutex;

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

    /// Fails with [`AppError::LockedOut`] if the client may not make this guess.
    pub fn check(&self, client: IpAddr, guess: &Guess) -> Result<(), AppError> {
        self.lockouts.lock().check_guess(client, guess, self.clock.now()).map_err(locked_out)
    }

    /// Returns whether the client may use the bootstrap token. If so, its address is not locked out either.
    #[must_use]
    pub fn allows_bootstrap_token(&self, client: IpAddr) -> bool {
        self.lockouts.lock().check_bootstrap_token(client, self.clock.now()).is_ok()
    }

    /// Atomically rechecks the lockout and records a guess before the response is sent, so that concurrent guesses
    /// cannot exceed the limit.
    pub fn record(&self, client: IpAddr, guess: &Guess, is_correct: bool) -> Result<(), AppError> {
        let now = self.clock.now();
        let mut lockouts = self.lockouts.lock();
        lockouts.check_guess(client, guess, now).map_err(locked_out)?;
        if is_correct {
            lockouts.record_correct(client, guess);
            return Ok(());
        }
        let new_lockout = lockouts.record_wrong(client, guess, now);
        drop(lockouts);
        self.report_lockout(new_lockout);
        Ok(())
    }

    fn report_lockout(&self, new_lockout: Option<Lockout>) {
        if let Some(lockout) = new_lockout {
            self.metrics.lockout();
            tracing::warn!(client = %lockout.client, scope = lockout.scope.as_str(), "locked out after too many failures");
        }
    }

    /// Returns the active lockouts.
    #[must_use]
    pub fn list(&self, _: AdminPermit) -> Vec<Lockout> {
        self.lockouts.lock().list(self.clock.now())
    }

    /// Lifts the lockouts of an address and returns whether there was one. If auditing fails, the lockout remains.
    pub async fn lift(
        &self,
        _: AdminPermit,
        client: IpAddr,
        audit: &mut AuditContext,
    ) -> Result<bool, AuditError> {
        if !self.lockouts.lock().has_lockout(client, self.clock.now()) {
            return Ok(false);
        }
        audit.record_before_change().await?;
        Ok(self.lockouts.lock().lift(client, self.clock.now()))
    }
}

fn locked_out(locked: LockedOut) -> AppError {
    AppError::LockedOut { retry_after: locked.retry_after }
}
