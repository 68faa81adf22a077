//! Remembers the rows that requests have read and authenticated in one view of the state.
//!
//! A view never changes, and entries are returned only for the view that they were read from, so they can't be stale.
//! They are dropped with the mount's opened key, and therefore don't extend how long it works without the KMS.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_engine::{Row, Table};
use parking_lot::RwLock;

use crate::error::AppError;
use crate::ports::View;
use crate::state::weak_view::WeakView;

/// Once the entries of a mount have this size, further reads are not remembered.
const BYTES_MAX: usize = 128 * 1024;
/// Estimated memory per entry, excluding its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The reads of one mount. Values are zeroized on drop.
#[derive(Default)]
pub(super) struct RecentReads(RwLock<Reads>);

#[derive(Default)]
struct Reads {
    view: Option<WeakView>,
    bytes: usize,
    rows: BTreeMap<(u8, String), Option<Row>>,
    /// The table, prefix and cursor of listings that found nothing.
    empty_listings: BTreeSet<(u8, String, Option<String>)>,
}

impl RecentReads {
    /// Returns a row of `view`, and calls `read` unless it is known.
    pub(super) fn get(
        &self,
        view: &View,
        table: &Table,
        key: &str,
        read: impl FnOnce() -> Result<Option<Row>, AppError>,
    ) -> Result<Option<Row>, AppError> {
        let id = (table.id, key.to_owned());
        if let Some(known) = self.find(view, |reads| reads.rows.get(&id).cloned()) {
            return Ok(known);
        }
        let row = read()?;
        let bytes = key.len() + row.as_ref().map_or(0, |row| row.value.len());
        self.remember(view, bytes, |reads| drop(reads.rows.insert(id, row.clone())));
        Ok(row)
    }

    /// Returns keys of `view`, and calls `read` unless there are known to be none. Its limit must not be zero.
    pub(super) fn list(
        &self,
        view: &View,
        table: &Table,
        (prefix, after): (&str, Option<&str>),
        read: impl FnOnce() -> Result<Vec<String>, AppError>,
    ) -> Result<Vec<String>, AppError> {
        let listing = (table.id, prefix.to_owned(), after.map(str::to_owned));
        if self.find(view, |reads| reads.empty_listings.contains(&listing).then_some(())).is_some() {
            return Ok(Vec::new());
        }
        let keys = read()?;
        if keys.is_empty() {
            self.remember(view, prefix.len() + after.map_or(0, str::len), |reads| {
                reads.empty_listings.insert(listing);
            });
        }
        Ok(keys)
    }

    fn find<T>(&self, view: &View, look_up: impl FnOnce(&Reads) -> Option<T>) -> Option<T> {
        let reads = self.0.read();
        if reads.are_from(view) { look_up(&reads) } else { None }
    }

    fn remember(&self, view: &View, bytes: usize, insert: impl FnOnce(&mut Reads)) {
        let mut reads = self.0.write();
        if !reads.are_from(view) {
            *reads = Reads { view: Some(WeakView::of(view)), ..Reads::default() };
        }
        let total = reads.bytes + bytes + ENTRY_OVERHEAD_BYTES;
        if total <= BYTES_MAX {
            reads.bytes = total;
            insert(&mut reads);
        }
    }
}

impl Reads {
    fn are_from(&self, view: &View) -> bool {
        self.view.as_ref().is_some_and(|own| own.is(view))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;

    use hyperion_vault_core::state::{RawRow, Rows, StorageFault};
    use hyperion_vault_engine::{OnRestore, Revision};

    use super::*;

    const TABLE: Table = Table { id: 0, name: "test", on_restore: OnRestore::Keep, is_external: false };

    struct NoRows;

    impl Rows for NoRows {
        fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
            Ok(None)
        }

        fn scan(&self, _: &[u8], _: Option<&[u8]>, _: usize) -> Result<Vec<RawRow>, StorageFault> {
            Ok(Vec::new())
        }
    }

    fn new_view() -> View {
        Arc::new(NoRows)
    }

    /// Returns the revision that a caller sees if the stored row has the revision `stored`.
    fn revision(reads: &RecentReads, view: &View, table: &Table, key: &str, stored: u64) -> u64 {
        let row = Row { revision: Revision(stored), value: vec![0; 1_024].into(), deadline: None };
        reads.get(view, table, key, || Ok(Some(row))).unwrap().unwrap().revision.0
    }

    #[test]
    fn reuses_a_row_only_in_the_same_view() {
        let reads = RecentReads::default();
        let view = new_view();
        assert!(reads.get(&view, &TABLE, "a", || Err(AppError::internal("altered"))).is_err());
        assert_eq!([1, 2].map(|stored| revision(&reads, &view, &TABLE, "a", stored)), [1, 1]);
        assert_eq!(revision(&reads, &view, &Table { id: 1, ..TABLE }, "a", 3), 3);
        drop(view);
        // The allocator would give each of these views the address of the previous one.
        for stored in 4..8 {
            assert_eq!(revision(&reads, &new_view(), &TABLE, "a", stored), stored);
        }
    }

    #[test]
    fn reuses_an_empty_listing_only_in_the_same_view() {
        let reads = RecentReads::default();
        let view = new_view();
        let count = |view: &View, after, stored| {
            reads.list(view, &TABLE, ("a/", after), || Ok(vec![String::new(); stored])).unwrap().len()
        };
        assert_eq!([2, 0, 1].map(|stored| count(&view, Some("a/1"), stored)), [2, 0, 0]);
        assert_eq!((count(&view, None, 1), count(&new_view(), Some("a/1"), 1)), (1, 1));
    }

    #[test]
    fn size_is_bounded() {
        let reads = RecentReads::default();
        let view = new_view();
        for stored in 0..1_000 {
            assert_eq!(revision(&reads, &view, &TABLE, &stored.to_string(), stored), stored);
        }
        assert!((1..=BYTES_MAX / 1_024).contains(&reads.0.read().rows.len()));
    }
}
