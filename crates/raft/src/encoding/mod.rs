//! On-disk record formats. openraft's own serialization is never stored, because it changes between versions.
//!
//! A record is a format byte, CBOR with explicit field indices, and an XXH3-64 checksum of both. The checksum is
//! seeded with the record's kind and index, so misplaced records are detected too. Any change other than a new
//! optional field needs a new format number. Golden vectors are in `tests/vectors/`.

mod boot_count;
mod entry;
pub(crate) mod fuzzing;
mod lineage_id;
mod log_id;
mod membership;
mod row;
mod snapshot_meta;
mod vote;

pub(crate) use boot_count::BootCount;
pub(crate) use log_id::LogIdRecord;
pub(crate) use row::{DamagedRow, verify_row};
pub(crate) use vote::VoteRecord;

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Record format 1: CBOR by `minicbor`, checksum XXH3-64, little-endian.
const RECORD_FORMAT: u8 = 1;
const CHECKSUM_BYTES: usize = 8;

/// An error encoding or decoding a stored record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("damaged {record}: {reason}")]
pub(crate) struct RecordError {
    pub(crate) record: &'static str,
    pub(crate) reason: &'static str,
}

/// A value with a stable on-disk encoding. `NAME` appears in error messages.
pub(crate) trait Stored: Sized {
    type Record: Encode<()> + for<'b> Decode<'b, ()>;
    const NAME: &'static str;
    /// Part of the checksum seed. Unique per record type, and never reused.
    const KIND: u32;

    fn to_record(&self) -> Self::Record;
    fn from_record(record: Self::Record) -> Result<Self, &'static str>;

    /// The buffer size to allocate for the encoded record.
    fn estimated_bytes(&self) -> usize {
        0
    }

    /// Encodes the record. `index` is the log index for entries, and 0 for other records.
    fn store(&self, index: u64) -> Result<Vec<u8>, RecordError> {
        let mut bytes = Vec::with_capacity(self.estimated_bytes());
        self.store_into(index, &mut bytes)?;
        Ok(bytes)
    }

    /// Appends the encoded record to `bytes`, and returns its length.
    fn store_into(&self, index: u64, bytes: &mut Vec<u8>) -> Result<usize, RecordError> {
        let start = bytes.len();
        bytes.push(RECORD_FORMAT);
        minicbor::encode(self.to_record(), &mut *bytes)
            .map_err(|_| RecordError { record: Self::NAME, reason: "record can't be encoded" })?;
        let sum = xxh3_64_with_seed(bytes.get(start..).unwrap_or_default(), seed(Self::KIND, index));
        bytes.extend_from_slice(&sum.to_le_bytes());
        Ok(bytes.len().saturating_sub(start))
    }

    fn load(bytes: &[u8], index: u64) -> Result<Self, RecordError> {
        let damaged = |reason| RecordError { record: Self::NAME, reason };
        let (body, sum) = bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(damaged("too short"))?;
        if u64::from_le_bytes(*sum) != xxh3_64_with_seed(body, seed(Self::KIND, index)) {
            return Err(damaged("checksum mismatch"));
        }
        let (format, cbor) = body.split_first().ok_or(damaged("too short"))?;
        if *format != RECORD_FORMAT {
            return Err(damaged("unknown record format"));
        }
        let record = minicbor::decode(cbor).map_err(|_| damaged("unreadable record"))?;
        Self::from_record(record).map_err(damaged)
    }
}

fn seed(kind: u32, index: u64) -> u64 {
    (u64::from(kind) << 56) ^ index
}

#[cfg(test)]
mod golden_tests;
