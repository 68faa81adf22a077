//! Encoding of the snapshot transfer header and response.

use minicbor::{Decode, Encode};
use openraft::raft::SnapshotResponse;

use super::frame::WireMessage;
use crate::encoding::{Stored, VoteRecord};
use crate::types::{TypeConfig, Vote};

/// Precedes the chunks of a snapshot file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SnapshotHeader {
    /// The vote of the leader that sends it.
    pub(crate) vote: Vote,
    /// Length of the file.
    pub(crate) bytes: u64,
}

#[derive(Encode, Decode)]
pub(crate) struct SnapshotHeaderRecord {
    #[n(0)]
    vote: VoteRecord,
    #[n(1)]
    bytes: u64,
}

impl WireMessage for SnapshotHeader {
    type Record = SnapshotHeaderRecord;

    fn into_record(self) -> SnapshotHeaderRecord {
        SnapshotHeaderRecord { vote: self.vote.to_record(), bytes: self.bytes }
    }

    fn from_record(record: SnapshotHeaderRecord) -> Result<SnapshotHeader, &'static str> {
        let vote = Vote::from_record(record.vote)?;
        if !vote.committed {
            return Err("the snapshot sender is not a leader");
        }
        Ok(SnapshotHeader { vote, bytes: record.bytes })
    }
}

#[derive(Encode, Decode)]
pub(crate) struct SnapshotResponseRecord {
    #[n(0)]
    vote: VoteRecord,
}

impl WireMessage for SnapshotResponse<TypeConfig> {
    type Record = SnapshotResponseRecord;

    fn into_record(self) -> SnapshotResponseRecord {
        SnapshotResponseRecord { vote: self.vote.to_record() }
    }

    fn from_record(record: SnapshotResponseRecord) -> Result<Self, &'static str> {
        Ok(SnapshotResponse::new(Vote::from_record(record.vote)?))
    }
}
