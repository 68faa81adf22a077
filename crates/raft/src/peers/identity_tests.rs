//! Tests for peer verification and disk loss detection.
#![allow(clippy::unwrap_used, clippy::panic)]

use proptest::prelude::*;

use super::*;
use crate::message::fixture::{CLUSTER, OTHER_CLUSTER, boot, heartbeat, log_id, member};

/// A member that was admitted at its fourth boot and acknowledged entry 90 of term 3.
fn known() -> (MemberNode, PeerHistory) {
    let boot = boot(1, 4);
    let history =
        PeerHistory { boot: Some(boot), acknowledged: Some(log_id(3, 90)), vote: Some(Vote::new(3, 1)) };
    (member("a:1", Some(boot)), history)
}

fn heartbeat_with(boot: Boot, last: Option<LogId>, vote: Vote) -> HeartbeatResponse {
    HeartbeatResponse { boot, last_log_id: last, vote, ..heartbeat(2) }
}

fn classify(response: &HeartbeatResponse) -> PeerIdentity {
    let (record, history) = known();
    identify(Some(&record), &history, Some(CLUSTER), response)
}

#[test]
fn recognizes_recorded_boot() {
    assert_eq!(
        classify(&heartbeat_with(boot(1, 4), Some(log_id(3, 90)), Vote::new(3, 1))),
        PeerIdentity::Same
    );
}

#[test]
fn recognizes_restart() {
    let vote = Vote::new(3, 1);
    assert_eq!(classify(&heartbeat_with(boot(1, 5), Some(log_id(3, 90)), vote)), PeerIdentity::Restarted);
    assert_eq!(
        classify(&heartbeat_with(boot(1, 9), Some(log_id(4, 91)), Vote::new(4, 2))),
        PeerIdentity::Restarted
    );
}

#[test]
fn restart_may_lose_vote_committed_flag() {
    let (record, mut history) = known();
    history.vote = Some(Vote::new_committed(3, 1));
    let response = heartbeat_with(boot(1, 5), Some(log_id(3, 90)), Vote::new(3, 1));
    assert_eq!(identify(Some(&record), &history, Some(CLUSTER), &response), PeerIdentity::Restarted);
}

#[test]
fn detects_wiped_disk() {
    for count in [1, 4, 5] {
        let response = heartbeat_with(boot(2, count), Some(log_id(9, 900)), Vote::new(9, 1));
        assert_eq!(classify(&response), PeerIdentity::LostDisk(DiskLoss::Wiped));
    }
}

#[test]
fn detects_rolled_back_disk() {
    let (last, vote) = (Some(log_id(3, 90)), Vote::new(3, 1));
    let twin = Boot { nonce: 4_711, ..boot(1, 4) };
    for (reason, response) in [
        ("lower boot count", heartbeat_with(boot(1, 3), last, vote)),
        ("same boot count, different nonce", heartbeat_with(twin, last, vote)),
        ("an acknowledged entry is gone", heartbeat_with(boot(1, 5), Some(log_id(3, 89)), vote)),
        ("the whole log is gone", heartbeat_with(boot(1, 5), None, vote)),
        ("a longer log of an older term", heartbeat_with(boot(1, 5), Some(log_id(2, 100)), vote)),
        ("a vote is gone", heartbeat_with(boot(1, 5), last, Vote::new(2, 1))),
    ] {
        assert_eq!(classify(&response), PeerIdentity::LostDisk(DiskLoss::RolledBack), "{reason}");
    }
}

#[test]
fn detects_rollback_behind_unrecorded_boot() {
    let (record, mut history) = known();
    let second = heartbeat_with(boot(1, 6), Some(log_id(3, 95)), Vote::new(3, 1));
    history.update(PeerIdentity::Restarted, &second);
    let copy = heartbeat_with(boot(1, 5), Some(log_id(3, 95)), Vote::new(3, 1));
    assert_eq!(
        identify(Some(&record), &history, Some(CLUSTER), &copy),
        PeerIdentity::LostDisk(DiskLoss::RolledBack)
    );
}

#[test]
fn peer_without_boot_record_is_unrecorded() {
    let (fresh, ours) = (HeartbeatResponse { lineage_id: None, ..heartbeat(2) }, heartbeat(2));
    let unreached = member("a:1", None);
    for record in [None, Some(&unreached)] {
        for response in [&fresh, &ours] {
            assert_eq!(
                identify(record, &PeerHistory::default(), Some(CLUSTER), response),
                PeerIdentity::Unrecorded
            );
        }
    }
}

#[test]
fn lineage_mismatch_takes_precedence() {
    let (record, history) = known();
    let foreign = HeartbeatResponse { lineage_id: Some(OTHER_CLUSTER), boot: boot(1, 4), ..heartbeat(2) };
    assert_eq!(identify(Some(&record), &history, Some(CLUSTER), &foreign), PeerIdentity::OtherCluster);
    assert_eq!(identify(Some(&record), &history, None, &heartbeat(2)), PeerIdentity::OtherCluster);
    assert_eq!(
        identify(None, &history, None, &HeartbeatResponse { lineage_id: None, ..heartbeat(2) }),
        PeerIdentity::OtherCluster
    );
}

#[test]
fn readmission_resets_history() {
    let (_, mut history) = known();
    let empty = heartbeat_with(boot(2, 1), None, Vote::new(0, 0));
    history.update(PeerIdentity::Same, &empty);
    assert_eq!(history.acknowledged, None);
    let restarted = heartbeat_with(boot(2, 2), None, Vote::new(0, 0));
    let record = member("a:1", Some(boot(2, 1)));
    assert_eq!(identify(Some(&record), &history, Some(CLUSTER), &restarted), PeerIdentity::Restarted);
}

#[test]
fn ignores_acknowledgements_from_other_boots() {
    let (_, mut history) = known();
    history.record_ack(&boot(1, 3), Some(log_id(9, 999)));
    history.record_vote(&boot(1, 5), Vote::new(9, 9));
    assert_eq!(history, known().1);
    history.record_ack(&boot(1, 4), Some(log_id(3, 91)));
    history.record_ack(&boot(1, 4), Some(log_id(3, 90)));
    assert_eq!(history.acknowledged, Some(log_id(3, 91)), "the index should never decrease");
}

proptest! {
    /// A verified restart never lacks state that an earlier verified boot had.
    #[test]
    fn never_verifies_peer_missing_acknowledged_entries(
        starts in prop::collection::vec((1_u64..6, 0_u64..8, 0_u64..4), 1..12)
    ) {
        let record = member("a:1", Some(boot(1, 1)));
        let mut history = PeerHistory::default();
        let mut durable = 0;
        for (count, last, term) in starts {
            let response = heartbeat_with(boot(1, count), Some(log_id(term, last)), Vote::new(term, 1));
            let identity = identify(Some(&record), &history, Some(CLUSTER), &response);
            if identity == PeerIdentity::Restarted && history.boot != Some(response.boot) {
                prop_assert!(response.last_log_id >= history.acknowledged);
                prop_assert!(count >= durable);
            }
            history.update(identity, &response);
            history.record_ack(&response.boot, response.last_log_id);
            if identity.is_verified() {
                durable = count;
            }
        }
    }
}
