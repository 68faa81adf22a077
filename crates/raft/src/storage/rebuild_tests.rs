//! When a member of a five-node cluster may begin its rebuild.

use hyperion_vault_core::time::Timestamp;

use super::*;
use crate::message::fixture::heartbeat;

fn config(node_id: u64) -> NodeConfig {
    NodeConfig { peers: (1..=5).map(|id| (id, String::new())).collect(), ..NodeConfig::new(node_id, [0; 40]) }
}

/// Nodes 1 to 3, led by node 1.
fn quorum(now_ms: u64) -> Vec<HeartbeatResponse> {
    let clock = Timestamp::from_unix_ms(now_ms);
    let leader = HeartbeatResponse { role: Role::Leader, clock, applied_index: Some(9), ..heartbeat(1) };
    vec![leader, heartbeat(2), heartbeat(3)]
}

#[test]
fn rebuild_waits_for_the_one_in_progress() {
    let with = |fourth| source(&config(5), &[quorum(0), vec![fourth]].concat()).map(|leader| leader.node_id);
    assert_eq!(with(heartbeat(4)), Ok(1));
    assert_eq!(
        with(HeartbeatResponse { lineage_id: None, ..heartbeat(4) }),
        Err(RebuildBlocker::Rebuilding(4))
    );
    let learner = HeartbeatResponse { role: Role::Learner, last_log_id: None, ..heartbeat(4) };
    assert_eq!(with(learner), Err(RebuildBlocker::Rebuilding(4)));
}

#[test]
fn concurrent_rebuilds_are_staggered() {
    let turns = |id| -> Vec<u64> {
        (0..100_000).step_by(250).filter(|now_ms| source(&config(id), &quorum(*now_ms)).is_ok()).collect()
    };
    let (fourth, fifth) = (turns(4), turns(5));
    let closest = fourth.iter().flat_map(|a| fifth.iter().map(|b| a.abs_diff(*b))).min();
    assert!(closest >= Some(5_000), "{closest:?}");
}
