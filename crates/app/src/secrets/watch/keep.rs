//! Makes the leader's `VAULT_WATCH_KEEP` the length of the replicated change log.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::KeepChanges;
use hyperion_vault_core::state::table::changes;

use crate::error::AppError;
use crate::jobs::{Job, RunsOn, report};
use crate::state::replica::Replica;

/// Delay when nothing is due. The supervisor caps it.
const IDLE_DELAY: Duration = Duration::from_secs(3_600);
const FAILURE_DELAY: Duration = Duration::from_secs(15);

pub struct WatchKeep {
    pub replica: Arc<Replica>,
    pub keep: u64,
}

impl Job for WatchKeep {
    fn name(&self) -> &'static str {
        "watch history"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            report("failed to apply VAULT_WATCH_KEEP", self.resize().await).unwrap_or(FAILURE_DELAY)
        })
    }
}

impl WatchKeep {
    async fn resize(&self) -> Result<Duration, AppError> {
        let bounds = changes::bounds(&*self.replica.view())?;
        if bounds.keep == self.keep && bounds.surplus() == 0 {
            return Ok(IDLE_DELAY);
        }
        self.replica
            .propose_recorded(InternalCall, Command::KeepChanges(KeepChanges { keep: self.keep }))
            .await?;
        Ok(Duration::ZERO)
    }
}
