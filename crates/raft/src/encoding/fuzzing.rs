//! Checksum repair for mutated records.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Stored, seed};

/// Overwrites the end of `record` with the checksum of the bytes before it.
pub(crate) fn repair_record<T: Stored>(record: &mut [u8], index: u64) {
    if let Some((body, checksum)) = record.split_last_chunk_mut() {
        *checksum = xxh3_64_with_seed(body, seed(T::KIND, index)).to_le_bytes();
    }
}
