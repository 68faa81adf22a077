//! Encoding of log IDs: term, leader and index.

use minicbor::{Decode, Decoder, Encode, decode};

use super::Stored;
use crate::types::{CommittedLeaderId, LogId};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LogIdRecord {
    #[n(0)]
    term: u64,
    #[n(1)]
    leader: u64,
    #[cbor(n(2), decode_with = "decode_index")]
    index: u64,
}

/// Rejects `u64::MAX`, because openraft adds one to an index without checking for overflow.
fn decode_index<C>(decoder: &mut Decoder<'_>, _: &mut C) -> Result<u64, decode::Error> {
    match decoder.u64()? {
        u64::MAX => Err(decode::Error::message("log index out of range")),
        index => Ok(index),
    }
}

impl From<&LogId> for LogIdRecord {
    fn from(id: &LogId) -> LogIdRecord {
        LogIdRecord { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(record: LogIdRecord) -> LogId {
        let leader_id = CommittedLeaderId { term: record.term, node_id: record.leader };
        LogId { leader_id, index: record.index }
    }
}

impl Stored for LogId {
    type Record = LogIdRecord;
    const NAME: &'static str = "log id";
    const KIND: u32 = 1;

    fn to_record(&self) -> LogIdRecord {
        self.into()
    }

    fn from_record(record: LogIdRecord) -> Result<LogId, &'static str> {
        Ok(record.into())
    }
}
