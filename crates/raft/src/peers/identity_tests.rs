//! Which heartbeats verify a peer, and which show that it lost something.
#![allow(clippy::unwrap_used, clippy::panic)]

use proptest::prelude::*;

use super::*;
use crate::message::fixture::{CLUSTER, OTHER_CLUSTER, boot, heartbeat, log_id, member};

/// A member that was let in with its fourth start, and acknowledged entry 90 of term 3 then.
fn known() -> (MemberNode, PeerHistory) {
    let boot = boot(1, 4);
    let history =
        PeerHistory { boot: Some(boot), acknowledged: Some(log_id(3, 90)), vote: Some(Vote::new(3, 1)) };
    (member("a:1", Some(boot)), history)
}

/// How it would answer now, from this start, with this much in its log.
fn says(boot: Boot, last: Option<LogId>, vote: Vote) -> HeartbeatResponse {
    HeartbeatResponse { boot, last_log_id: last, vote, ..heartbeat(2) }
}

fn identified(answer: &HeartbeatResponse) -> PeerIdentity {
    let (record, history) = known();
    identify(Some(&record), &history, Some(CLUSTER), answer)
}

#[test]
fn the_start_that_the_membership_names_is_the_same() {
    assert_eq!(identified(&says(boot(1, 4), Some(log_id(3, 90)), Vote::new(3, 1))), PeerIdentity::Same);
}

#[test]
fn a_later_start_that_has_everything_was_restarted() {
    let vote = Vote::new(3, 1);
    assert_eq!(identified(&says(boot(1, 5), Some(log_id(3, 90)), vote)), PeerIdentity::Restarted);
    assert_eq!(identified(&says(boot(1, 9), Some(log_id(4, 91)), Vote::new(4, 2))), PeerIdentity::Restarted);
}

#[test]
fn a_restart_may_forget_that_a_quorum_granted_its_vote() {
    let (record, mut history) = known();
    history.vote = Some(Vote::new_committed(3, 1));
    let answer = says(boot(1, 5), Some(log_id(3, 90)), Vote::new(3, 1));
    assert_eq!(identify(Some(&record), &history, Some(CLUSTER), &answer), PeerIdentity::Restarted);
}

#[test]
fn another_disk_was_wiped_however_often_it_was_started() {
    for count in [1, 4, 5] {
        let answer = says(boot(2, count), Some(log_id(9, 900)), Vote::new(9, 1));
        assert_eq!(identified(&answer), PeerIdentity::LostDisk(DiskLoss::Wiped));
    }
}

#[test]
fn an_older_copy_of_the_disk_was_rolled_back() {
    let (last, vote) = (Some(log_id(3, 90)), Vote::new(3, 1));
    let twin = Boot { nonce: 4_711, ..boot(1, 4) };
    for (why, answer) in [
        ("fewer starts", says(boot(1, 3), last, vote)),
        ("as many starts, but another", says(twin, last, vote)),
        ("an acknowledged entry is gone", says(boot(1, 5), Some(log_id(3, 89)), vote)),
        ("the whole log is gone", says(boot(1, 5), None, vote)),
        ("a longer log of an older term", says(boot(1, 5), Some(log_id(2, 100)), vote)),
        ("a vote is gone", says(boot(1, 5), last, Vote::new(2, 1))),
    ] {
        assert_eq!(identified(&answer), PeerIdentity::LostDisk(DiskLoss::RolledBack), "{why}");
    }
}

#[test]
fn a_start_after_the_verified_one_counts_even_if_the_membership_does_not_know_it_yet() {
    let (record, mut history) = known();
    let second = says(boot(1, 6), Some(log_id(3, 95)), Vote::new(3, 1));
    history.update(PeerIdentity::Restarted, &second);
    let copy = says(boot(1, 5), Some(log_id(3, 95)), Vote::new(3, 1));
    assert_eq!(
        identify(Some(&record), &history, Some(CLUSTER), &copy),
        PeerIdentity::LostDisk(DiskLoss::RolledBack)
    );
}

#[test]
fn a_node_that_is_no_member_or_was_never_reached_is_not_recorded() {
    let (fresh, ours) = (HeartbeatResponse { lineage_id: None, ..heartbeat(2) }, heartbeat(2));
    let unreached = member("a:1", None);
    for record in [None, Some(&unreached)] {
        for answer in [&fresh, &ours] {
            assert_eq!(
                identify(record, &PeerHistory::default(), Some(CLUSTER), answer),
                PeerIdentity::Unrecorded
            );
        }
    }
}

#[test]
fn nodes_of_other_lines_of_history_are_told_apart_before_anything_else() {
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
fn a_member_that_was_let_in_again_owes_nothing_of_before() {
    let (_, mut history) = known();
    let empty = says(boot(2, 1), None, Vote::new(0, 0));
    history.update(PeerIdentity::Same, &empty);
    assert_eq!(history.acknowledged, None);
    let restarted = says(boot(2, 2), None, Vote::new(0, 0));
    let record = member("a:1", Some(boot(2, 1)));
    assert_eq!(identify(Some(&record), &history, Some(CLUSTER), &restarted), PeerIdentity::Restarted);
}

#[test]
fn what_another_start_acknowledged_is_not_taken_for_this_ones() {
    let (_, mut history) = known();
    history.acknowledged(&boot(1, 3), Some(log_id(9, 999)));
    history.voted(&boot(1, 5), Vote::new(9, 9));
    assert_eq!(history, known().1);
    history.acknowledged(&boot(1, 4), Some(log_id(3, 91)));
    history.acknowledged(&boot(1, 4), Some(log_id(3, 90)));
    assert_eq!(history.acknowledged, Some(log_id(3, 91)), "never less than before");
}

proptest! {
    /// Whatever was heard before, a verified start lacks nothing of what a verified start had.
    #[test]
    fn nobody_is_verified_who_lacks_what_it_acknowledged(
        starts in prop::collection::vec((1_u64..6, 0_u64..8, 0_u64..4), 1..12)
    ) {
        let record = member("a:1", Some(boot(1, 1)));
        let mut history = PeerHistory::default();
        let mut durable = 0;
        for (count, last, term) in starts {
            let answer = says(boot(1, count), Some(log_id(term, last)), Vote::new(term, 1));
            let identity = identify(Some(&record), &history, Some(CLUSTER), &answer);
            if identity == PeerIdentity::Restarted && history.boot != Some(answer.boot) {
                prop_assert!(answer.last_log_id >= history.acknowledged);
                prop_assert!(count >= durable);
            }
            history.update(identity, &answer);
            history.acknowledged(&answer.boot, answer.last_log_id);
            if identity.is_verified() {
                durable = count;
            }
        }
    }
}
