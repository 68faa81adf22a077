//! Encoding of vote and leadership transfer messages.

use minicbor::{Decode, Encode};
use openraft::raft::{
    TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};

use super::frame::WireMessage;
use crate::encoding::{LogIdRecord, Stored, VoteRecord};
use crate::types::{LogId, TypeConfig, Vote};

#[derive(Encode, Decode)]
pub(crate) struct VoteRequestRecord {
    #[n(0)]
    vote: VoteRecord,
    #[n(1)]
    last_log_id: Option<LogIdRecord>,
    /// Asks the voter to ignore its leader's lease. The wire format does not name that leader, so a decoded request holds
    /// the candidate's vote until the voter substitutes its own.
    #[n(2)]
    leadership_transfer: bool,
}

impl WireMessage for VoteRequest<TypeConfig> {
    type Record = VoteRequestRecord;

    fn into_record(self) -> VoteRequestRecord {
        VoteRequestRecord {
            vote: self.vote.to_record(),
            last_log_id: log_id_record(self.last_log_id),
            leadership_transfer: self.leadership_transfer_from.is_some(),
        }
    }

    fn from_record(record: VoteRequestRecord) -> Result<Self, &'static str> {
        let vote = Vote::from_record(record.vote)?;
        Ok(VoteRequest {
            vote,
            last_log_id: record.last_log_id.map(Into::into),
            leadership_transfer_from: record.leadership_transfer.then_some(vote),
        })
    }
}

#[derive(Encode, Decode)]
pub(crate) struct VoteResponseRecord {
    #[n(0)]
    vote: VoteRecord,
    #[n(1)]
    granted: bool,
    #[n(2)]
    last_log_id: Option<LogIdRecord>,
}

impl WireMessage for VoteResponse<TypeConfig> {
    type Record = VoteResponseRecord;

    fn into_record(self) -> VoteResponseRecord {
        VoteResponseRecord {
            vote: self.vote.to_record(),
            granted: self.vote_granted,
            last_log_id: log_id_record(self.last_log_id),
        }
    }

    fn from_record(record: VoteResponseRecord) -> Result<Self, &'static str> {
        Ok(VoteResponse {
            vote: Vote::from_record(record.vote)?,
            vote_granted: record.granted,
            last_log_id: record.last_log_id.map(Into::into),
        })
    }
}

#[derive(Encode, Decode)]
pub(crate) struct TransferRequestRecord {
    #[n(0)]
    from_leader: VoteRecord,
    #[n(1)]
    to_node_id: u64,
    /// The entry that the successor's log must contain.
    #[n(2)]
    last_log_id: Option<LogIdRecord>,
}

impl WireMessage for TransferLeaderRequest<TypeConfig> {
    type Record = TransferRequestRecord;

    fn into_record(self) -> TransferRequestRecord {
        TransferRequestRecord {
            from_leader: self.from_leader().to_record(),
            to_node_id: *self.to_node_id(),
            last_log_id: self.last_log_id().map(LogIdRecord::from),
        }
    }

    fn from_record(record: TransferRequestRecord) -> Result<Self, &'static str> {
        let from_leader = Vote::from_record(record.from_leader)?;
        Ok(TransferLeaderRequest::new(from_leader, record.to_node_id, record.last_log_id.map(Into::into)))
    }
}

#[derive(Encode, Decode)]
pub(crate) enum TransferResponseRecord {
    #[n(0)]
    Accepted,
    #[n(1)]
    VoteChanged {
        #[n(0)]
        expected: VoteRecord,
        #[n(1)]
        actual: VoteRecord,
    },
    #[n(2)]
    LogNotFlushed {
        #[n(0)]
        expected: Option<LogIdRecord>,
        #[n(1)]
        actual: Option<LogIdRecord>,
    },
}

impl WireMessage for TransferLeaderResponse<TypeConfig> {
    type Record = TransferResponseRecord;

    fn into_record(self) -> TransferResponseRecord {
        match self {
            Ok(()) => TransferResponseRecord::Accepted,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                TransferResponseRecord::VoteChanged {
                    expected: expected.to_record(),
                    actual: actual.to_record(),
                }
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                TransferResponseRecord::LogNotFlushed {
                    expected: log_id_record(expected),
                    actual: log_id_record(actual),
                }
            }
        }
    }

    fn from_record(record: TransferResponseRecord) -> Result<Self, &'static str> {
        Ok(match record {
            TransferResponseRecord::Accepted => Ok(()),
            TransferResponseRecord::VoteChanged { expected, actual } => {
                Err(TransferLeaderError::VoteChanged {
                    expected: Vote::from_record(expected)?,
                    actual: Vote::from_record(actual)?,
                })
            }
            TransferResponseRecord::LogNotFlushed { expected, actual } => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: expected.map(Into::into),
                    actual: actual.map(Into::into),
                })
            }
        })
    }
}

fn log_id_record(id: Option<LogId>) -> Option<LogIdRecord> {
    id.as_ref().map(LogIdRecord::from)
}
