//! Replicates the last-used timestamps of tokens.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::TouchTokens;

use crate::access::authentication::TokenUses;
use crate::jobs::{Job, RunsOn};
use crate::state::replica::Replica;

/// Uses within this window are replicated in one command.
const BATCH_WINDOW: Duration = Duration::from_secs(5);

pub struct TokenUsage {
    pub replica: Arc<Replica>,
    pub uses: Arc<TokenUses>,
}

impl Job for TokenUsage {
    fn name(&self) -> &'static str {
        "token use"
    }

    /// Only the node that served a request knows about that use.
    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    /// Drops the batch if replication fails. A later use updates the timestamp.
    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            let uses = self.uses.take();
            if !uses.is_empty()
                && let Err(error) = self
                    .replica
                    .propose_recorded(InternalCall, Command::TouchTokens(TouchTokens { uses }))
                    .await
            {
                tracing::warn!(detail = error.detail(), "failed to replicate token usage: {error}");
            }
            BATCH_WINDOW
        })
    }
}
