//! The log file's first sector. It is written last during creation and never modified.

use redb::StorageBackend;

use super::segments::io_fault;
use crate::disk::header::{self, DiskIdentity};
use crate::disk::{DataDirError, DatabaseFile};
use crate::fault::Fault;

/// Sector writes are atomic. The sector starts with the header and ends with a byte that holds its length.
const SECTOR_BYTES: usize = 512;

/// Reads the disk identity. Returns `None` if the log was never fully created.
pub(super) fn read(storage: &dyn StorageBackend) -> Result<Option<DiskIdentity>, DataDirError> {
    let mut sector = [0; SECTOR_BYTES];
    if storage.len().map_err(io_fault)? < SECTOR_BYTES as u64 {
        return Ok(None);
    }
    storage.read(0, &mut sector).map_err(io_fault)?;
    if sector == [0; SECTOR_BYTES] {
        return Ok(None);
    }
    let length = sector.last().copied().map_or(0, usize::from);
    header::decode(DatabaseFile::Log, sector.get(..length).unwrap_or(&sector)).map(Some)
}

/// Writes and syncs the header.
pub(super) fn write(storage: &dyn StorageBackend, identity: &DiskIdentity) -> Result<(), Fault> {
    let mut sector = header::encode(DatabaseFile::Log, identity).map_err(io_fault)?;
    let length = u8::try_from(sector.len()).map_err(|_| Fault::Log("the header is too long".to_owned()))?;
    sector.resize(SECTOR_BYTES - 1, 0);
    sector.push(length);
    storage.write(0, &sector).map_err(io_fault)?;
    storage.sync_data().map_err(io_fault)
}
