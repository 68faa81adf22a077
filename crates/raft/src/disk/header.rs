//! The first record of each file: the node and the disk that it belongs to, and its format.
//!
//! Bytes: 8 of magic, the format version as `u32` little-endian, then the [`DiskIdentity`] as a stored record.
//! Magic and version keep this place and shape in all formats to come.

use minicbor::{Decode, Encode};
use redb::{Database, ReadableDatabase, TableDefinition, WriteTransaction};

use super::{DataDirError, DatabaseFile};
use crate::encoding::{RecordError, Stored};
use crate::fault::Fault;

const MAGIC_BYTES: usize = 8;
const LOG_MAGIC: [u8; MAGIC_BYTES] = *b"hv-log\r\n";
const STATE_MAGIC: [u8; MAGIC_BYTES] = *b"hv-sta\r\n";

/// Facts of this node, in the state and in a log of format 1: small records by name.
pub(crate) const NODE_TABLE: TableDefinition<&str, &[u8]> = TableDefinition::new("node");
const HEADER_KEY: &str = "header";

/// The node and the disk that a file belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct DiskIdentity {
    #[n(0)]
    pub(crate) node_id: u64,
    /// Drawn once for the pair of files, so that files of different disks are not taken together.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) disk_id: [u8; 16],
}

impl Stored for DiskIdentity {
    type Record = DiskIdentity;
    const NAME: &'static str = "header";
    const KIND: u32 = 6;

    fn to_record(&self) -> DiskIdentity {
        *self
    }

    fn from_record(record: DiskIdentity) -> Result<DiskIdentity, &'static str> {
        Ok(record)
    }
}

/// The latest format of a file. Format 1 of the log was a redb database, as the state still is.
fn format(file: DatabaseFile) -> u32 {
    match file {
        DatabaseFile::Log => 2,
        DatabaseFile::State => 1,
    }
}

fn magic(file: DatabaseFile) -> [u8; MAGIC_BYTES] {
    match file {
        DatabaseFile::Log => LOG_MAGIC,
        DatabaseFile::State => STATE_MAGIC,
    }
}

pub(crate) fn encode(file: DatabaseFile, identity: &DiskIdentity) -> Result<Vec<u8>, RecordError> {
    let mut bytes = magic(file).to_vec();
    bytes.extend_from_slice(&format(file).to_le_bytes());
    bytes.extend_from_slice(&identity.store(0)?);
    Ok(bytes)
}

pub(crate) fn decode(file: DatabaseFile, bytes: &[u8]) -> Result<DiskIdentity, DataDirError> {
    let foreign = DataDirError::Foreign { file };
    let Some((found, rest)) = bytes.split_first_chunk::<MAGIC_BYTES>() else { return Err(foreign) };
    if *found != magic(file) {
        return Err(foreign);
    }
    let Some((version, identity)) = rest.split_first_chunk() else { return Err(foreign) };
    let version = u32::from_le_bytes(*version);
    if version > format(file) {
        return Err(DataDirError::Newer { file, found: version, supported: format(file) });
    }
    DiskIdentity::load(identity, 0)
        .map_err(|damaged| DataDirError::Damaged { file, reason: damaged.to_string() })
}

/// The identity in a database; absent in one that holds nothing yet.
pub(crate) fn read(database: &Database, file: DatabaseFile) -> Result<Option<DiskIdentity>, DataDirError> {
    let unreadable = |error: redb::Error| DataDirError::Unreadable { file, reason: error.to_string() };
    let transaction = database.begin_read().map_err(|error| unreadable(error.into()))?;
    if transaction.list_tables().map_err(|error| unreadable(error.into()))?.next().is_none() {
        return Ok(None);
    }
    let table = transaction.open_table(NODE_TABLE).map_err(|_| DataDirError::Foreign { file })?;
    match table.get(HEADER_KEY).map_err(|error| unreadable(error.into()))? {
        Some(bytes) => decode(file, bytes.value()).map(Some),
        None => Err(DataDirError::Foreign { file }),
    }
}

/// Writes the header of a new state, in the transaction that makes its tables.
pub(crate) fn write(transaction: &WriteTransaction, identity: &DiskIdentity) -> Result<(), Fault> {
    let mut table = transaction.open_table(NODE_TABLE).map_err(Fault::state)?;
    let header = encode(DatabaseFile::State, identity).map_err(|error| Fault::State(error.to_string()))?;
    table.insert(HEADER_KEY, header.as_slice()).map_err(Fault::state)?;
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests {
    use super::*;

    const IDENTITY: DiskIdentity = DiskIdentity { node_id: 3, disk_id: *b"0123456789abcdef" };

    #[test]
    fn headers_are_these_bytes() {
        let log = include_str!("../../tests/vectors/log_header_2.hex").trim();
        let state = include_str!("../../tests/vectors/state_header_1.hex").trim();
        assert_eq!(hex::encode(encode(DatabaseFile::Log, &IDENTITY).unwrap()), log);
        assert_eq!(hex::encode(encode(DatabaseFile::State, &IDENTITY).unwrap()), state);
        assert_eq!(decode(DatabaseFile::Log, &hex::decode(log).unwrap()).unwrap(), IDENTITY);
        assert_eq!(decode(DatabaseFile::State, &hex::decode(state).unwrap()).unwrap(), IDENTITY);
    }

    #[test]
    fn the_header_of_a_log_of_format_1_is_still_read() {
        let log = hex::decode(include_str!("../../tests/vectors/log_header_1.hex").trim()).unwrap();
        assert_eq!(decode(DatabaseFile::Log, &log).unwrap(), IDENTITY);
    }

    #[test]
    fn one_file_is_not_taken_for_the_other() {
        let state = encode(DatabaseFile::State, &IDENTITY).unwrap();
        assert!(matches!(decode(DatabaseFile::Log, &state), Err(DataDirError::Foreign { .. })));
    }

    #[test]
    fn a_later_format_is_refused_by_number() {
        let mut later = encode(DatabaseFile::Log, &IDENTITY).unwrap();
        later[MAGIC_BYTES] = 3;
        let refusal = decode(DatabaseFile::Log, &later).unwrap_err();
        assert!(matches!(refusal, DataDirError::Newer { found: 3, supported: 2, .. }), "{refusal}");
    }

    #[test]
    fn a_damaged_identity_is_refused() {
        let mut damaged = encode(DatabaseFile::Log, &IDENTITY).unwrap();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(matches!(decode(DatabaseFile::Log, &damaged), Err(DataDirError::Damaged { .. })));
    }
}
