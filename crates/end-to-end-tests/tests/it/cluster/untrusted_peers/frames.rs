//! An independent implementation of the peer protocol, checked against the golden vectors.

use bytes::{BufMut, Bytes, BytesMut};
use hyperion_vault_raft::{Boot, LineageId, MemberChange};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Decoder, Encode};

const FRAME_FORMAT: u8 = 1;
/// A term and index that the cluster never reaches.
const FAR: u64 = 1 << 40;

pub(super) type Vote = (u64, u64, bool);
pub(super) type LogId = (u64, u64, u64);

/// Identifies the sender and recipient of an RPC.
#[derive(Debug, Clone, Encode)]
pub(super) struct Caller {
    #[n(0)]
    pub(super) lineage: Option<LineageId>,
    #[n(1)]
    pub(super) from: u64,
    #[n(2)]
    pub(super) boot: Boot,
    #[n(3)]
    pub(super) to: u64,
    #[n(4)]
    pub(super) to_boot: Option<Boot>,
}

/// The heartbeat fields that are needed to forge RPCs.
#[derive(Debug, Decode)]
pub(super) struct Heartbeat {
    #[n(0)]
    pub(super) node_id: u64,
    #[n(1)]
    pub(super) boot: Boot,
    #[n(2)]
    pub(super) lineage: Option<LineageId>,
    #[n(6)]
    pub(super) vote: Vote,
    #[n(7)]
    pub(super) last_log_id: Option<LogId>,
}

#[derive(Debug, PartialEq, Decode)]
pub(super) enum RpcResult<T> {
    #[n(0)]
    Completed(#[n(0)] T),
    #[n(1)]
    Rejected(#[n(0)] Rejection),
}

#[derive(Debug, Clone, PartialEq, Decode)]
pub(super) enum Rejection {
    #[n(0)]
    Certificate(#[n(0)] u64),
    #[n(1)]
    OtherNode(#[n(0)] u64, #[n(1)] u64),
    #[n(2)]
    OtherBoot,
    #[n(3)]
    OtherLineage,
    #[n(4)]
    NotAMember(#[n(0)] u64),
    #[n(6)]
    Malformed(#[n(0)] String),
}

/// Decodes and discards any value.
#[derive(Debug, PartialEq)]
pub(super) struct Anything;

impl<'b, C> Decode<'b, C> for Anything {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Anything, minicbor::decode::Error> {
        d.skip().map(|()| Anything)
    }
}

/// An RPC name and its encoded body.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) name: &'static str,
    pub(super) body: Bytes,
}

impl Call {
    pub(super) fn new<T: Encode<()>>(name: &'static str, caller: &Caller, body: T) -> Call {
        Call { name, body: grpc(&[&frame((caller, body))]) }
    }
}

/// Decodes the first frame of a response.
pub(super) fn read<T: for<'b> Decode<'b, ()>>(body: &[u8]) -> RpcResult<T> {
    let [0, _, _, _, _, FRAME_FORMAT, cbor @ ..] = body else { panic!("no response: {body:02x?}") };
    minicbor::decode(cbor).unwrap()
}

pub(super) fn heartbeat(caller: &Caller) -> Call {
    Call::new("Beat", &Caller { to_boot: None, ..caller.clone() }, [0_u8; 0])
}

/// Builds a proposal with the given deduplication session and sequence number.
pub(super) fn propose(caller: &Caller, command: &[u8], session: u64, sequence: u64) -> Call {
    Call::new("Propose", caller, (ByteVec::from(command.to_vec()), (caller.from, session, sequence)))
}

/// Builds the RPCs that require membership: votes, replication, leadership transfer, proposals, read indexes and
/// membership changes.
pub(super) fn hostile_calls(caller: &Caller, callee: &Heartbeat, command: &[u8]) -> Vec<Call> {
    let (nothing, no_entries) = ([0_u8; 0], [0_u8; 0]);
    let leader: Vote = (FAR, caller.from, true);
    let candidate: Vote = (FAR, caller.from, false);
    let far: LogId = (FAR, caller.from, FAR);
    let append = frame((leader, callee.last_log_id, Some(far), no_entries));
    let snapshot = frame((caller, (leader, 100_000_u64)));
    vec![
        Call::new("Vote", caller, (candidate, Some(far), true)),
        Call::new("PreVote", caller, (candidate, Some(far), true)),
        Call { name: "Append", body: grpc(&[&frame((caller, nothing)), &append]) },
        Call { name: "Snapshot", body: grpc(&[&snapshot, &[0x5a; 100_000]]) },
        Call::new("TransferLeader", caller, (callee.vote, caller.to, callee.last_log_id)),
        propose(caller, command, FAR, 1),
        Call::new("ReadIndex", caller, nothing),
        Call::new("ChangeMembers", caller, MemberChange::Remove { node_id: caller.to, force: true }),
        Call::new("ChangeMembers", caller, MemberChange::StepDown { to: None }),
    ]
}

/// Encodes `value` after the format byte.
pub(super) fn frame<T: Encode<()>>(value: T) -> Vec<u8> {
    [vec![FRAME_FORMAT], minicbor::to_vec(value).unwrap()].concat()
}

/// Adds uncompressed, length-prefixed gRPC framing.
pub(super) fn grpc(messages: &[&[u8]]) -> Bytes {
    let mut body = BytesMut::new();
    for message in messages {
        body.put_u8(0);
        body.put_u32(u32::try_from(message.len()).unwrap());
        body.put_slice(message);
    }
    body.freeze()
}

/// Ensures that the other tests' RPCs are not rejected merely for a wrong encoding.
#[test]
fn encoding_matches_golden_vectors() {
    macro_rules! golden {
        ($name:literal) => {
            include_str!(concat!("../../../../../raft/tests/vectors/wire_", $name, "_1.hex")).trim()
        };
    }
    let boot = |disk, count, nonce| Boot { disk_id: [disk; 16], count, nonce };
    let caller = Caller {
        lineage: Some(LineageId([0x11; 16])),
        from: 1,
        boot: boot(0xd1, 4, 77),
        to: 2,
        to_boot: Some(boot(0xd2, 1, 300)),
    };
    let encode = |call: &Call| hex::encode(&call.body[5..]);
    let vote_request = ((4_u64, 2_u64, false), Some((3_u64, 1_u64, 42_u64)), true);
    assert_eq!(encode(&Call::new("ReadIndex", &caller, [0_u8; 0])), golden!("call"));
    assert_eq!(encode(&Call::new("Vote", &caller, vote_request)), golden!("vote_request"));
    assert_eq!(encode(&propose(&caller, b"command", 9, 5)), golden!("forwarded"));
    let removal = MemberChange::Remove { node_id: 4, force: true };
    assert_eq!(encode(&Call::new("ChangeMembers", &caller, removal)), golden!("member_remove"));
    let snapshot = ((3_u64, 1_u64, true), 100_000_000_u64);
    assert_eq!(encode(&Call::new("Snapshot", &caller, snapshot)), golden!("snapshot"));

    let decode_hex = |golden: &str| grpc(&[&hex::decode(golden).unwrap()]);
    let RpcResult::Completed(heartbeat) = read::<Heartbeat>(&decode_hex(golden!("beat"))) else {
        panic!("rejected")
    };
    assert_eq!(
        (heartbeat.node_id, heartbeat.vote, heartbeat.last_log_id),
        (2, (3, 1, true), Some((3, 1, 42)))
    );
    let rejected = read::<Anything>(&decode_hex(golden!("rejected_not_a_member")));
    assert_eq!(rejected, RpcResult::Rejected(Rejection::NotAMember(7)));
}
