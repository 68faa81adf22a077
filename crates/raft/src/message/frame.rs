//! Frames: how each message becomes bytes, and is read back.

use bytes::Bytes;
use minicbor::{Decode, Decoder, Encode};

use super::{Caller, Rejection};

/// Frame format 1: CBOR by `minicbor`.
pub(super) const FRAME_FORMAT: u8 = 1;

/// A message, and the record with a stable encoding that it is sent as.
pub(crate) trait WireMessage: Sized {
    type Record: Encode<()> + for<'b> Decode<'b, ()>;

    fn into_record(self) -> Self::Record;
    fn from_record(record: Self::Record) -> Result<Self, &'static str>;
}

/// For messages that are their own records.
macro_rules! sent_as_it_is {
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
pub(super) use sent_as_it_is;

sent_as_it_is!(());

/// A frame can't be decoded or encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct FrameError(pub(crate) &'static str);

/// A frame that should hold an answer holds none.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AnswerError {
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
enum AnswerRecord<T> {
    #[n(0)]
    Answered(#[n(0)] T),
    #[n(1)]
    Rejected(#[n(0)] Rejection),
}

/// The first frame of a call; the only one of most.
pub(crate) fn call<T: WireMessage>(caller: Caller, body: T) -> Result<Bytes, FrameError> {
    encode(&CallRecord { caller, body: body.into_record() })
}

pub(crate) fn read_call<T: WireMessage>(frame: &[u8]) -> Result<(Caller, T), FrameError> {
    let record: CallRecord<T::Record> = decode(frame)?;
    Ok((record.caller, T::from_record(record.body).map_err(FrameError)?))
}

pub(crate) fn answer<T: WireMessage>(answer: Result<T, Rejection>) -> Result<Bytes, FrameError> {
    encode(&match answer {
        Ok(body) => AnswerRecord::Answered(body.into_record()),
        Err(rejection) => AnswerRecord::Rejected(rejection),
    })
}

pub(crate) fn read_answer<T: WireMessage>(frame: &[u8]) -> Result<T, AnswerError> {
    match decode::<AnswerRecord<T::Record>>(frame)? {
        AnswerRecord::Answered(body) => Ok(T::from_record(body).map_err(FrameError)?),
        AnswerRecord::Rejected(rejection) => Err(rejection.into()),
    }
}

/// A frame that follows the first.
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
            if decoder.position() == cbor.len() { Ok(record) } else { Err(FrameError("bytes after a frame")) }
        }
        Some(_) => Err(FrameError("unknown frame format")),
        None => Err(FrameError("empty frame")),
    }
}
