//! A multi-version map of row changes that have not been flushed.
//!
//! Each view reads at its own revision, so all views can share the map while it grows.

use std::collections::{BTreeSet, HashMap};
use std::iter::successors;
use std::ops::Bound;
use std::sync::Arc;

use foldhash::fast::RandomState;
use hyperion_vault_core::state::{ChangedRow, SortKey};
use parking_lot::{RwLock, RwLockReadGuard};

use super::arena::{Arena, Span};
use crate::fault::Fault;
use crate::types::LogId;

/// The last applied index plus one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Revision(u64);

impl Revision {
    pub(super) fn after(applied: Option<LogId>) -> Revision {
        Revision(applied.map_or(0, |id| id.index.saturating_add(1)))
    }
}

impl From<Revision> for u64 {
    fn from(revision: Revision) -> u64 {
        revision.0
    }
}

#[derive(Default)]
pub(super) struct Changes {
    rows: RwLock<ChangedRows>,
}

/// Every lookup of a row starts here, and most miss, so they use a hash map. Only scans and flushes need the order.
#[derive(Default)]
struct ChangedRows {
    /// The last change of each key.
    latest: HashMap<Arc<[u8]>, Change, RandomState>,
    /// The changes that later ones have replaced, which older views still read.
    replaced: Vec<Change>,
    keys: BTreeSet<SortKey<Arc<[u8]>>>,
    values: Arena,
}

struct Change {
    revision: Revision,
    /// `None` if the row was removed.
    value: Option<Span>,
    /// The index in [`ChangedRows::replaced`] of the key's previous change.
    previous: Option<usize>,
}

/// Estimated memory for the first change of a key, excluding the key and the value.
const KEY_OVERHEAD_BYTES: usize = 128;

impl Changes {
    fn rows(&self) -> RwLockReadGuard<'_, ChangedRows> {
        self.rows.read()
    }

    /// Records a batch of changes and returns their estimated memory use.
    pub(super) fn add(&self, revision: Revision, changed: impl IntoIterator<Item = ChangedRow>) -> usize {
        let mut rows = self.rows.write();
        changed.into_iter().map(|(key, value)| rows.push(&key, value.as_deref(), revision)).sum()
    }

    /// Looks up a row at a revision. Returns `None` if it is unchanged, and `Some(None)` if it was deleted.
    pub(super) fn get(&self, key: &[u8], read_revision: Revision) -> Option<Option<Vec<u8>>> {
        self.rows().as_of(key, read_revision)
    }

    /// The rows that changed from `from` to `to`, as of a revision.
    pub(super) fn range(&self, from: &[u8], to: Option<&[u8]>, read_revision: Revision) -> Vec<ChangedRow> {
        let start = Bound::Included(SortKey::new(Arc::<[u8]>::from(from)));
        let end = to.map_or(Bound::Unbounded, |to| Bound::Excluded(SortKey::new(Arc::<[u8]>::from(to))));
        let rows = self.rows();
        let keys = rows.keys.range((start, end)).map(SortKey::as_bytes);
        keys.filter_map(|key| Some((key.to_vec(), rows.as_of(key, read_revision)?))).collect()
    }

    /// Visits each changed row once, in key order and with its last value.
    pub(super) fn for_each(
        &self,
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let rows = self.rows();
        let keys = rows.keys.iter().map(SortKey::as_bytes);
        let mut last = keys.filter_map(|key| Some((key, rows.value_of(rows.latest.get(key)?))));
        last.try_for_each(|(key, value)| visit(key, value))
    }
}

impl ChangedRows {
    /// Returns the estimated memory use of the change.
    fn push(&mut self, key: &[u8], value: Option<&[u8]>, revision: Revision) -> usize {
        let value_bytes = value.map_or(0, <[u8]>::len);
        let value = value.map(|value| self.values.add(value));
        if let Some(latest) = self.latest.get_mut(key) {
            let previous = Some(self.replaced.len());
            self.replaced.push(std::mem::replace(latest, Change { revision, value, previous }));
            return value_bytes.saturating_add(size_of::<Change>());
        }
        let shared_key = Arc::<[u8]>::from(key);
        self.keys.insert(SortKey::new(Arc::clone(&shared_key)));
        self.latest.insert(shared_key, Change { revision, value, previous: None });
        value_bytes.saturating_add(key.len()).saturating_add(KEY_OVERHEAD_BYTES)
    }

    fn as_of(&self, key: &[u8], read_revision: Revision) -> Option<Option<Vec<u8>>> {
        let mut newest_first = successors(self.latest.get(key), |change| self.replaced.get(change.previous?));
        let visible = newest_first.find(|change| change.revision <= read_revision)?;
        Some(self.value_of(visible).map(<[u8]>::to_vec))
    }

    fn value_of(&self, change: &Change) -> Option<&[u8]> {
        change.value.map(|span| self.values.get(span))
    }
}
