//! Encoding of the Raft vote.

use minicbor::{Decode, Encode};

use super::Stored;
use crate::types::Vote;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct VoteRecord {
    #[n(0)]
    term: u64,
    #[n(1)]
    candidate: u64,
    #[n(2)]
    granted_by_quorum: bool,
}

impl Stored for Vote {
    type Record = VoteRecord;
    const NAME: &'static str = "vote";
    const KIND: u32 = 2;

    fn to_record(&self) -> VoteRecord {
        VoteRecord {
            term: self.leader_id.term,
            candidate: self.leader_id.node_id,
            granted_by_quorum: self.committed,
        }
    }

    fn from_record(record: VoteRecord) -> Result<Vote, &'static str> {
        let make = if record.granted_by_quorum { Vote::new_committed } else { Vote::new };
        Ok(make(record.term, record.candidate))
    }
}
