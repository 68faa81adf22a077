//! Encoding of append requests and responses.

use minicbor::decode::{Decode, Decoder, Error as DecodeError};
use minicbor::encode::{Encode, Encoder, Error as EncodeError, Write};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, ConflictHint};

use super::frame::WireMessage;
use crate::encoding::{LogIdRecord, Stored, VoteRecord};
use crate::limits::MESSAGE_ENTRIES_MAX;
use crate::types::{Entry, LogId, TypeConfig, Vote, is_within};

/// openraft sends at most eight.
const HINT_LOG_IDS_MAX: usize = 64;

#[derive(minicbor::Encode, minicbor::Decode)]
pub(crate) struct AppendRecord {
    #[n(0)]
    vote: VoteRecord,
    #[n(1)]
    prev_log_id: Option<LogIdRecord>,
    #[n(2)]
    leader_commit: Option<LogIdRecord>,
    #[n(3)]
    entries: Entries,
}

/// Entries use their checksummed storage encoding for end-to-end integrity. The checksum is seeded with index 0.
struct Entries(Vec<Entry>);

impl<C> Encode<C> for Entries {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), EncodeError<W::Error>> {
        e.array(self.0.len() as u64)?;
        for entry in &self.0 {
            e.bytes(&entry.store(0).map_err(EncodeError::message)?)?;
        }
        Ok(())
    }
}

impl<'b, C> Decode<'b, C> for Entries {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Entries, DecodeError> {
        let count = d.array()?.filter(|count| *count <= MESSAGE_ENTRIES_MAX);
        let count = count.ok_or_else(|| DecodeError::message("invalid entry count"))?;
        let entry = |_| Entry::load(d.bytes()?, 0).map_err(|damaged| DecodeError::message(damaged.reason));
        (0..count).map(entry).collect::<Result<_, _>>().map(Entries)
    }
}

impl WireMessage for AppendEntriesRequest<TypeConfig> {
    type Record = AppendRecord;

    fn into_record(self) -> AppendRecord {
        AppendRecord {
            vote: self.vote.to_record(),
            prev_log_id: self.prev_log_id.as_ref().map(LogIdRecord::from),
            leader_commit: self.leader_commit.as_ref().map(LogIdRecord::from),
            entries: Entries(self.entries),
        }
    }

    fn from_record(record: AppendRecord) -> Result<Self, &'static str> {
        let entries = record.entries.0;
        let prev_log_id: Option<LogId> = record.prev_log_id.map(Into::into);
        // openraft panics on non-consecutive entries.
        let first = prev_log_id.map_or(0, |id| id.index.saturating_add(1));
        if !entries.iter().map(|entry| entry.log_id.index).eq((first..u64::MAX).take(entries.len())) {
            return Err("non-consecutive entries");
        }
        let vote = Vote::from_record(record.vote)?;
        let leader_commit = record.leader_commit.map(Into::into);
        let ids = prev_log_id.iter().chain(entries.iter().map(|entry| &entry.log_id));
        if !vote.committed
            || !ids.clone().is_sorted()
            || !ids.chain(&leader_commit).all(|id| is_within(id, &vote))
        {
            return Err("append is inconsistent with the sender's vote");
        }
        Ok(AppendEntriesRequest { vote, prev_log_id, leader_commit, entries })
    }
}

#[derive(minicbor::Encode, minicbor::Decode)]
pub(crate) enum AppendResultRecord {
    /// The last entry of the append, or the one before it if it had none.
    #[n(0)]
    Matching(#[n(0)] Option<LogIdRecord>),
    /// The missing entry, and samples of the follower's log that spare the leader a search. Older releases omit and
    /// ignore the samples.
    #[n(1)]
    Conflict(#[n(0)] LogIdRecord, #[n(1)] Option<Vec<LogIdRecord>>),
    #[n(2)]
    HigherVote(#[n(0)] VoteRecord),
}

impl WireMessage for AppendResult<TypeConfig> {
    type Record = AppendResultRecord;

    fn into_record(self) -> AppendResultRecord {
        match self {
            Ok(matching) => AppendResultRecord::Matching(matching.as_ref().map(LogIdRecord::from)),
            Err(AppendError::Conflict { log_id, hint }) => {
                let samples = hint.map(|hint| hint.log_ids.iter().map(LogIdRecord::from).collect());
                AppendResultRecord::Conflict((&log_id).into(), samples)
            }
            Err(AppendError::HigherVote(vote)) => AppendResultRecord::HigherVote(vote.to_record()),
        }
    }

    fn from_record(record: AppendResultRecord) -> Result<Self, &'static str> {
        Ok(match record {
            AppendResultRecord::Matching(matching) => Ok(matching.map(Into::into)),
            AppendResultRecord::Conflict(at, samples) => Err(AppendError::Conflict {
                log_id: at.into(),
                hint: samples.map(conflict_hint).transpose()?,
            }),
            AppendResultRecord::HigherVote(vote) => Err(AppendError::HigherVote(Vote::from_record(vote)?)),
        })
    }
}

fn conflict_hint(samples: Vec<LogIdRecord>) -> Result<ConflictHint<TypeConfig>, &'static str> {
    let log_ids: Vec<LogId> = samples.into_iter().map(Into::into).collect();
    if log_ids.len() > HINT_LOG_IDS_MAX || !log_ids.is_sorted_by_key(|id| id.index) {
        return Err("invalid conflict hint");
    }
    Ok(ConflictHint::new(log_ids))
}
