//! Rebuilds a member from its peers when its own files can't be repaired.
//!
//! The member moves its files aside and starts with a new disk id. The leader treats that as a lost disk: it demotes the
//! member to a learner, sends it the data and promotes it again. Until then the member answers no peer, so it neither
//! votes nor counts towards the quorum that it waits for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::Storage;
use crate::config::NodeConfig;
use crate::disk::{DataDirError, Disk, Quarantine};
use crate::executor::blocking;
use crate::identity::Boot;
use crate::message::{Caller, HeartbeatResponse, LeaderResponse, Role};
use crate::stats::StorageStats;
use crate::transport::connection::{Connection, Connector};

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// An unreachable peer may be waiting to rebuild too, so members then take turns of this length by the leader's clock.
const TURN_MS: u64 = 8_000;
/// A rebuild begins only this early in a turn, so that the next member can see it in progress.
const TURN_OPEN_MS: u64 = 3_000;

/// Why a rebuild can't begin yet.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum RebuildBlocker {
    #[error("no leader has confirmed that the other members have a quorum")]
    NoQuorum,
    #[error("node {0} is still joining or rebuilding")]
    Rebuilding(u64),
    #[error("another member is unreachable, and may be needed for a quorum or about to rebuild")]
    OutOfTurn,
}

/// Opens the node's files. If they lack acknowledged data and the peers are healthy, replaces them with empty ones.
pub(crate) async fn open_or_rebuild(
    config: &NodeConfig,
    disk: &Arc<dyn Disk>,
    stats: &Arc<StorageStats>,
) -> Result<Storage, DataDirError> {
    let failed = |source| DataDirError::Io { path: disk.directory().to_owned(), source };
    let open = || {
        let config = config.clone();
        let disk = Arc::clone(disk);
        let stats = Arc::clone(stats);
        blocking(move || Storage::open(&*disk, &config, &stats))
    };
    let damage = match open().await.map_err(failed)? {
        Err(damage @ (DataDirError::Unrepairable { .. } | DataDirError::LogMissing))
            if config.peers.len() > 1 =>
        {
            damage
        }
        opened => return opened,
    };
    tracing::error!(own_files = true, %damage, "waiting for healthy peers before rebuilding this node");
    if let Err(blocker) = wait_for_peers(config).await {
        tracing::error!(obstacle = %blocker, "this node can't be rebuilt now; its files are unchanged");
        return Err(damage);
    }
    let files = Arc::clone(disk);
    let kept = blocking(move || files.quarantine(Quarantine::All)).await.flatten().map_err(failed)?;
    tracing::warn!(kept = %kept.display(), "rebuilding this node from its peers, as a learner");
    open().await.map_err(failed)?
}

async fn wait_for_peers(config: &NodeConfig) -> Result<(), RebuildBlocker> {
    let connector = Connector::new(config);
    let others = config.peers.iter().filter(|(id, _)| **id != config.node_id);
    let peers: BTreeMap<u64, Connection> =
        others.map(|(id, address)| (*id, connector.connection(*id, address.clone()))).collect();
    let started = Instant::now();
    loop {
        match probe(config, &peers).await {
            Err(_) if started.elapsed() < config.rebuild_wait => sleep(PROBE_INTERVAL).await,
            result => return result,
        }
    }
}

async fn probe(config: &NodeConfig, peers: &BTreeMap<u64, Connection>) -> Result<(), RebuildBlocker> {
    let boot = Boot { disk_id: config.random_ids.disk_id, count: 0, nonce: config.random_ids.boot_nonce };
    let caller = |to| Caller { lineage_id: None, from: config.node_id, boot, to, to_boot: None, vote: None };
    let requests: Vec<_> =
        peers.iter().map(|(id, peer)| peer.heartbeat(caller(*id), PROBE_TIMEOUT)).collect();
    let heartbeats: Vec<HeartbeatResponse> = join_all(requests).await.into_iter().flatten().collect();
    let leader = source(config, &heartbeats)?;
    // The leader returns a read index only to a member, and only after a quorum has confirmed its leadership.
    let caller =
        Caller { lineage_id: leader.lineage_id, to_boot: Some(leader.boot), ..caller(leader.node_id) };
    match peers.get(&leader.node_id).ok_or(RebuildBlocker::NoQuorum)?.read_index(caller, PROBE_TIMEOUT).await
    {
        Ok(LeaderResponse::Done(_)) => Ok(()),
        _ => Err(RebuildBlocker::NoQuorum),
    }
}

/// Returns the leader, unless another member is rebuilding or may be about to.
fn source<'a>(
    config: &NodeConfig,
    peers: &'a [HeartbeatResponse],
) -> Result<&'a HeartbeatResponse, RebuildBlocker> {
    let leaders = peers.iter().filter(|peer| peer.role == Role::Leader);
    let leader = leaders.max_by_key(|peer| peer.vote.leader_id.term).ok_or(RebuildBlocker::NoQuorum)?;
    // A learner that has caught up does not block a rebuild: the operator may never promote it.
    let is_rebuilding = |peer: &&HeartbeatResponse| {
        let is_behind = peer.last_log_id.map(|last| last.index) < leader.applied_index;
        peer.lineage_id.is_none() || (peer.role == Role::Learner && is_behind)
    };
    if let Some(peer) = peers.iter().find(is_rebuilding) {
        return Err(RebuildBlocker::Rebuilding(peer.node_id));
    }
    let members = config.peers.len() as u64;
    let rank = config.peers.range(..config.node_id).count() as u64;
    let now_ms = leader.clock.as_unix_ms();
    let has_turn = (now_ms / TURN_MS).checked_rem(members) == Some(rank) && now_ms % TURN_MS < TURN_OPEN_MS;
    let all_respond = peers.len() as u64 + 1 == members;
    if all_respond || has_turn { Ok(leader) } else { Err(RebuildBlocker::OutOfTurn) }
}

#[cfg(test)]
#[path = "rebuild_tests.rs"]
mod tests;
