//! Forms a cluster exactly once, regardless of the order in which its nodes start.
//!
//! The configured node with the lowest ID forms the cluster once a majority of the others report that they belong to
//! none. An existing cluster could be missed only if most of its members lost their disks at once. The other nodes
//! wait to be contacted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::consensus::Consensus;
use crate::identity::{Boot, LineageId};
use crate::log_store::LineageStore;
use crate::message::HeartbeatResponse;
use crate::peers::PeerTable;
use crate::quorum::majority;
use crate::types::MemberNode;

/// Maximum interval between checks of the peers' heartbeats.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The next action for a node that has not joined a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Decision {
    /// Form the cluster with these voters. The leader adds unreachable nodes later.
    Form {
        voters: BTreeMap<u64, MemberNode>,
    },
    Wait(WaitReason),
}

/// The reason for waiting, as shown to operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum WaitReason {
    #[error("waiting for {} to form the cluster", hyperion_vault_cluster::node_list(.0))]
    ForNodes(BTreeSet<u64>),
    #[error("waiting for node {0} to form the cluster")]
    ForFounder(u64),
    #[error("waiting to be admitted by the leader")]
    ToBeAdmitted,
}

/// `configured` lists all initial members, including this node. `heartbeats` covers the reachable peers.
fn decide(
    own_id: u64,
    own_boot: Boot,
    configured: &BTreeMap<u64, String>,
    heartbeats: &BTreeMap<u64, HeartbeatResponse>,
) -> Decision {
    if heartbeats.values().any(|heartbeat| heartbeat.lineage_id.is_some()) {
        return Decision::Wait(WaitReason::ToBeAdmitted);
    }
    match configured.keys().next() {
        Some(founder) if *founder != own_id => return Decision::Wait(WaitReason::ForFounder(*founder)),
        _ => {}
    }
    let others: BTreeSet<u64> = configured.keys().copied().filter(|id| *id != own_id).collect();
    let fresh: BTreeSet<u64> = others.iter().copied().filter(|id| heartbeats.contains_key(id)).collect();
    if !others.is_empty() && fresh.len() < majority(others.len()) {
        return Decision::Wait(WaitReason::ForNodes(others.difference(&fresh).copied().collect()));
    }
    let boot =
        |id: u64| if id == own_id { Some(own_boot) } else { heartbeats.get(&id).map(|peer| peer.boot) };
    let voter = |(id, address): (&u64, &String)| {
        let member = MemberNode { address: address.clone(), boot: Some(boot(*id)?), votes: true };
        Some((*id, member))
    };
    Decision::Form { voters: configured.iter().filter_map(voter).collect() }
}

/// Forms the cluster or waits to be added, and returns once the membership is known. Publishes its status in
/// `wait_reason`.
pub(crate) async fn form(
    consensus: Consensus,
    peers: Arc<PeerTable>,
    lineage: LineageStore,
    lineage_id: LineageId,
    wait_reason: watch::Sender<String>,
) {
    let mut changes = peers.changes();
    while !peers.knows_members() {
        let observed = peers.reachable().into_iter();
        let heartbeats = observed.map(|(id, peer)| (id, peer.heartbeat)).collect();
        match decide(peers.local.node_id, peers.local.boot, &peers.local.configured, &heartbeats) {
            Decision::Form { voters } => initialize(&consensus, &lineage, lineage_id, voters).await,
            Decision::Wait(reason) => set_reason(&wait_reason, reason.to_string()),
        }
        let _ = timeout(CHECK_INTERVAL, changes.changed()).await;
    }
    set_reason(&wait_reason, "no leader".to_owned());
}

/// Stores the lineage ID first, because peers reject Raft requests without one. After a crash between the two steps,
/// the node repeats the formation.
async fn initialize(
    consensus: &Consensus,
    lineage: &LineageStore,
    lineage_id: LineageId,
    voters: BTreeMap<u64, MemberNode>,
) {
    let ids: BTreeSet<u64> = voters.keys().copied().collect();
    if lineage.adopt(lineage_id).await.is_err() {
        return;
    }
    match consensus.raft.initialize(voters).await {
        Ok(()) => tracing::info!(members = hyperion_vault_cluster::node_list(&ids), "formed the cluster"),
        Err(error) => tracing::warn!(%error, "the cluster could not be formed"),
    }
    // Give the peer table time to receive the new membership.
    sleep(CHECK_INTERVAL).await;
}

fn set_reason(wait_reason: &watch::Sender<String>, reason: String) {
    wait_reason.send_if_modified(|known| {
        let changed = *known != reason;
        if changed {
            tracing::info!("{reason}");
            *known = reason;
        }
        changed
    });
}

#[cfg(test)]
#[path = "formation_tests.rs"]
mod tests;
