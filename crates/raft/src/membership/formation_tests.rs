//! Tests for cluster formation.
#![allow(clippy::unwrap_used, clippy::panic)]

use proptest::prelude::*;

use super::*;
use crate::message::fixture::{fresh, heartbeat, node_address, node_boot};

fn configured(count: u64) -> BTreeMap<u64, String> {
    (1..=count).map(|id| (id, node_address(id))).collect()
}

fn all_fresh(ids: &[u64]) -> BTreeMap<u64, HeartbeatResponse> {
    ids.iter().map(|&id| (id, fresh(id))).collect()
}

/// The decision of node `id` out of `count` when `others` report that they belong to no cluster.
fn decision_for(id: u64, count: u64, others: &[u64]) -> Decision {
    decide(id, node_boot(id), &configured(count), &all_fresh(others))
}

fn voters(decision: Decision) -> Vec<u64> {
    let Decision::Form { voters } = decision else { panic!("{decision:?}") };
    voters.into_keys().collect()
}

fn reason(decision: Decision) -> String {
    let Decision::Wait(reason) = decision else { panic!("{decision:?}") };
    reason.to_string()
}

#[test]
fn lowest_id_forms_cluster_with_majority_of_peers() {
    assert_eq!(voters(decision_for(1, 1, &[])), [1]);
    assert_eq!(voters(decision_for(1, 2, &[2])), [1, 2]);
    assert_eq!(voters(decision_for(1, 3, &[2, 3])), [1, 2, 3]);
    assert_eq!(voters(decision_for(1, 5, &[2, 4, 5])), [1, 2, 4, 5], "node 3 is added later");
}

#[test]
fn records_founder_addresses_and_boots() {
    let Decision::Form { voters } = decision_for(1, 3, &[2, 3]) else { panic!() };
    for (id, member) in voters {
        let expected = MemberNode { address: node_address(id), boot: Some(node_boot(id)), votes: true };
        assert_eq!(member, expected);
    }
}

#[test]
fn wait_reason_lists_missing_nodes() {
    assert_eq!(reason(decision_for(1, 3, &[])), "waiting for nodes 2, 3 to form the cluster");
    assert_eq!(reason(decision_for(1, 3, &[3])), "waiting for node 2 to form the cluster");
    assert_eq!(reason(decision_for(1, 5, &[2, 3])), "waiting for nodes 4, 5 to form the cluster");
}

#[test]
fn only_lowest_id_forms_cluster() {
    assert_eq!(reason(decision_for(2, 3, &[1, 3])), "waiting for node 1 to form the cluster");
    assert_eq!(reason(decision_for(3, 3, &[2])), "waiting for node 1 to form the cluster");
}

#[test]
fn existing_cluster_prevents_formation() {
    let mut heartbeats = all_fresh(&[2, 3, 4]);
    heartbeats.insert(5, heartbeat(5));
    let waiting = decide(1, node_boot(1), &configured(5), &heartbeats);
    assert_eq!(reason(waiting), "waiting to be admitted by the leader");
}

#[test]
fn ignores_unconfigured_nodes() {
    assert_eq!(reason(decision_for(1, 3, &[2, 8, 9])), "waiting for node 3 to form the cluster");
}

proptest! {
    /// There is at most one founder, and it has reached a quorum of the new cluster.
    #[test]
    fn at_most_one_node_forms(count in 1_u64..8, reached in prop::collection::btree_set(1_u64..8, 0..8)) {
        let mut founders = 0;
        for id in 1..=count {
            let others: Vec<u64> = reached.iter().copied().filter(|other| *other != id).collect();
            if let Decision::Form { voters } = decision_for(id, count, &others) {
                founders += 1;
                prop_assert!(voters.len() as u64 * 2 > count);
            }
        }
        prop_assert!(founders <= 1);
    }
}
