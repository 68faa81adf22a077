//! What a request costs the leader, and what it costs a follower.

use std::time::Duration;

use futures::future::try_join_all;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::process::Usage;
use crate::vault_api::VaultApi;

/// Longer than the interval between flushes. There is none if the last one left nothing over.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(6);
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A running node of the vault.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) api: VaultApi,
    pub(crate) pid: u32,
}

/// A node's totals since its start.
pub(super) struct Totals {
    is_leader: bool,
    entries: f64,
    log_syncs: f64,
    flushes: f64,
    usage: Usage,
}

/// One node's share of each request.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct NodeCost {
    pub(crate) cpu_us: f64,
    pub(crate) written_bytes: f64,
    pub(crate) entries_per_sync: f64,
}

impl Node {
    async fn flushes(&self) -> anyhow::Result<f64> {
        self.api.metric("hyperion_vault_state_checkpoints_total").await
    }

    async fn totals(&self) -> anyhow::Result<Totals> {
        Ok(Totals {
            is_leader: self.api.metric("hyperion_vault_raft_is_leader").await? > 0.0,
            entries: self.api.metric("hyperion_vault_raft_entries_applied_total").await?,
            log_syncs: self.api.metric("hyperion_vault_raft_log_syncs_total").await?,
            flushes: self.flushes().await?,
            usage: Usage::read(&[self.pid])?,
        })
    }
}

pub(super) async fn totals(nodes: &[Node]) -> anyhow::Result<Vec<Totals>> {
    try_join_all(nodes.iter().map(Node::totals)).await
}

/// After a load of writes, waits for the periodic flush that stores the last of them. The nodes must be idle.
pub(super) async fn wait_for_flush(nodes: &[Node], before: &[Totals], requests: f64) -> anyhow::Result<()> {
    let deadline = Instant::now() + FLUSH_WAIT_MAX;
    for ((node, before), idle) in nodes.iter().zip(before).zip(totals(nodes).await?) {
        let were_writes = idle.entries - before.entries >= requests / 2.0;
        while were_writes && node.flushes().await? <= idle.flushes && Instant::now() < deadline {
            sleep(FLUSH_POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Returns the costs of the leader and of the first follower, if there are such nodes.
pub(super) fn costs(before: &[Totals], after: &[Totals], requests: f64) -> [Option<NodeCost>; 2] {
    [true, false].map(|is_leader| {
        let (before, after) = before.iter().zip(after).find(|(node, _)| node.is_leader == is_leader)?;
        Some(NodeCost {
            cpu_us: (after.usage.cpu_us - before.usage.cpu_us) / requests,
            written_bytes: (after.usage.written - before.usage.written) / requests,
            entries_per_sync: (after.entries - before.entries)
                / (after.log_syncs - before.log_syncs).max(1.0),
        })
    })
}
