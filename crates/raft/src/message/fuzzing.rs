//! Fuzz entry point for peer frames.
#![allow(clippy::unwrap_used, reason = "a panic reports a finding")]

use bytes::Bytes;
use minicbor::Decoder;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};

use super::frame::{self, ResponseError, WireMessage};
use super::{
    AppRequest, AppResponse, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange,
    MemberChangeResponse, SnapshotHeader,
};
use crate::encoding::fuzzing::repair_record;
use crate::types::{Entry, TypeConfig};

/// Decodes `input` as every message type, and returns whether any accepted it.
pub fn check(input: &[u8]) -> bool {
    let mut input = input.to_vec();
    repair_entries(&mut input);
    let codecs = [
        append,
        request::<()>,
        request::<VoteRequest<TypeConfig>>,
        request::<TransferLeaderRequest<TypeConfig>>,
        request::<ForwardedCommand>,
        request::<MemberChange>,
        request::<SnapshotHeader>,
        request::<AppRequest>,
        response::<()>,
        response::<HeartbeatResponse>,
        response::<VoteResponse<TypeConfig>>,
        response::<TransferLeaderResponse<TypeConfig>>,
        response::<AppendResult<TypeConfig>>,
        response::<SnapshotResponse<TypeConfig>>,
        response::<LeaderResponse<u64>>,
        response::<MemberChangeResponse>,
        response::<AppResponse>,
    ];
    let mut is_accepted = false;
    for reencode in codecs {
        let Some(encoded) = reencode(&input) else { continue };
        assert_eq!(reencode(&encoded).as_ref(), Some(&encoded), "a round trip changed the message");
        assert_eq!(reencode(&[&encoded[..], &[0]].concat()), None, "accepted a trailing byte");
        assert_eq!(reencode(encoded.split_last().unwrap().1), None, "accepted a truncated frame");
        is_accepted = true;
    }
    is_accepted
}

fn request<T: WireMessage>(input: &[u8]) -> Option<Bytes> {
    let (caller, body) = frame::read_call::<T>(input).ok()?;
    Some(frame::call(caller, body).unwrap())
}

fn response<T: WireMessage>(input: &[u8]) -> Option<Bytes> {
    let response = match frame::read_response::<T>(input) {
        Ok(body) => Ok(body),
        Err(ResponseError::Rejected(rejection)) => Err(rejection),
        Err(ResponseError::Unreadable(_)) => return None,
    };
    Some(frame::response(response).unwrap())
}

/// Also asserts the preconditions of openraft, which panics if they don't hold.
fn append(input: &[u8]) -> Option<Bytes> {
    let request: AppendEntriesRequest<TypeConfig> = frame::read_message(input).ok()?;
    let mut next = request.prev_log_id.map_or(0, |id| id.index.strict_add(1));
    for entry in &request.entries {
        assert_eq!(entry.log_id.index, next);
        assert!(entry.log_id.leader_id.term <= request.vote.leader_id.term);
        next = next.strict_add(1);
    }
    Some(frame::message(request).unwrap())
}

/// Repairs entry checksums for as long as `frame` has the layout of an append request.
fn repair_entries(frame: &mut [u8]) -> Option<()> {
    const FIELDS_BEFORE_ENTRIES: usize = 3;
    let original = frame.to_vec();
    let mut decoder = Decoder::new(&original);
    decoder.set_position(1);
    decoder.array().ok()?;
    for _ in 0..FIELDS_BEFORE_ENTRIES {
        decoder.skip().ok()?;
    }
    for _ in 0..decoder.array().ok()?? {
        let length = decoder.bytes().ok()?.len();
        repair_record::<Entry>(frame.get_mut(decoder.position() - length..decoder.position())?, 0);
    }
    Some(())
}
