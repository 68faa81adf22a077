//! The state file, which holds all rows as of the last flush. All operations block.

mod chunks;
mod rewrite;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod tests;

use std::sync::Arc;

use hyperion_vault_core::state::{Overlay, RowsMut};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, WriteTransaction};

use self::chunks::Chunks;
pub(crate) use self::rewrite::Rewrite;
use super::changes::{Changes, Revision};
use super::file_rows::{FileRows, FileUsers};
use super::health::StateHealth;
use super::rows::ROWS_TABLE;
use super::view::{StateView, StoredRows};
use crate::disk::header::{self, DiskIdentity, NODE_TABLE};
use crate::disk::{
    DataDirError, DatabaseFile, Disk, WriteGate, WriteThrottle, close_database, open_database, open_storage,
};
use crate::encoding::{RecordError, Stored};
use crate::fault::Fault;
use crate::snapshot::VerifiedSnapshot;
use crate::stats::StorageStats;
use crate::types::{LogId, SnapshotMeta, StoredMembership};

const APPLIED_KEY: &str = "applied";
const MEMBERSHIP_KEY: &str = "membership";

/// A state file whose applied index and membership have not been loaded yet.
pub(crate) struct UnrecoveredState {
    database: Database,
    throttle: Arc<WriteThrottle>,
    gate: WriteGate,
    stats: Arc<StorageStats>,
}

pub(crate) struct StateFile {
    database: Database,
    throttle: Arc<WriteThrottle>,
    gate: WriteGate,
    stats: Arc<StorageStats>,
    durable: DurableState,
    health: Arc<StateHealth>,
    users: FileUsers,
    /// Files that a rewrite has replaced, and that views may still read.
    replaced: Vec<(Database, FileUsers)>,
}

/// A read-only view of the state as of the last flush.
#[derive(Clone)]
pub(crate) struct DurableState {
    pub(super) table: Arc<FileRows>,
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
}

impl StateFile {
    /// Opens the file. The identity is `None` if the file is new.
    pub(crate) fn open(
        disk: &dyn Disk,
        cache_bytes: usize,
        stats: &Arc<StorageStats>,
    ) -> Result<(UnrecoveredState, Option<DiskIdentity>), DataDirError> {
        let storage = open_storage(disk, DatabaseFile::State, stats)?;
        let throttle = storage.throttle();
        let gate = storage.gate();
        let database = open_database(disk, DatabaseFile::State, storage, cache_bytes)?;
        let identity = header::read(&database, DatabaseFile::State)?;
        Ok((UnrecoveredState { database, throttle, gate, stats: Arc::clone(stats) }, identity))
    }

    pub(crate) fn durable(&self) -> &DurableState {
        &self.durable
    }

    pub(crate) fn health(&self) -> Arc<StateHealth> {
        Arc::clone(&self.health)
    }

    /// Returns the write throttle for flushes.
    pub(super) fn throttle(&self) -> Arc<WriteThrottle> {
        Arc::clone(&self.throttle)
    }

    /// Persists all changes through `applied`, or none.
    pub(super) fn flush(
        &mut self,
        changes: &Changes,
        applied: Option<LogId>,
        membership: StoredMembership,
    ) -> Result<(), Fault> {
        self.persist(applied, membership, |chunks| changes.for_each(|key, value| chunks.add(key, value)))?;
        self.stats.checkpoints.increment();
        self.close_replaced();
        Ok(())
    }

    /// Changes the raw rows atomically and durably, without a log entry. Only for offline repair.
    pub(crate) fn edit<T, E: From<Fault>>(
        &mut self,
        edit: impl FnOnce(&mut dyn RowsMut) -> Result<T, E>,
    ) -> Result<T, E> {
        let view = self.durable.view()?;
        let stored = view.stored();
        let mut overlay = Overlay::over(&stored);
        let result = edit(&mut overlay)?;
        let changes = Changes::default();
        changes.add(Revision::after(view.applied()), overlay.into_changes());
        self.flush(&changes, view.applied(), view.membership().clone())?;
        Ok(result)
    }

    /// Replaces the state with a snapshot, atomically and durably.
    pub(crate) fn install(&mut self, snapshot: VerifiedSnapshot) -> Result<(), Fault> {
        let SnapshotMeta { last_log_id, last_membership } = snapshot.meta().clone();
        // Nothing can be applied meanwhile.
        self.throttle.set_urgent(true);
        self.persist(last_log_id, last_membership, |chunks| {
            chunks.remove_all()?;
            snapshot.for_each_row(|key, value| chunks.add(key, Some(value)))
        })
    }

    /// Closes and unlocks the file. Reads through remaining views fail.
    pub(crate) fn close(self) -> Result<(), Fault> {
        let StateFile { database, stats, durable, health, .. } = self;
        *health.lock_file() = true;
        drop(durable);
        close_database(database, stats.state_file_bytes.get()).map_err(Fault::state)
    }

    /// Makes the pages that the previous flush replaced reusable. Readers still used them when it committed, and redb
    /// frees pages only in a commit, so the next flush would otherwise need room for a third copy of the tree.
    fn release_replaced_pages(&self) -> Result<(), Fault> {
        self.begin()?.commit().map_err(Fault::state)
    }

    fn begin(&self) -> Result<WriteTransaction, Fault> {
        let mut transaction = self.database.begin_write().map_err(Fault::state)?;
        transaction.set_durability(Durability::Immediate).map_err(Fault::state)?;
        // Avoids a full scan of the file after a crash.
        transaction.set_quick_repair(true);
        Ok(transaction)
    }

    /// Only the last commit is durable, and it carries the applied index. A crash before it loses every chunk.
    fn persist(
        &mut self,
        applied: Option<LogId>,
        membership: StoredMembership,
        write: impl FnOnce(&mut Chunks<'_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let _writing = self.health.lock_file();
        self.release_replaced_pages()?;
        self.gate.all_or_nothing(|| {
            let mut chunks = Chunks::new(&self.database, &self.throttle);
            write(&mut chunks)?;
            chunks.commit()?;
            let transaction = self.begin()?;
            write_progress(&transaction, applied, &membership)?;
            transaction.commit().map_err(Fault::state)
        })?;
        let table = open_rows(&self.database, &self.health, &self.users)?;
        self.durable = DurableState { table, applied, membership };
        Ok(())
    }
}

impl UnrecoveredState {
    /// Creates the header and tables of a new state file.
    pub(crate) fn initialise(&self, identity: &DiskIdentity) -> Result<(), Fault> {
        let transaction = self.database.begin_write().map_err(Fault::state)?;
        header::write(&transaction, identity)?;
        transaction.open_table(ROWS_TABLE).map_err(Fault::state)?;
        transaction.commit().map_err(Fault::state)
    }

    /// Loads the applied index and the membership.
    pub(crate) fn recover(self) -> Result<StateFile, Fault> {
        let (applied, membership) = read_progress(&self.database).map_err(Fault::state)?;
        self.stats.set_compaction(rewrite::completed(&self.database).map_err(Fault::state)?, None);
        let health = Arc::default();
        let users = FileUsers::default();
        let durable =
            DurableState { table: open_rows(&self.database, &health, &users)?, applied, membership };
        let UnrecoveredState { database, throttle, gate, stats } = self;
        Ok(StateFile { database, throttle, gate, stats, durable, health, users, replaced: Vec::new() })
    }
}

impl DurableState {
    /// Returns a view that excludes unflushed changes.
    pub(crate) fn view(&self) -> Result<StateView, Fault> {
        let rows = StoredRows { table: Some(Arc::clone(&self.table)), changes: Vec::new() };
        StateView::new(rows, self.applied, self.membership.clone())
    }

    pub(crate) fn snapshot_meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() }
    }

    /// Streams all raw rows in key order.
    pub(crate) fn for_each_row<E: From<Fault>>(
        &self,
        visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.table.for_each(visit)
    }
}

fn open_rows(
    database: &Database,
    health: &Arc<StateHealth>,
    users: &FileUsers,
) -> Result<Arc<FileRows>, Fault> {
    let transaction = database.begin_read().map_err(Fault::state)?;
    let table = transaction.open_table(ROWS_TABLE).map_err(Fault::state)?;
    Ok(Arc::new(FileRows::new(table, Arc::clone(health), Arc::clone(users))))
}

fn write_progress(
    transaction: &WriteTransaction,
    applied: Option<LogId>,
    membership: &StoredMembership,
) -> Result<(), Fault> {
    let mut node = transaction.open_table(NODE_TABLE).map_err(Fault::state)?;
    match applied {
        Some(applied) => drop(
            node.insert(APPLIED_KEY, applied.store(0).map_err(record_fault)?.as_slice())
                .map_err(Fault::state)?,
        ),
        None => drop(node.remove(APPLIED_KEY).map_err(Fault::state)?),
    }
    node.insert(MEMBERSHIP_KEY, membership.store(0).map_err(record_fault)?.as_slice())
        .map_err(Fault::state)?;
    Ok(())
}

pub(super) fn read_progress(database: &Database) -> Result<(Option<LogId>, StoredMembership), redb::Error> {
    let corrupted = |error: RecordError| redb::Error::Corrupted(error.to_string());
    let node = database.begin_read()?.open_table(NODE_TABLE)?;
    let applied = node.get(APPLIED_KEY)?.map(|bytes| LogId::load(bytes.value(), 0)).transpose();
    let membership =
        node.get(MEMBERSHIP_KEY)?.map(|bytes| StoredMembership::load(bytes.value(), 0)).transpose();
    Ok((applied.map_err(corrupted)?, membership.map_err(corrupted)?.unwrap_or_default()))
}

fn record_fault(error: RecordError) -> Fault {
    Fault::State(error.to_string())
}
