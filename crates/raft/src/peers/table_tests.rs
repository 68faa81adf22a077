//! Which peers this node calls.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use hyperion_vault_fixtures::clock::SetClock;
use tokio::time::advance;

use super::*;
use crate::config::NodeConfig;
use crate::message::fixture::{
    CLUSTER, OTHER_CLUSTER, address_of, boot, boot_of, caller, fresh, heartbeat, log_id, members,
};
use crate::peers::PeerIdentity;
use crate::tls::TransportSecurity;

/// Node 1, configured with nodes 2 and 3.
fn table() -> Arc<PeerTable> {
    let mut config = NodeConfig::new(1, [7; 40]);
    config.peers = (1..=3).map(|id| (id, address_of(id))).collect();
    let clock = Arc::new(ClusterClock::new(1, SetClock::at(1)));
    PeerTable::new(
        LocalNode::new(&config, boot_of(1)),
        Connector::Grpc(TransportSecurity::Plain),
        LineageStore::of(Some(CLUSTER)),
        clock,
    )
}

/// The same, as a member of the three.
fn member_of_three() -> Arc<PeerTable> {
    let peers = table();
    peers.set_membership(Arc::new(members(&[1, 2, 3], &[])));
    peers
}

fn hear(peers: &PeerTable, heartbeat: HeartbeatResponse) {
    peers.observe(heartbeat.node_id, heartbeat, Instant::now());
}

#[tokio::test(start_paused = true)]
async fn a_verified_peer_is_called_as_the_start_that_answered() {
    let peers = member_of_three();
    assert!(peers.route(2).is_err(), "not heard yet");
    hear(&peers, heartbeat(2));
    assert_eq!(peers.route(2).unwrap().caller, caller(1, 2));
    hear(&peers, HeartbeatResponse { boot: boot(2, 9), ..heartbeat(2) });
    assert_eq!(peers.route(2).unwrap().caller.to_boot, Some(boot(2, 9)), "restarted");
    assert!(peers.route(9).is_err(), "nobody knows it");
}

#[tokio::test(start_paused = true)]
async fn a_peer_whose_disk_is_lost_is_not_called() {
    let peers = member_of_three();
    hear(&peers, HeartbeatResponse { boot: boot(9, 1), ..fresh(2) });
    assert!(peers.route(2).is_err());
    assert!(!peers.verified_within(ROUTE_LIFE).contains(&2), "and doesn't count for a quorum");
}

#[tokio::test(start_paused = true)]
async fn what_a_peer_acknowledged_is_expected_of_its_next_start() {
    let peers = member_of_three();
    hear(&peers, heartbeat(2));
    PeerRoutes::acknowledged(&*peers, 2, &boot_of(2), Some(log_id(3, 120)));
    hear(&peers, HeartbeatResponse { boot: boot(2, 2), last_log_id: Some(log_id(3, 119)), ..heartbeat(2) });
    assert!(peers.route(2).is_err(), "an acknowledged entry is gone");
    hear(&peers, HeartbeatResponse { boot: boot(2, 2), last_log_id: Some(log_id(3, 120)), ..heartbeat(2) });
    assert!(peers.route(2).is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_stranger_is_called_as_soon_as_the_membership_names_it() {
    let peers = table();
    hear(&peers, heartbeat(2));
    assert!(peers.route(2).is_err());
    peers.set_membership(Arc::new(members(&[1, 2], &[])));
    assert!(peers.route(2).is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_is_doubted_must_answer_again() {
    let peers = member_of_three();
    hear(&peers, heartbeat(2));
    PeerRoutes::doubted(&*peers, 2, &boot(2, 5));
    assert!(peers.route(2).is_ok(), "another start was doubted");
    PeerRoutes::doubted(&*peers, 2, &boot_of(2));
    assert!(peers.route(2).is_err());
    hear(&peers, heartbeat(2));
    assert!(peers.route(2).is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_is_given_up() {
    let peers = member_of_three();
    hear(&peers, heartbeat(2));
    advance(ROUTE_LIFE).await;
    assert!(peers.route(2).is_ok());
    advance(Duration::from_millis(1)).await;
    assert_eq!(peers.route(2).err().unwrap().0, "node 2 doesn't answer at node-2:7000");
    assert_eq!(peers.reachable().len(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_unknown_leader_is_believed_while_a_peer_names_it() {
    let peers = member_of_three();
    let append = || peers.admit(&caller(9, 1), Call::Append).is_ok();
    hear(&peers, heartbeat(2));
    assert!(!append(), "nobody names it");
    hear(&peers, HeartbeatResponse { leader: Some(9), lineage_id: Some(OTHER_CLUSTER), ..heartbeat(3) });
    assert!(!append(), "it leads another cluster");
    hear(&peers, HeartbeatResponse { leader: Some(9), ..heartbeat(2) });
    assert!(append());
    advance(ROUTE_LIFE + Duration::from_millis(1)).await;
    assert!(!append(), "that was long ago");
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_under_another_id_counts_for_no_peer() {
    let peers = member_of_three();
    peers.observe(2, heartbeat(3), Instant::now());
    assert!(peers.route(2).is_err() && peers.route(3).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_member_that_moved_is_another_peer() {
    let peers = member_of_three();
    hear(&peers, heartbeat(2));
    let moved = members(&[1, 2, 3], &[]);
    let mut nodes: BTreeMap<u64, MemberNode> =
        moved.membership().nodes().map(|(id, member)| (*id, member.clone())).collect();
    nodes.get_mut(&2).unwrap().address = "elsewhere:7000".to_owned();
    peers.set_membership(Arc::new(crate::message::fixture::stored(&[&[1, 2, 3]], nodes)));
    assert!(peers.route(2).is_err(), "nobody answered there yet");
    hear(&peers, heartbeat(2));
    assert!(peers.route(2).is_ok());
    assert_eq!(peers.table().peers[&2].address, "elsewhere:7000");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_to_be_added_is_asked_while_it_is_probed() {
    let peers = member_of_three();
    let is_asked = |id| peers.links().contains_key(&id);
    assert!(!is_asked(4));
    let probe = peers.probe(4, address_of(4));
    assert!(is_asked(4));
    hear(&peers, fresh(4));
    assert_eq!(peers.reachable()[&4].identity, PeerIdentity::Unrecorded);
    drop(probe);
    assert!(!is_asked(4));
}

#[tokio::test(start_paused = true)]
async fn what_was_heard_before_a_probe_is_forgotten() {
    let peers = member_of_three();
    hear(&peers, heartbeat(3));
    let _probe = peers.probe(3, address_of(3));
    assert!(peers.reachable().is_empty());
}
