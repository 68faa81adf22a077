//! Removes expired or orphaned service tokens, secret IDs and one-time values, which are already unusable, and idle
//! entities.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::limits::SWEPT_ACCESS_MAX;
use hyperion_vault_core::state::command::{SweepAccess, UsageCommand};
use hyperion_vault_core::state::table::{deadlines, entity_uses};
use hyperion_vault_core::state::{Command, Effect, Outcome};

use crate::error::AppError;
use crate::jobs::{Job, RunsOn, report};
use crate::limits::removal::SMALL_BATCH_ITEMS;
use crate::state::replica::Replica;

/// Short, because expired records count towards quotas until they are removed.
const IDLE_DELAY: Duration = Duration::from_secs(1);
const FAILURE_DELAY: Duration = Duration::from_secs(15);

pub struct AccessSweep {
    pub replica: Arc<Replica>,
}

impl Job for AccessSweep {
    fn name(&self) -> &'static str {
        "access sweep"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            report("failed to remove expired credentials", self.sweep().await).unwrap_or(FAILURE_DELAY)
        })
    }
}

impl AccessSweep {
    async fn sweep(&self) -> Result<Duration, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let is_due =
            !deadlines::due(&*view, now, 1)?.is_empty() || !entity_uses::due(&*view, now, 1)?.is_empty();
        drop(view);
        if !is_due || !self.replica.is_leader() {
            return Ok(IDLE_DELAY);
        }
        let outcome = self.replica.propose_recorded(InternalCall, Command::SweepAccess(SweepAccess {})).await;
        if outcome.as_ref().is_err_and(AppError::is_disk_full) {
            self.replica
                .propose_recorded(InternalCall, Command::Usage(UsageCommand::Sweep(SMALL_BATCH_ITEMS)))
                .await?;
            return Ok(Duration::ZERO);
        }
        let swept = match outcome? {
            Outcome::Applied(Effect::Swept(swept)) => swept,
            _ => 0,
        };
        let is_all = swept < SWEPT_ACCESS_MAX as u64;
        Ok(if is_all { IDLE_DELAY } else { Duration::ZERO })
    }
}
