//! Records the reads from a view, so that they can be repeated on another.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyperion_vault_core::state::sealed::RowKeys;
use hyperion_vault_core::state::{RawRow, Rows, StorageFault, TableRevisions};
use parking_lot::{Mutex, MutexGuard};

use crate::ports::View;

/// Estimated memory per row, excluding its key and value.
const ROW_OVERHEAD_BYTES: usize = 128;

/// A read and its result.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Read {
    Get { key: Vec<u8>, found: Option<Vec<u8>> },
    Scan { from: Vec<u8>, to: Option<Vec<u8>>, limit: usize, found: Vec<RawRow> },
}

impl Read {
    fn is_repeated_by(&self, rows: &dyn Rows) -> Result<bool, StorageFault> {
        Ok(match self {
            Read::Get { key, found } => rows.get(key)? == *found,
            Read::Scan { from, to, limit, found } => rows.scan(from, to.as_deref(), *limit)? == *found,
        })
    }

    pub(super) fn is_unchanged_since(&self, revision: u64, tables: &TableRevisions) -> bool {
        match self {
            Read::Get { key, .. } => tables.is_row_unchanged(key, revision),
            Read::Scan { from, to, .. } => tables.is_range_unchanged(from, to.as_deref(), revision),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let row = |key: &[u8], value: &[u8]| ROW_OVERHEAD_BYTES + key.len() + value.len();
        match self {
            Read::Get { key, found } => row(key, found.as_deref().unwrap_or_default()),
            Read::Scan { from, to, found, .. } => {
                let rows: usize = found.iter().map(|(key, value)| row(key, value)).sum();
                row(from, to.as_deref().unwrap_or_default()) + rows
            }
        }
    }
}

pub(super) fn are_repeated_by<'a>(
    reads: impl IntoIterator<Item = &'a Read>,
    rows: &dyn Rows,
) -> Result<bool, StorageFault> {
    for read in reads {
        if !read.is_repeated_by(rows)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Wraps a view while a value is computed from it.
pub(crate) struct Recording(Arc<Recorder>);

struct Recorder {
    view: View,
    /// `None` after a failed read, which can't be repeated, or beyond `bytes_max`.
    reads: Mutex<Option<Vec<Read>>>,
    bytes: AtomicUsize,
    bytes_max: usize,
}

impl Recording {
    pub(crate) fn of(view: &View) -> Recording {
        Recording::up_to(view, usize::MAX)
    }

    /// Gives up once it has recorded more than `bytes_max`.
    pub(crate) fn up_to(view: &View, bytes_max: usize) -> Recording {
        let reads = Mutex::new(Some(Vec::new()));
        Recording(Arc::new(Recorder { view: Arc::clone(view), reads, bytes: AtomicUsize::new(0), bytes_max }))
    }

    /// Returns the view through which the computation must read.
    pub(crate) fn view(&self) -> View {
        Arc::clone(&self.0) as View
    }

    /// Returns the wrapped view and the distinct reads, unless one failed.
    pub(super) fn finish(self) -> Option<(View, Vec<Read>)> {
        let mut reads = self.0.reads().take()?;
        reads.sort_unstable();
        reads.dedup();
        Some((Arc::clone(&self.0.view), reads))
    }
}

impl Recorder {
    fn reads(&self) -> MutexGuard<'_, Option<Vec<Read>>> {
        self.reads.lock()
    }

    fn record<T: Clone>(&self, result: &Result<T, StorageFault>, read: impl FnOnce(T) -> Read) {
        match (result, &mut *self.reads()) {
            (Ok(found), Some(reads)) if self.bytes.load(Ordering::Relaxed) <= self.bytes_max => {
                let read = read(found.clone());
                self.bytes.fetch_add(read.bytes(), Ordering::Relaxed);
                reads.push(read);
            }
            (_, reads) => *reads = None,
        }
    }
}

impl Rows for Recorder {
    fn row_keys(&self) -> Option<&dyn RowKeys> {
        self.view.row_keys()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        let result = self.view.get(key);
        self.record(&result, |found| Read::Get { key: key.to_vec(), found });
        result
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        let result = self.view.scan(from, to, limit);
        let to = to.map(<[u8]>::to_vec);
        self.record(&result, |found| Read::Scan { from: from.to_vec(), to, limit, found });
        result
    }
}
