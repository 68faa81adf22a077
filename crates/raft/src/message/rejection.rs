//! Reasons for rejecting a peer's request.

use minicbor::{Decode, Encode};

/// The request was rejected without being processed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("the certificate does not belong to node {claimed}")]
    #[n(0)]
    Certificate {
        #[n(0)]
        claimed: u64,
    },
    #[error("this is node {actual}, not node {target}")]
    #[n(1)]
    OtherNode {
        #[n(0)]
        actual: u64,
        #[n(1)]
        target: u64,
    },
    /// The target has restarted, possibly on another disk. The caller must send a heartbeat first.
    #[error("request targets a different boot of this node")]
    #[n(2)]
    OtherBoot,
    #[error("this node belongs to another cluster, or to this one before it was recovered")]
    #[n(3)]
    OtherLineage,
    #[error("node {0} is not a member")]
    #[n(4)]
    NotAMember(#[n(0)] u64),
    #[error("the disk of node {0} does not match its membership record")]
    #[n(5)]
    OtherDisk(#[n(0)] u64),
    /// The request is invalid or too large. The caller discards the reason when decoding.
    #[error("malformed request: {0}")]
    #[n(6)]
    Malformed(#[cbor(n(0), with = "malformed_reason")] StaticStr),
    #[error("this node has halted")]
    #[n(7)]
    Halted,
    #[error("this node can't store the snapshot; check its disk space")]
    #[n(8)]
    DiskFull,
}

/// The alias stops the derived decoder from borrowing the string from the frame.
type StaticStr = &'static str;

/// The reason is sent but replaced on decoding, so a node never logs a peer's text here.
mod malformed_reason {
    use minicbor::decode::{Decoder, Error as DecodeError};
    use minicbor::encode::{Encoder, Error as EncodeError, Write};

    use super::StaticStr;

    const REMOTE_REASON: StaticStr = "the callee can't read it";

    pub(super) fn encode<C, W: Write>(
        reason: &StaticStr,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        e.str(reason)?.ok()
    }

    pub(super) fn decode<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<StaticStr, DecodeError> {
        d.str().map(|_| REMOTE_REASON)
    }
}
