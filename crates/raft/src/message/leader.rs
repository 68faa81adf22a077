//! Messages for requests that only the leader handles.

use bytes::Bytes;
use hyperion_vault_core::state::Origin;
use minicbor::{Decode, Encode};

use super::frame::impl_wire_message;

/// A command forwarded to the leader, which adds the timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ForwardedCommand {
    /// Encoded [`hyperion_vault_core::state::Command`].
    #[cbor(n(0), with = "command_bytes")]
    pub(crate) command: Bytes,
    #[n(1)]
    pub(crate) origin: Origin,
}

mod command_bytes {
    use bytes::Bytes;
    use minicbor::decode::{Decoder, Error as DecodeError};
    use minicbor::encode::{Encoder, Error as EncodeError, Write};

    pub(super) fn encode<C, W: Write>(
        command: &Bytes,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        e.bytes(command)?.ok()
    }

    pub(super) fn decode<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<Bytes, DecodeError> {
        d.bytes().map(Bytes::copy_from_slice)
    }
}

/// The response to a leader-only request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum LeaderResponse<T> {
    #[n(0)]
    Done(#[n(0)] T),
    /// The target is not the leader, so the request had no effect.
    #[n(1)]
    NotLeader {
        #[n(0)]
        leader: Option<u64>,
    },
    /// A temporary failure. The outcome is unknown.
    #[n(2)]
    Unavailable(#[n(0)] String),
    /// The leader refused the request for the given reason.
    #[n(3)]
    Refused(#[n(0)] String),
}

impl_wire_message!(ForwardedCommand, LeaderResponse<u64>);
