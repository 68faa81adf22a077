//! Removes revoked and expired tokens after a retention period.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::RemoveStaleTokens;
use hyperion_vault_core::time::Seconds;

use crate::access::tokens::stale_for;
use crate::error::AppError;
use crate::jobs::{Job, PeriodicTimer, RunsOn, report};
use crate::state::replica::Replica;

/// How long revoked and expired tokens remain in listings.
const RETENTION: Seconds = Seconds::new(30 * 86_400);
const POLL_INTERVAL: Duration = Duration::from_secs(3_600);

pub struct StaleTokens {
    replica: Arc<Replica>,
    poll_timer: PeriodicTimer,
}

impl StaleTokens {
    #[must_use]
    pub fn new(replica: Arc<Replica>) -> StaleTokens {
        StaleTokens { replica, poll_timer: PeriodicTimer::new(POLL_INTERVAL, POLL_INTERVAL) }
    }

    async fn remove(&self) -> Result<(), AppError> {
        let view = self.replica.view();
        let now = self.replica.settled_time()?;
        let found = tokio::task::spawn_blocking(move || stale_for(&view, now, RETENTION)).await;
        let stale = found.map_err(AppError::internal)??;
        for names in stale.chunks(COMMAND_ITEMS_MAX).map(<[_]>::to_vec) {
            if !self.replica.is_leader() {
                return Ok(());
            }
            let count = names.len();
            self.replica
                .propose_recorded(InternalCall, Command::RemoveStaleTokens(RemoveStaleTokens { names }))
                .await?;
            tracing::info!(count, "removed tokens that were revoked or expired a month ago");
        }
        Ok(())
    }
}

impl Job for StaleTokens {
    fn name(&self) -> &'static str {
        "stale tokens"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            if self.poll_timer.is_due() {
                match report("failed to remove stale tokens", self.remove().await) {
                    Some(()) => self.poll_timer.succeeded(),
                    None => self.poll_timer.failed(),
                }
            }
            self.poll_timer.due_in()
        })
    }
}
