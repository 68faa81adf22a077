//! Writes many rows as a series of small transactions, which a later durable one persists together.
//!
//! redb keeps changed pages in half of its cache. A larger transaction spills them to the file, and its commit reads
//! them back and writes them again with their checksums. A committed page has its checksum, and is written once.

use redb::{Database, Durability, WriteTransaction};

use crate::disk::{CpuThrottle, WriteThrottle};
use crate::fault::Fault;
use crate::state::rows::ROWS_TABLE;

/// Scattered rows change one or two pages each, so a chunk within these limits fits the cache.
pub(super) const CHUNK_ROWS_MAX: usize = 256;
const CHUNK_BYTES_MAX: usize = 512 * 1024;

/// Takes rows in key order, so that two chunks share only the pages at their boundary.
pub(super) struct Chunks<'a> {
    database: &'a Database,
    throttle: CpuThrottle<'a>,
    removed: Vec<Vec<u8>>,
    written: Vec<(Vec<u8>, Vec<u8>)>,
    bytes: usize,
}

impl<'a> Chunks<'a> {
    pub(super) fn new(database: &'a Database, throttle: &'a WriteThrottle) -> Chunks<'a> {
        throttle.claim();
        let throttle = CpuThrottle::new(throttle);
        Chunks { database, throttle, removed: Vec::new(), written: Vec::new(), bytes: 0 }
    }

    /// Removes the rows that the file has. Call it before [`Chunks::add`].
    pub(super) fn remove_all(&self) -> Result<(), Fault> {
        let transaction = self.begin()?;
        transaction.delete_table(ROWS_TABLE).map_err(Fault::state)?;
        transaction.commit().map_err(Fault::state)
    }

    /// Sets a row, or removes it if `value` is `None`.
    pub(super) fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Fault> {
        match value {
            Some(value) => self.written.push((key.to_vec(), value.to_vec())),
            None => self.removed.push(key.to_vec()),
        }
        self.bytes = self.bytes.saturating_add(value.map_or(0, <[u8]>::len));
        let rows = self.written.len().saturating_add(self.removed.len());
        if rows >= CHUNK_ROWS_MAX || self.bytes >= CHUNK_BYTES_MAX { self.commit() } else { Ok(()) }
    }

    /// Commits the rows that have been added, without making them durable.
    pub(super) fn commit(&mut self) -> Result<(), Fault> {
        let transaction = self.begin()?;
        let mut table = transaction.open_table(ROWS_TABLE).map_err(Fault::state)?;
        // A new version then takes the space of a pruned one, instead of splitting a page that is about to be merged.
        for key in self.removed.drain(..) {
            self.throttle.pause_if_due();
            table.remove(key.as_slice()).map_err(Fault::state)?;
        }
        for (key, value) in self.written.drain(..) {
            self.throttle.pause_if_due();
            table.insert(key.as_slice(), value.as_slice()).map_err(Fault::state)?;
        }
        drop(table);
        self.bytes = 0;
        transaction.commit().map_err(Fault::state)
    }

    fn begin(&self) -> Result<WriteTransaction, Fault> {
        let mut transaction = self.database.begin_write().map_err(Fault::state)?;
        transaction.set_durability(Durability::None).map_err(Fault::state)?;
        Ok(transaction)
    }
}
