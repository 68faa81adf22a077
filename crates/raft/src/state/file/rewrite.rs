//! Copies the rows to a new state file. redb leaves old rows in free pages, and old keys in branch pages.

use std::error::Error;
use std::mem;
use std::sync::Arc;

use redb::{Database, ReadableDatabase, StorageBackend};

use super::{Chunks, StateFile, open_rows, write_progress};
use crate::disk::header::{self, NODE_TABLE};
use crate::disk::{CountedBackend, DatabaseFile, StateReplacement, WriteGate};
use crate::fault::Fault;

/// Holds the number of the last completed compaction request, as a big-endian `u64`.
const COMPACTED_KEY: &str = "compacted";

/// The last step of a requested compaction.
pub(crate) struct Rewrite {
    /// The number of the request.
    pub(crate) request: u64,
    pub(crate) file: Box<dyn StateReplacement>,
    pub(crate) cache_bytes: usize,
}

struct NewFile {
    database: Database,
    gate: WriteGate,
    /// A second handle of the file.
    reader: Box<dyn StorageBackend>,
}

impl StateFile {
    /// Switches to a copy of the file. After the inner error, the old file is unchanged and still in use.
    pub(in crate::state) fn rewrite(&mut self, rewrite: Rewrite) -> Result<Result<(), String>, Fault> {
        let health = self.health();
        let bytes = self.stats.state_file_bytes.get();
        let _writing = health.lock_file();
        let NewFile { database, gate, reader } = match self.copy_and_rename(&rewrite) {
            Ok(copy) => copy,
            Err(error) => {
                self.stats.state_file_bytes.set(bytes);
                return Ok(Err(format!("failed to copy the state file: {error}")));
            }
        };
        rewrite.file.sync_name().map_err(|error| Fault::State(error.to_string()))?;
        health.set_reader(reader);
        self.gate = gate;
        self.replaced.push((mem::replace(&mut self.database, database), mem::take(&mut self.users)));
        self.durable.table = open_rows(&self.database, &self.health, &self.users)?;
        Ok(Ok(()))
    }

    fn copy_and_rename(&self, rewrite: &Rewrite) -> Result<NewFile, Box<dyn Error>> {
        let identity = header::read(&self.database, DatabaseFile::State)?.ok_or("it has no header")?;
        let storage =
            CountedBackend::new(rewrite.file.open()?, DatabaseFile::State, Arc::clone(&self.stats))?;
        let storage = storage.with_throttle(self.throttle());
        // The copy has its own, so that its failure leaves the old file writable.
        let gate = storage.gate();
        let database =
            redb::Builder::new().set_cache_size(rewrite.cache_bytes).create_with_backend(storage)?;
        let mut chunks = Chunks::new(&database, &self.throttle);
        self.durable.for_each_row(|key, value| chunks.add(key, Some(value)))?;
        chunks.commit()?;
        let mut transaction = database.begin_write()?;
        transaction.set_quick_repair(true);
        header::write(&transaction, &identity)?;
        write_progress(&transaction, self.durable.applied, &self.durable.membership)?;
        transaction
            .open_table(NODE_TABLE)?
            .insert(COMPACTED_KEY, rewrite.request.to_be_bytes().as_slice())?;
        transaction.commit()?;
        let reader = rewrite.file.open()?;
        rewrite.file.rename()?;
        Ok(NewFile { database, gate, reader })
    }

    /// Whether a flush would release the space of a replaced file.
    pub(in crate::state) fn can_close_replaced(&self) -> bool {
        self.replaced.iter().any(|(_, users)| Arc::strong_count(users) == 1)
    }

    pub(super) fn close_replaced(&mut self) {
        // Closing a database can report its length.
        let bytes = self.stats.state_file_bytes.get();
        self.replaced.retain(|(_, users)| Arc::strong_count(users) > 1);
        self.stats.state_file_bytes.set(bytes);
    }
}

/// An unreadable number counts as 0, which only repeats the compaction.
pub(super) fn completed(database: &Database) -> Result<u64, redb::Error> {
    let stored = database.begin_read()?.open_table(NODE_TABLE)?.get_owned(COMPACTED_KEY)?;
    Ok(stored.and_then(|bytes| bytes.value().try_into().ok()).map_or(0, u64::from_be_bytes))
}
