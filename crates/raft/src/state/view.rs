//! Point-in-time views of the state.

use std::sync::Arc;

use hyperion_vault_core::state::token_index::TokenIndex;
use hyperion_vault_core::state::{
    ChangedRow, RawRow, Rows, Slot, StateFault, StorageFault, TableRevisions, scan_changed,
};

use super::changes::{Changes, Revision};
use super::file_rows::FileRows;
use super::token_index::SharedTokenIndex;
use crate::fault::Fault;
use crate::types::{LogId, StoredMembership};

/// An immutable view of the state at one log index.
///
/// Hold it for one request only. A live view prevents page reuse, so the file grows.
pub struct StateView {
    rows: StoredRows,
    /// The active content slot.
    slot: Slot,
    applied: Option<LogId>,
    membership: StoredMembership,
    tokens: Option<Arc<SharedTokenIndex>>,
    revisions: Option<Box<TableRevisions>>,
}

/// The raw rows of both slots: the file plus unflushed changes.
pub(super) struct StoredRows {
    /// `None` when the state is closed.
    pub(super) table: Option<Arc<FileRows>>,
    /// Oldest first.
    pub(super) changes: Vec<Arc<Changes>>,
}

impl StateView {
    pub(super) fn new(
        rows: StoredRows,
        applied: Option<LogId>,
        membership: StoredMembership,
    ) -> Result<StateView, Fault> {
        let slot = Slot::in_use(&rows.as_of(applied));
        let slot = slot.map_err(|fault: StateFault| Fault::State(fault.to_string()))?;
        Ok(StateView { rows, slot, applied, membership, tokens: None, revisions: None })
    }

    /// Shares the token index of `previous`, which must have followed all changes since. Builds one if that cannot be done.
    pub(super) fn indexed(self, previous: Option<&StateView>) -> StateView {
        let shared = previous.filter(|view| view.slot == self.slot).and_then(|view| view.tokens.clone());
        StateView { tokens: Some(shared.unwrap_or_else(|| SharedTokenIndex::build(&self))), ..self }
    }

    /// Tells the token index of a row that the next batch changes.
    pub(super) fn index_change(&self, row: &ChangedRow, revision: Revision) {
        if let Some(tokens) = self.tokens.as_ref().filter(|_| TokenIndex::covers(self.slot, &row.0)) {
            tokens.follow(self, row, revision);
        }
    }

    pub(super) fn with_revisions(self, revisions: &TableRevisions) -> StateView {
        StateView { revisions: Some(Box::new(revisions.clone())), ..self }
    }

    pub(super) fn slot(&self) -> Slot {
        self.slot
    }

    /// Returns a view with the same metadata but no rows, so that it doesn't keep the file open.
    pub(super) fn closed(&self) -> StateView {
        let rows = StoredRows { table: None, changes: Vec::new() };
        StateView {
            rows,
            slot: self.slot,
            applied: self.applied,
            membership: self.membership.clone(),
            tokens: None,
            revisions: None,
        }
    }

    /// Returns the raw rows, without slot translation.
    pub(super) fn stored(&self) -> RowsAsOf<'_> {
        self.rows.as_of(self.applied)
    }

    /// Index of the last entry included in this view, if any.
    #[must_use]
    pub fn applied_index(&self) -> Option<u64> {
        self.applied.map(|id| id.index)
    }

    pub(crate) fn applied(&self) -> Option<LogId> {
        self.applied
    }

    pub(crate) fn membership(&self) -> &StoredMembership {
        &self.membership
    }
}

impl Rows for StateView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.stored().get(&self.slot.stored_key(key))
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        let end = to.map(|to| self.slot.stored_end(from, to));
        let found = self.stored().scan(&self.slot.stored_key(from), end.as_deref(), limit)?;
        Ok(self.slot.visible_rows(found))
    }

    fn table_revisions(&self) -> Option<&TableRevisions> {
        self.revisions.as_deref()
    }

    fn token_index(&self) -> Option<Arc<TokenIndex>> {
        self.tokens.as_ref()?.as_of(Revision::after(self.applied))
    }
}

impl StoredRows {
    fn as_of(&self, applied: Option<LogId>) -> RowsAsOf<'_> {
        RowsAsOf { table: self.table.as_deref(), changes: &self.changes, revision: Revision::after(applied) }
    }
}

/// Stored rows as of one revision.
#[derive(Clone, Copy)]
pub(super) struct RowsAsOf<'a> {
    table: Option<&'a FileRows>,
    changes: &'a [Arc<Changes>],
    revision: Revision,
}

impl Rows for RowsAsOf<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        let changed = self.changes.iter().rev().find_map(|changes| changes.get(key, self.revision));
        changed.map_or_else(|| open(self.table)?.get(key), Ok)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        match self.changes.split_last() {
            None => open(self.table)?.scan(from, to, limit),
            Some((newest, older)) => {
                let base = RowsAsOf { changes: older, ..*self };
                let changed = |from: &[u8], to: Option<&[u8]>| newest.range(from, to, self.revision);
                scan_changed(&base, changed, from, to, limit)
            }
        }
    }
}

fn open(table: Option<&FileRows>) -> Result<&FileRows, StorageFault> {
    table.ok_or_else(|| StorageFault("the state is closed".to_owned()))
}
