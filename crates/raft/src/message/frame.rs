//! Frame encoding and decoding.

use bytes::Bytes;
use minicbor::{Decode, Decoder, Encode};

use super::{Caller, Rejection};

/// Frame format 1: CBOR by `minicbor`.
pub(super) const FRAME_FORMAT: u8 = 1;

/// Converts a message to and from a record with a stable wire encoding.
pub(crate) trait WireMessage: Sized {
    type Record: Encode<()> + for<'b> Decode<'b, ()>;

    fn into_record(self) -> Self::Record;
    fn from_record(record: Self::Record) -> Result<Self, &'static str>;
}

/// Implements `WireMessage` for types that are encoded directly.
macro_rules! impl_wire_message {
    ($($message:ty),+ $(,)?) => {
        $(
            impl $crate::message::frame::WireMessage for $message {
                type Record = $message;

                fn into_record(self) -> $message {
                    self
                }

                fn from_record(record: $message) -> Result<$message, &'static str> {
                    Ok(record)
                }
            }
        )+
    };
}
pub(super) use impl_wire_message;

impl_wire_message!(());

/// A frame can't be decoded or encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct FrameError(pub(crate) &'static str);

/// A response frame is malformed or contains a rejection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ResponseError {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Unreadable(#[from] FrameError),
}

#[derive(Encode, Decode)]
struct CallRecord<T> {
    #[n(0)]
    caller: Caller,
    #[n(1)]
    body: T,
}

#[derive(Encode, Decode)]
enum ResponseRecord<T> {
    #[n(0)]
    Accepted(#[n(0)] T),
    #[n(1)]
    Rejected(#[n(0)] Rejection),
}

/// Encodes the first frame of a call, which is the only one in a unary call.
pub(crate) fn call<T: WireMessage>(caller: Caller, body: T) -> Result<Bytes, FrameError> {
    encode(&CallRecord { caller, body: body.into_record() })
}

pub(crate) fn read_call<T: WireMessage>(frame: &[u8]) -> Result<(Caller, T), FrameError> {
    let record: CallRecord<T::Record> = decode(frame)?;
    Ok((record.caller, T::from_record(record.body).map_err(FrameError)?))
}

pub(crate) fn response<T: WireMessage>(response: Result<T, Rejection>) -> Result<Bytes, FrameError> {
    encode(&match response {
        Ok(body) => ResponseRecord::Accepted(body.into_record()),
        Err(rejection) => ResponseRecord::Rejected(rejection),
    })
}

pub(crate) fn read_response<T: WireMessage>(frame: &[u8]) -> Result<T, ResponseError> {
    match decode::<ResponseRecord<T::Record>>(frame)? {
        ResponseRecord::Accepted(body) => Ok(T::from_record(body).map_err(FrameError)?),
        ResponseRecord::Rejected(rejection) => Err(rejection.into()),
    }
}

/// Encodes a subsequent frame of a streaming call.
pub(crate) fn message<T: WireMessage>(message: T) -> Result<Bytes, FrameError> {
    encode(&message.into_record())
}

pub(crate) fn read_message<T: WireMessage>(frame: &[u8]) -> Result<T, FrameError> {
    T::from_record(decode(frame)?).map_err(FrameError)
}

fn encode<T: Encode<()>>(record: &T) -> Result<Bytes, FrameError> {
    let mut frame = vec![FRAME_FORMAT];
    minicbor::encode(record, &mut frame).map_err(|_| FrameError("failed to encode a frame"))?;
    Ok(Bytes::from(frame))
}

fn decode<'b, T: Decode<'b, ()>>(frame: &'b [u8]) -> Result<T, FrameError> {
    match frame.split_first() {
        Some((&FRAME_FORMAT, cbor)) => {
            let mut decoder = Decoder::new(cbor);
            let record = decoder.decode().map_err(|_| FrameError("unreadable frame"))?;
            if decoder.position() == cbor.len() {
                Ok(record)
            } else {
                Err(FrameError("trailing bytes after the frame"))
            }
        }
        Some(_) => Err(FrameError("unknown frame format")),
        None => Err(FrameError("empty frame")),
    }
}
