//! Golden tests for wire messages. Changing a vector breaks mixed-version clusters.

use std::fmt::Debug;

use bytes::Bytes;
use hyperion_vault_core::state::Origin;
use hyperion_vault_core::time::Timestamp;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use proptest::prelude::*;

use super::frame::*;
use super::*;
use crate::encoding::Stored;
use crate::identity::{Boot, LineageId};
use crate::types::{CommittedLeaderId, EncodedProposal, Entry, EntryPayload, LogId, TypeConfig, Vote};

const BOOT: Boot = Boot { disk_id: [0xd1; 16], count: 4, nonce: 77 };

fn caller() -> Caller {
    Caller {
        lineage_id: Some(LineageId([0x11; 16])),
        from: 1,
        boot: BOOT,
        to: 2,
        to_boot: Some(Boot { disk_id: [0xd2; 16], count: 1, nonce: 300 }),
        vote: None,
    }
}

fn log_id(index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId { term: 3, node_id: 1 }, index }
}

fn append(entries: Vec<Entry>) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: Vote::new_committed(3, 1),
        prev_log_id: Some(log_id(41)),
        entries,
        leader_commit: Some(log_id(40)),
    }
}

fn two_entries() -> Vec<Entry> {
    let proposal = EncodedProposal(Bytes::from_static(b"proposal"));
    vec![
        Entry { log_id: log_id(42), payload: EntryPayload::Blank },
        Entry { log_id: log_id(43), payload: EntryPayload::Normal(proposal) },
    ]
}

fn heartbeat() -> HeartbeatResponse {
    HeartbeatResponse {
        node_id: 2,
        boot: BOOT,
        lineage_id: None,
        clock: Timestamp::from_unix_ms(1_800_000_000_000),
        role: Role::Follower,
        leader: Some(1),
        vote: Vote::new_committed(3, 1),
        last_log_id: Some(log_id(42)),
        applied_index: Some(41),
        feature_level: 2,
        version: "0.1.0".to_owned(),
        is_full: false,
        free_bytes: None,
        has_leader_exited: false,
        has_stalled_commits: false,
        kms: None,
        fitness: None,
    }
}

/// Asserts that the request matches the golden bytes and round-trips.
fn assert_golden_request<T: WireMessage + Clone + Debug + PartialEq>(body: T, golden: &str) {
    let frame = call(caller(), body.clone()).unwrap();
    assert_eq!(hex::encode(&frame), golden.trim());
    assert_eq!(read_call::<T>(&frame).unwrap(), (caller(), body));
}

fn assert_golden_response<T: WireMessage + Clone + Debug + PartialEq>(body: T, golden: &str) {
    let frame = response(Ok(body.clone())).unwrap();
    assert_eq!(hex::encode(&frame), golden.trim());
    assert_eq!(read_response::<T>(&frame), Ok(body));
}

macro_rules! golden {
    ($name:literal) => {
        include_str!(concat!("../../tests/vectors/wire_", $name, ".hex"))
    };
}

#[test]
fn empty_request_encoding() {
    assert_golden_request((), golden!("call_1"));
}

#[test]
fn request_without_lineage_encoding() {
    let fresh = Caller { lineage_id: None, to_boot: None, ..caller() };
    let frame = call(fresh.clone(), ()).unwrap();
    assert_eq!(hex::encode(&frame), golden!("call_fresh_1").trim());
    assert_eq!(read_call::<()>(&frame).unwrap(), (fresh, ()));
}

/// The vote follows the fields of earlier releases, whose decoders skip it.
#[test]
fn request_with_vote_encoding() {
    #[derive(Debug, PartialEq, minicbor::Decode)]
    struct ReleasedCaller(
        #[n(0)] Option<LineageId>,
        #[n(1)] u64,
        #[n(2)] Boot,
        #[n(3)] u64,
        #[n(4)] Option<Boot>,
    );
    let voted = Caller { vote: Some(Vote::new_committed(3, 2).to_record()), ..caller() };
    let frame = call(voted.clone(), ()).unwrap();
    assert_eq!(hex::encode(&frame), golden!("call_2").trim());
    let released = ReleasedCaller(voted.lineage_id, voted.from, voted.boot, voted.to, voted.to_boot);
    assert_eq!(minicbor::decode::<(ReleasedCaller, ())>(&frame[1..]).unwrap(), (released, ()));
    assert_eq!(read_call::<()>(&frame).unwrap(), (voted, ()));
}

#[test]
fn heartbeat_encoding() {
    assert_golden_response(heartbeat(), golden!("beat_1"));
}

/// Older releases rely on the same decoder to skip `has_leader_exited` and the fields after it.
#[test]
fn heartbeat_decoder_skips_later_fields() {
    let exited = HeartbeatResponse {
        has_leader_exited: true,
        has_stalled_commits: true,
        free_bytes: Some(7),
        ..heartbeat()
    };
    let mut record = minicbor::to_vec(exited.clone().into_record()).unwrap();
    assert_eq!(
        (record[0], &record[record.len() - 4..]),
        (0x8f, &[0xf6, 0xf5, 0xf5, 7][..]),
        "15 fields: .., null, true, true, 7"
    );
    record[0] += 3;
    record.extend([0xf6, 0xf6, 0xf5]);
    assert_eq!(HeartbeatResponse::from_record(minicbor::decode(&record).unwrap()), Ok(exited));
}

/// The record of release 143b66b ends with field 14.
#[test]
fn kms_report_is_skipped_by_older_releases() {
    #[derive(minicbor::Decode)]
    struct Released {
        #[n(14)]
        free_bytes: Option<u64>,
    }
    let passed = Some(PassedTests { from_ms_ago: 9, to_ms_ago: 1 });
    let kms = Some(KmsReport { is_usable: true, passed, is_keyless: false });
    let report = HeartbeatResponse { free_bytes: Some(7), kms, ..heartbeat() };
    let record = minicbor::to_vec(report.clone().into_record()).unwrap();
    assert!(record.ends_with(&[7, 0x83, 0xf5, 0x82, 9, 1, 0xf4]), "7, [true, [9, 1], false]");
    let mut decoder = minicbor::Decoder::new(&record);
    assert_eq!(decoder.decode::<Released>().unwrap().free_bytes, Some(7));
    assert_eq!(decoder.position(), record.len());
    assert_eq!(HeartbeatResponse::from_record(minicbor::decode(&record).unwrap()), Ok(report));
}

#[test]
fn fitness_report_encoding() {
    use hyperion_vault_cluster::Impairment::*;
    let impairments = [Kms, DiskFull, Behind, AuditLog, DiskHung, Unreachable, Leaving, Replaced];
    for (code, impairment) in (0..).zip([None].into_iter().chain(impairments.map(Some))) {
        let fitness = Some(FitnessReport {
            impairment,
            stall_ms: 9,
            drain_ms: 8,
            leaving: vec![2],
            outage_age_ms: None,
        });
        let report = HeartbeatResponse { fitness, ..heartbeat() };
        let record = minicbor::to_vec(report.clone().into_record()).unwrap();
        assert!(record.ends_with(&[0x84, code, 9, 8, 0x81, 2]), "{record:x?}");
        assert_eq!(HeartbeatResponse::from_record(minicbor::decode(&record).unwrap()), Ok(report));
    }
    let later: FitnessReport = minicbor::decode(&[0x84, 23, 0, 0, 0x80]).unwrap();
    assert_eq!(later.impairment, Some(Behind));
    let outage = FitnessReport { outage_age_ms: Some(7), ..FitnessReport::default() };
    assert_eq!(minicbor::to_vec(outage).unwrap(), [0x85, 0, 0, 0, 0x80, 7]);
}

#[test]
fn vote_encoding() {
    let mut request = VoteRequest::new(Vote::new(4, 2), Some(log_id(42)));
    request.leadership_transfer_from = Some(request.vote);
    assert_golden_request(request, golden!("vote_request_1"));
    assert_golden_response(
        VoteResponse::<TypeConfig>::new(Vote::new(4, 2), None, true),
        golden!("vote_response_1"),
    );
}

#[test]
fn app_message_encoding() {
    assert_golden_request(AppRequest { bytes: b"audit".to_vec() }, golden!("question_1"));
    assert_golden_response(AppResponse { bytes: Some(b"audit".to_vec()) }, golden!("reply_1"));
}

#[test]
fn append_request_encoding() {
    let request = append(two_entries());
    let frame = message(request.clone()).unwrap();
    assert_eq!(hex::encode(&frame), golden!("append_1").trim());
    let read: AppendEntriesRequest<TypeConfig> = read_message(&frame).unwrap();
    assert_eq!(format!("{read:?}"), format!("{request:?}"));
    assert_eq!(read.entries, request.entries);
}

#[test]
fn append_response_encoding() {
    let assert_result = |result: AppendResult<TypeConfig>, golden| assert_golden_response(result, golden);
    assert_result(Ok(Some(log_id(43))), golden!("appended_1"));
    assert_result(
        Err(AppendError::Conflict { log_id: log_id(41), hint: None }),
        golden!("append_conflict_1"),
    );
    assert_result(Err(AppendError::HigherVote(Vote::new(4, 2))), golden!("append_higher_vote_1"));
}

#[test]
fn conflict_hint_is_ordered_and_bounded() {
    let conflict = |indexes: Vec<u64>| -> AppendResult<TypeConfig> {
        let hint = Some(ConflictHint::new(indexes.into_iter().map(log_id).collect()));
        Err(AppendError::Conflict { log_id: log_id(41), hint })
    };
    assert_golden_response(conflict(vec![30, 35]), golden!("append_conflict_2"));
    for indexes in [vec![35, 30], (0..65).collect()] {
        let read = AppendResult::<TypeConfig>::from_record(conflict(indexes).into_record());
        assert_eq!(read, Err("invalid conflict hint"));
    }
}

#[test]
fn snapshot_message_encoding() {
    let header = SnapshotHeader { vote: Vote::new_committed(3, 1), bytes: 100_000_000 };
    assert_golden_request(header, golden!("snapshot_1"));
    let response = SnapshotResponse::<TypeConfig>::new(Vote::new_committed(3, 1));
    assert_golden_response(response, golden!("snapshot_response_1"));
}

#[test]
fn leadership_transfer_encoding() {
    let vote = Vote::new_committed(3, 1);
    let request = TransferLeaderRequest::<TypeConfig>::new(vote, 2, Some(log_id(43)));
    assert_golden_request(request, golden!("transfer_1"));
    let assert_response =
        |response: TransferLeaderResponse<TypeConfig>, golden| assert_golden_response(response, golden);
    assert_response(Ok(()), golden!("transfer_accepted_1"));
    let (expected, actual) = (vote, Vote::new(4, 3));
    assert_response(
        Err(TransferLeaderError::VoteChanged { expected, actual }),
        golden!("transfer_vote_changed_1"),
    );
    let (expected, actual) = (Some(log_id(43)), None);
    assert_response(
        Err(TransferLeaderError::LogNotFlushed { expected, actual }),
        golden!("transfer_log_not_flushed_1"),
    );
}

#[test]
fn forwarded_command_encoding() {
    let origin = Origin { node_id: 1, session: 9, sequence: 5 };
    assert_golden_request(
        ForwardedCommand { command: Bytes::from_static(b"command"), origin },
        golden!("forwarded_1"),
    );
}

#[test]
fn leader_response_encoding() {
    assert_golden_response(LeaderResponse::Done(42_u64), golden!("leader_done_1"));
    assert_golden_response(MemberChangeResponse::Done, golden!("leader_done_nothing_1"));
    assert_golden_response(
        LeaderResponse::<u64>::NotLeader { leader: Some(3) },
        golden!("leader_not_here_1"),
    );
    assert_golden_response(
        MemberChangeResponse::Unavailable("busy".to_owned()),
        golden!("leader_unavailable_1"),
    );
    assert_golden_response(LeaderResponse::<u64>::Refused("no".to_owned()), golden!("leader_refused_1"));
}

#[test]
fn member_change_encoding() {
    assert_golden_request(
        MemberChange::Add { node_id: 4, address: "d:4".to_owned() },
        golden!("member_add_1"),
    );
    assert_golden_request(
        MemberChange::Expect { node_id: 4, address: "d:4".to_owned() },
        golden!("member_expect_1"),
    );
    assert_golden_request(MemberChange::Promote { node_id: 4 }, golden!("member_promote_1"));
    assert_golden_request(MemberChange::Remove { node_id: 4, force: true }, golden!("member_remove_1"));
    assert_golden_request(MemberChange::StepDown { to: None }, golden!("step_down_1"));
}

#[test]
fn rejection_encoding() {
    let rejections = [
        (Rejection::Certificate { claimed: 7 }, golden!("rejected_certificate_1")),
        (Rejection::OtherNode { actual: 1, target: 2 }, golden!("rejected_other_node_1")),
        (Rejection::OtherBoot, golden!("rejected_other_boot_1")),
        (Rejection::OtherLineage, golden!("rejected_other_lineage_1")),
        (Rejection::NotAMember(7), golden!("rejected_not_a_member_1")),
        (Rejection::OtherDisk(7), golden!("rejected_other_disk_1")),
        (Rejection::Malformed("the callee can't read it"), golden!("rejected_malformed_1")),
        (Rejection::Halted, golden!("rejected_halted_1")),
        (Rejection::DiskFull, golden!("rejected_no_room_1")),
    ];
    for (rejection, golden) in rejections {
        let frame = response::<()>(Err(rejection.clone())).unwrap();
        assert_eq!(hex::encode(&frame), golden.trim(), "{rejection}");
        assert_eq!(read_response::<()>(&frame), Err(ResponseError::Rejected(rejection)));
    }
}

#[test]
fn discards_remote_rejection_text() {
    let frame = response::<()>(Err(Rejection::Malformed("a reason"))).unwrap();
    let rejection = Rejection::Malformed("the callee can't read it");
    assert_eq!(read_response::<()>(&frame), Err(rejection.into()));
}

#[test]
fn rejects_unknown_frame_format() {
    let mut frame = call(caller(), ()).unwrap().to_vec();
    frame[0] = 2;
    assert_eq!(read_call::<()>(&frame), Err(FrameError("unknown frame format")));
    assert_eq!(read_call::<()>(&[]), Err(FrameError("empty frame")));
}

#[test]
fn rejects_trailing_bytes() {
    let mut frame = call(caller(), ()).unwrap().to_vec();
    frame.push(0);
    assert_eq!(read_call::<()>(&frame), Err(FrameError("trailing bytes after the frame")));
}

/// openraft panics on non-consecutive entries.
#[test]
fn rejects_non_consecutive_entries() {
    let read = |entries| {
        let read = read_message::<AppendEntriesRequest<TypeConfig>>(&message(append(entries)).unwrap());
        read.map(drop)
    };
    let [first, second] = two_entries().try_into().unwrap();
    assert_eq!(read(vec![first.clone(), second.clone()]), Ok(()));
    let refused = Err(FrameError("non-consecutive entries"));
    assert_eq!(read(vec![second.clone()]), refused);
    assert_eq!(read(vec![first.clone(), first.clone()]), refused);
    assert_eq!(read(vec![second, first]), refused);
}

#[test]
fn rejects_too_many_entries() {
    let blank = |index| Entry { log_id: log_id(index), payload: EntryPayload::Blank };
    let read = |count: u64| {
        let entries = (42..42 + count).map(blank).collect();
        read_message::<AppendEntriesRequest<TypeConfig>>(&message(append(entries)).unwrap())
            .map(|read| read.entries.len())
    };
    assert_eq!(read(256), Ok(256));
    assert_eq!(read(257), Err(FrameError("unreadable frame")));
}

#[test]
fn detects_every_bit_flip_in_entry() {
    let whole = message(append(two_entries())).unwrap();
    let entry = two_entries()[1].store(0).unwrap();
    let at = whole.windows(entry.len()).position(|window| window == entry).unwrap();
    for bit in 0..entry.len() * 8 {
        let mut flipped = whole.to_vec();
        flipped[at + bit / 8] ^= 1 << (bit % 8);
        assert!(read_message::<AppendEntriesRequest<TypeConfig>>(&flipped).is_err(), "bit {bit}");
    }
}

/// Decoders must not allocate based on an untrusted length.
#[test]
fn rejects_oversized_length_without_allocating() {
    // An append whose entries claim to be 2^60, and a version that claims to be 2^60 bytes long.
    for claim in [[0x9b, 0x10, 0, 0, 0, 0, 0, 0, 0], [0x7b, 0x10, 0, 0, 0, 0, 0, 0, 0]] {
        for frame in [message(append(two_entries())).unwrap(), response(Ok(heartbeat())).unwrap()] {
            for at in 1..frame.len() {
                let mut hostile = frame[..at].to_vec();
                hostile.extend_from_slice(&claim);
                assert!(read_message::<AppendEntriesRequest<TypeConfig>>(&hostile).is_err());
                assert!(read_response::<HeartbeatResponse>(&hostile).is_err());
            }
        }
    }
}

#[test]
fn rejects_max_log_index() {
    let is_accepted = |previous, index: Option<u64>| {
        let entry = index.map(|index| Entry { log_id: log_id(index), payload: EntryPayload::Blank });
        let mut request = append(Vec::from_iter(entry));
        request.prev_log_id = Some(log_id(previous));
        read_message::<AppendEntriesRequest<TypeConfig>>(&message(request).unwrap()).is_ok()
    };
    assert!(is_accepted(u64::MAX - 2, Some(u64::MAX - 1)));
    assert!(!is_accepted(u64::MAX - 1, Some(u64::MAX)));
    assert!(!is_accepted(u64::MAX - 1, Some(0)));
    assert!(!is_accepted(u64::MAX, None));
}

proptest! {
    #[test]
    fn random_input_does_not_panic(mut frame in prop::collection::vec(any::<u8>(), 0..400)) {
        fuzzing::check(&frame);
        if let Some(format) = frame.first_mut() {
            *format = FRAME_FORMAT;
        }
        fuzzing::check(&frame);
    }

    #[test]
    fn corrupt_frames_do_not_panic(
        which in 0..4_usize,
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        cut in any::<prop::sample::Index>(),
    ) {
        let frames = [
            message(append(two_entries())).unwrap(),
            response(Ok(heartbeat())).unwrap(),
            call(caller(), MemberChange::Add { node_id: 4, address: "d:4".to_owned() }).unwrap(),
            response::<()>(Err(Rejection::OtherNode { actual: 1, target: 2 })).unwrap(),
        ];
        let mut frame = frames[which].to_vec();
        for (at, byte) in damage {
            let at = at.index(frame.len());
            frame[at] = byte;
        }
        fuzzing::check(&frame);
        frame.truncate(cut.index(frame.len()));
        fuzzing::check(&frame);
    }
}
