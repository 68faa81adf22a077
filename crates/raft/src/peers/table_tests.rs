//! Tests for peer routing.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use hyperion_vault_fixtures::clock::MockClock;
use tokio::time::advance;

use super::*;
use crate::config::NodeConfig;
use crate::message::fixture::{
    CLUSTER, OTHER_CLUSTER, boot, caller, fresh, heartbeat, log_id, members, node_address, node_boot,
};
use crate::peers::PeerIdentity;
use crate::tls::TransportSecurity;

/// Node 1, configured with nodes 2 and 3.
fn table() -> Arc<PeerTable> {
    let mut config = NodeConfig::new(1, [7; 40]);
    config.peers = (1..=3).map(|id| (id, node_address(id))).collect();
    let clock = Arc::new(ClusterClock::new(1, MockClock::at(1)));
    PeerTable::new(
        LocalNode::new(&config, node_boot(1)),
        Connector::Grpc(TransportSecurity::Plain),
        LineageStore::detached(Some(CLUSTER)),
        clock,
    )
}

/// Node 1 as a member of a three-node cluster.
fn member_of_three() -> Arc<PeerTable> {
    let peers = table();
    peers.set_membership(Arc::new(members(&[1, 2, 3], &[])));
    peers
}

fn receive_heartbeat(peers: &PeerTable, heartbeat: HeartbeatResponse) {
    peers.observe(heartbeat.node_id, heartbeat, Instant::now());
}

#[tokio::test(start_paused = true)]
async fn only_a_recovered_member_proves_replacement() {
    let peers = table();
    peers.set_membership(Arc::new(members(&[1, 2], &[])));
    let lineage_id = Some(CLUSTER.successor([1; 16]));
    peers.admit(&Caller { lineage_id, ..caller(2, 1) }, Call::Heartbeat).unwrap();
    receive_heartbeat(&peers, HeartbeatResponse { lineage_id, ..heartbeat(3) });
    receive_heartbeat(&peers, HeartbeatResponse { lineage_id: Some(LineageId([8; 16])), ..heartbeat(2) });
    assert!(!peers.is_replaced(), "a request, a non-member or an unrelated cluster");

    receive_heartbeat(&peers, HeartbeatResponse { lineage_id, ..heartbeat(2) });
    receive_heartbeat(&peers, heartbeat(2));
    assert!(peers.is_replaced() && peers.route(2).is_err());
    assert_eq!(peers.admit(&caller(2, 1), Call::Vote), Err(Rejection::OtherLineage));
}

#[tokio::test(start_paused = true)]
async fn route_targets_verified_boot() {
    let peers = member_of_three();
    assert!(peers.route(2).is_err(), "no heartbeat yet");
    receive_heartbeat(&peers, heartbeat(2));
    assert_eq!(peers.route(2).unwrap().caller, caller(1, 2));
    receive_heartbeat(&peers, HeartbeatResponse { boot: boot(2, 9), ..heartbeat(2) });
    assert_eq!(peers.route(2).unwrap().caller.to_boot, Some(boot(2, 9)), "restarted");
    assert!(peers.route(9).is_err(), "unknown peer");
}

#[tokio::test(start_paused = true)]
async fn no_route_after_disk_loss() {
    let peers = member_of_three();
    receive_heartbeat(&peers, HeartbeatResponse { boot: boot(9, 1), ..fresh(2) });
    assert!(peers.route(2).is_err());
    assert!(!peers.verified_within(ROUTE_TTL).contains(&2), "should not count towards a quorum");
}

#[tokio::test(start_paused = true)]
async fn restarted_peer_must_keep_acknowledged_entries() {
    let peers = member_of_three();
    receive_heartbeat(&peers, heartbeat(2));
    PeerRoutes::record_ack(&*peers, 2, &node_boot(2), Some(log_id(3, 120)));
    receive_heartbeat(
        &peers,
        HeartbeatResponse { boot: boot(2, 2), last_log_id: Some(log_id(3, 119)), ..heartbeat(2) },
    );
    assert!(peers.route(2).is_err(), "an acknowledged entry is gone");
    receive_heartbeat(
        &peers,
        HeartbeatResponse { boot: boot(2, 2), last_log_id: Some(log_id(3, 120)), ..heartbeat(2) },
    );
    assert!(peers.route(2).is_ok());
}

#[tokio::test(start_paused = true)]
async fn routes_to_peer_once_it_becomes_member() {
    let peers = table();
    receive_heartbeat(&peers, heartbeat(2));
    assert!(peers.route(2).is_err());
    peers.set_membership(Arc::new(members(&[1, 2], &[])));
    assert!(peers.route(2).is_ok());
}

#[tokio::test(start_paused = true)]
async fn invalidated_route_needs_new_heartbeat() {
    let peers = member_of_three();
    receive_heartbeat(&peers, heartbeat(2));
    PeerRoutes::invalidate(&*peers, 2, &boot(2, 5));
    assert!(peers.route(2).is_ok(), "another boot was invalidated");
    PeerRoutes::invalidate(&*peers, 2, &node_boot(2));
    assert!(peers.route(2).is_err());
    receive_heartbeat(&peers, heartbeat(2));
    assert!(peers.route(2).is_ok());
}

#[tokio::test(start_paused = true)]
async fn route_expires_without_heartbeats() {
    let peers = member_of_three();
    receive_heartbeat(&peers, heartbeat(2));
    advance(ROUTE_TTL).await;
    assert!(peers.route(2).is_ok());
    advance(Duration::from_millis(1)).await;
    assert_eq!(peers.route(2).err().unwrap().0, "node 2 is unreachable at node-2:7000");
    assert_eq!(peers.reachable().len(), 0);
}

#[tokio::test(start_paused = true)]
async fn admits_unknown_leader_while_peer_reports_it() {
    let peers = member_of_three();
    let append = || peers.admit(&caller(9, 1), Call::Append).is_ok();
    receive_heartbeat(&peers, heartbeat(2));
    assert!(!append(), "no peer reports this leader");
    receive_heartbeat(
        &peers,
        HeartbeatResponse { leader: Some(9), lineage_id: Some(OTHER_CLUSTER), ..heartbeat(3) },
    );
    assert!(!append(), "it leads another cluster");
    receive_heartbeat(&peers, HeartbeatResponse { leader: Some(9), ..heartbeat(2) });
    assert!(append());
    advance(ROUTE_TTL + Duration::from_millis(1)).await;
    assert!(!append(), "the report has expired");
}

#[tokio::test(start_paused = true)]
async fn ignores_heartbeat_with_wrong_id() {
    let peers = member_of_three();
    peers.observe(2, heartbeat(3), Instant::now());
    assert!(peers.route(2).is_err() && peers.route(3).is_err());
}

#[tokio::test(start_paused = true)]
async fn address_change_resets_peer() {
    let peers = member_of_three();
    receive_heartbeat(&peers, heartbeat(2));
    let moved = members(&[1, 2, 3], &[]);
    let mut nodes: BTreeMap<u64, MemberNode> =
        moved.membership().nodes().map(|(id, member)| (*id, member.clone())).collect();
    nodes.get_mut(&2).unwrap().address = "elsewhere:7000".to_owned();
    peers.set_membership(Arc::new(crate::message::fixture::stored(&[&[1, 2, 3]], nodes)));
    assert!(peers.route(2).is_err(), "no heartbeat from the new address yet");
    receive_heartbeat(&peers, heartbeat(2));
    assert!(peers.route(2).is_ok());
    assert_eq!(peers.table.lock().peers[&2].address, "elsewhere:7000");
}

#[tokio::test(start_paused = true)]
async fn polls_non_member_during_probe() {
    let peers = member_of_three();
    let is_polled = |id| peers.links().contains_key(&id);
    assert!(!is_polled(4));
    let probe = peers.probe(4, node_address(4));
    assert!(is_polled(4));
    receive_heartbeat(&peers, fresh(4));
    assert_eq!(peers.reachable()[&4].identity, PeerIdentity::Unrecorded);
    drop(probe);
    assert!(!is_polled(4));
}

#[tokio::test(start_paused = true)]
async fn probe_discards_previous_heartbeat() {
    let peers = member_of_three();
    receive_heartbeat(&peers, heartbeat(3));
    let _probe = peers.probe(3, node_address(3));
    assert!(peers.reachable().is_empty());
}
