//! A multi-version map of row changes that have not been flushed.
//!
//! Each view reads at its own revision, so all views can share the map while it grows.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use hyperion_vault_core::state::ChangedRow;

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

#[derive(Default)]
pub(super) struct Changes {
    /// The versions of each key, oldest first.
    rows: RwLock<BTreeMap<Vec<u8>, Vec<Change>>>,
}

struct Change {
    revision: Revision,
    value: Option<Vec<u8>>,
}

/// Estimated memory per change, excluding its key and value.
const CHANGE_OVERHEAD_BYTES: usize = 128;

impl Changes {
    fn rows(&self) -> RwLockReadGuard<'_, BTreeMap<Vec<u8>, Vec<Change>>> {
        self.rows.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a batch of changes and returns their estimated memory use.
    pub(super) fn add(&self, revision: Revision, changed: impl IntoIterator<Item = ChangedRow>) -> usize {
        let mut rows = self.rows.write().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = 0_usize;
        for (key, value) in changed {
            let value_bytes = value.as_ref().map_or(0, Vec::len);
            bytes = bytes
                .saturating_add(key.len())
                .saturating_add(value_bytes)
                .saturating_add(CHANGE_OVERHEAD_BYTES);
            rows.entry(key).or_default().push(Change { revision, value });
        }
        bytes
    }

    /// Looks up a row at a revision. Returns `None` if it is unchanged, and `Some(None)` if it was deleted.
    pub(super) fn get(&self, key: &[u8], read_revision: Revision) -> Option<Option<Vec<u8>>> {
        self.rows().get(key).and_then(|changes| as_of(changes, read_revision)).cloned()
    }

    /// The rows that changed from `from` to `to`, as of a revision.
    pub(super) fn range(&self, from: &[u8], to: Option<&[u8]>, read_revision: Revision) -> Vec<ChangedRow> {
        let end = to.map_or(Bound::Unbounded, Bound::Excluded);
        let rows = self.rows();
        let changed = rows.range::<[u8], _>((Bound::Included(from), end));
        changed
            .filter_map(|(key, changes)| Some((key.clone(), as_of(changes, read_revision)?.clone())))
            .collect()
    }

    /// Visits each changed row once, in order, with its last value.
    pub(super) fn for_each(
        &self,
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let rows = self.rows();
        let mut last = rows.iter().filter_map(|(key, changes)| Some((key, changes.last()?)));
        last.try_for_each(|(key, change)| visit(key, change.value.as_deref()))
    }
}

fn as_of(changes: &[Change], read_revision: Revision) -> Option<&Option<Vec<u8>>> {
    changes.iter().rev().find(|change| change.revision <= read_revision).map(|change| &change.value)
}
