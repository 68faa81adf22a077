//! Takes a node out of service whose cluster was recovered without it, so that former members form no second cluster.

use std::sync::Arc;

use super::table::PeerTable;
use crate::disk::Disk;
use crate::executor::blocking;
use crate::identity::LineageId;
use crate::message::HeartbeatResponse;
use crate::types::StoredMembership;

pub(crate) const REPLACED: &str = "this node was replaced by `cluster recover`, so it serves nothing and keeps its \
                                   data; to use it again, start it with an empty data directory and add it to the cluster";

/// The proof is a response from a member's recorded address, authenticated by that member's certificate. An incoming
/// request proves nothing: it may come from a copy of a member's disk that was recovered elsewhere as a rehearsal.
pub(super) fn proves_replacement(
    heartbeat: &HeartbeatResponse,
    membership: &StoredMembership,
    own: Option<LineageId>,
) -> bool {
    membership.membership().get_node(&heartbeat.node_id).is_some()
        && heartbeat.lineage_id.zip(own).is_some_and(|(other, own)| other.replaces(own))
}

/// Waits for the proof and stores it, because the recovered cluster may be unreachable at the next start.
pub(crate) async fn record(peers: Arc<PeerTable>, disk: Arc<dyn Disk>) {
    peers.replaced.cancelled().await;
    tracing::error!("{REPLACED}");
    let Some(lineage_id) = peers.lineage_id() else { return };
    if let Err(error) = blocking(move || disk.set_replaced(lineage_id)).await.flatten() {
        tracing::error!(own_files = true, %error, "failed to record that this node was replaced; don't restart it with this data");
    }
}
